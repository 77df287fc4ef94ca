//! Keys that retire, as in Jepsen. Nothing overwrites a retired key, so its loss stays visible. Its successor starts
//! empty, so clients keep racing to create keys.
//!
//! A failed write counts towards `writes-per-key` too. Workloads of one kind move to a new key together, but only those
//! whose `writes-per-key` is above 0.

use std::num::NonZeroU32;

use contract::ClientId;

use crate::history::live_keys::LiveKeys;
use crate::history::records::SharedRecords;
use crate::spec::RunSpec;

/// The workloads whose keys can retire.
pub const RETIRING_KINDS: [&str; 5] = ["kv", "list-append", "rw-register", "write-skew", "long-fork"];

/// One client's access to the live keys. All workloads of one kind share them.
pub(super) struct Retirement {
    records: SharedRecords,
    first_of_kind: usize,
    slots: u32,
    writes_per_key: NonZeroU32,
}

impl Retirement {
    /// `None` if the keys of the client's workload stay.
    pub(super) fn of(spec: &RunSpec, me: ClientId, records: &SharedRecords) -> Option<Self> {
        Some(Self {
            writes_per_key: spec.key_access(spec.workload_of(me)).writes_per_key?,
            first_of_kind: spec.workloads.iter().position(|it| it.kind == spec.plan_of(me).kind)?,
            slots: spec.workloads.iter().map(|workload| workload.keys).max()?,
            records: SharedRecords::clone(records),
        })
    }

    /// The key that an operation on a slot uses now.
    pub(super) fn key(&self, slot: u32, is_write: bool) -> u32 {
        let mut records = self.records.borrow_mut();
        let live = records.live_keys.entry(self.first_of_kind).or_insert_with(|| LiveKeys::new(self.slots));
        if is_write { live.write(slot, self.writes_per_key) } else { live.read(slot) }
    }
}
