//! The order in which the service applied a run's operations: a witness for the history.
//!
//! A write is placed at the index of its entry. A read follows the last entry that its node had applied, and reads at
//! one index keep the order of their answers. The order is only a hint. The checker verifies it and searches if it
//! fails.

use checker::Spec;
use checker::models::Kv;
use contract::{Address, ClientId, Entry, EventKind, Index, OpId, Outcome};

use crate::history::records::Records;

/// Returns the client and the sequence number of the request that an encoded command holds.
pub type RequestOf = fn(&[u8]) -> (ClientId, u64);

/// Collects the order.
#[derive(Debug)]
pub(crate) struct OperationOrder {
    request_of: RequestOf,
    /// The position of each request: the log index, then the order of recording.
    positions: Vec<(Index, u32, ClientId, u64)>,
    applied: Index,
    /// The latest write of each client. The service ignores an older or repeated one.
    written: Vec<u64>,
}

impl OperationOrder {
    pub(crate) fn new(request_of: RequestOf) -> Self {
        Self { request_of, positions: Vec::new(), applied: Index::ZERO, written: Vec::new() }
    }

    /// Records an applied entry, unless another node applied it first.
    pub(crate) fn applied(&mut self, entry: &Entry) {
        if entry.mark.index <= self.applied {
            return;
        }
        self.applied = entry.mark.index;
        if let Some(command) = entry.command() {
            let (client, seq) = (self.request_of)(&command.data);
            let slot = usize::from(client.0);
            self.written.resize(self.written.len().max(slot + 1), 0);
            if seq > self.written[slot] {
                self.written[slot] = seq;
                self.note(entry.mark.index, client, seq);
            }
        }
    }

    /// A read is answered with all entries up to an index applied.
    pub(crate) fn queried(&mut self, client: Address, seq: u64, at: Index) {
        if let Address::Client(client) = client {
            self.note(at, client, seq);
        }
    }

    fn note(&mut self, at: Index, client: ClientId, seq: u64) {
        let number =
            u32::try_from(self.positions.len()).expect("a run should have fewer than 2^32 operations");
        self.positions.push((at, number, client, seq));
    }

    /// Returns the operations in order.
    pub(crate) fn operations(&self, records: &Records) -> Vec<OpId> {
        let mut positions = self.positions.clone();
        // They are nearly sorted, and the stable sort merges such runs.
        positions.sort();
        let known = positions.iter().filter_map(|(_, _, client, seq)| records.operation(*client, *seq));
        let (mut order, mut times) = (Vec::from_iter(known), vec![0_u32; records.history.operations()]);
        order.iter().for_each(|operation| times[operation.0 as usize] += 1);
        if times.iter().any(|times| *times > 1) {
            choose_among_repeats(&mut order, times, records);
        }
        order
    }
}

/// A retried read may be served several times, and its client gets any of the answers. Keeps the first position at
/// which that answer is right, or else the last.
fn choose_among_repeats(order: &mut Vec<OpId>, mut left: Vec<u32>, records: &Records) {
    let mut calls = Vec::with_capacity(left.len());
    for event in records.history.events() {
        match &event.kind {
            EventKind::Invoke(op) => calls.push((op, None)),
            EventKind::Return(Outcome::Ok(ret)) => calls[event.op.0 as usize].1 = Some(ret),
            EventKind::Return(_) => {}
        }
    }
    let mut state = Kv::default();
    order.retain(|operation| {
        let ((op, ret), left) = (calls[operation.0 as usize], &mut left[operation.0 as usize]);
        let is_kept = *left == 1 || *left > 1 && state.step(op, ret).is_some();
        *left = if is_kept { 0 } else { left.saturating_sub(1) };
        if is_kept && !op.is_read() {
            assert!(state.advance(op, None), "the store should accept any write whose result is unknown");
        }
        is_kept
    });
}
