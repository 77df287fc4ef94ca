//! The part of a replica that deals with the scheduler: its reports, and the steps that it is asked to take.

use contract::placement::{AppliedMembership, ReplicaReport, Step};
use contract::{
    Batch, Change, Engine, Entry, Env, Family, Index, Membership, Payload, Replica, Role, Service,
};

use crate::apply::ApplyJob;
use crate::group::{Group, PacketOf};
use crate::setup::HostError;
use crate::snapshot::visit_page;

/// The host's key for the applied membership. It is part of the state, so snapshots carry it.
const MEMBERS: &[u8] = b"\0members";

#[derive(Default)]
pub(crate) struct PlacedState {
    applied: AppliedMembership,
    /// The size of the state at its last count.
    bytes: Option<u64>,
    /// The number of its keys at that count.
    keys: u64,
    /// The bytes written since that count.
    written: u64,
    /// The keys deleted since that count.
    deleted: u64,
    is_counting: bool,
}

impl PlacedState {
    /// A count reads the whole state. Waiting for a quarter of it to change keeps the cost linear. Deletions are counted
    /// apart, because they write few bytes and may free many.
    fn is_count_outdated(&self) -> bool {
        self.bytes.is_none_or(|bytes| self.written > bytes / 4 || self.deleted > self.keys / 4)
    }
}

impl<R, S, E, V> Group<R, S, E, V>
where
    R: Replica,
    S: Service,
    E: Engine,
    V: Env<PacketOf<R, S>>,
{
    pub(crate) async fn read_placed_state(&self, store: &E) -> Result<PlacedState, HostError> {
        if !self.inner.seat.is_placed {
            return Ok(PlacedState::default());
        }
        let applied = match store.get(MEMBERS).await? {
            None => AppliedMembership::new(Index::ZERO, self.inner.setup.cluster.founders.clone()),
            Some(bytes) => postcard::from_bytes(&bytes)
                .map_err(|_| HostError::Undecodable { what: "the applied membership" })?,
        };
        Ok(PlacedState { applied, ..PlacedState::default() })
    }

    /// Counts an entry's changes, and adds its membership to them if it has one.
    pub(crate) fn note_for_scheduler(&self, entry: &Entry, batch: &mut Batch) {
        let placed = &mut *self.inner.placed.borrow_mut();
        // A deleted range may have held any number of bytes.
        let deletes_range = batch.changes.iter().any(|change| matches!(change, Change::DeleteRange { .. }));
        placed.written =
            placed.written.saturating_add(if deletes_range { u64::MAX } else { batch.bytes() as u64 });
        placed.deleted +=
            batch.changes.iter().filter(|it| matches!(it, Change::Delete { .. })).count() as u64;
        if let Payload::Membership(members) = &entry.payload {
            let applied = AppliedMembership::new(entry.mark.index, members.clone());
            batch.put(
                MEMBERS,
                postcard::to_extend(&applied, Vec::new()).expect("encoding to a Vec cannot fail"),
            );
        }
    }

    pub(crate) fn membership_applied(&self, since: Index, members: &Membership) {
        if self.inner.seat.is_placed {
            self.inner.placed.borrow_mut().applied = AppliedMembership::new(since, members.clone());
            // The scheduler deletes a removed replica only once the others have applied the removal durably.
            self.flush();
        }
    }

    /// Returns the replica's report if it runs. A leader also starts to count its bytes if they may have changed much.
    pub(crate) fn report_to_scheduler(&self) -> Option<ReplicaReport> {
        let (core, placed) = (self.inner.core.borrow(), &mut *self.inner.placed.borrow_mut());
        let (host, mut report) = (&core.as_ref()?.host, ReplicaReport::default());
        (report.group, report.replica) = (self.inner.seat.group, self.inner.seat.replica);
        (report.applied, report.durable) = (placed.applied.clone(), host.marks().1.index);
        if host.view().role == Role::Leader {
            report.leads = Some(host.view().epoch);
            report.bytes = placed.bytes.filter(|_| placed.written < u64::MAX);
            if placed.is_count_outdated() && !std::mem::replace(&mut placed.is_counting, true) {
                self.inner.tasks.push(ApplyJob::CountBytes);
            }
        }
        Some(report)
    }

    pub(crate) async fn count_bytes(&self, families: u8) -> Result<(), HostError> {
        let Some((store, _)) = self.store() else { return Ok(()) };
        let (mut bytes, mut keys) = (0, 0);
        for family in (0..families).map(Family) {
            let (mut from, mut has_more) = (Vec::new(), true);
            while has_more {
                let before = bytes;
                has_more =
                    visit_page(&store, family, self.inner.snapshot_sizes(), &mut from, |key, value| {
                        bytes += key.len() + value.len();
                        keys += 1;
                    })
                    .await?;
                self.inner.setup.env.computed(bytes - before).await;
            }
        }
        let placed = &mut *self.inner.placed.borrow_mut();
        (placed.bytes, placed.keys) = (Some(bytes as u64), keys);
        (placed.written, placed.deleted, placed.is_counting) = (0, 0, false);
        Ok(())
    }

    /// Takes a step, unless the membership has changed since the scheduler chose it.
    pub(crate) fn take_step(&self, step: &Step) {
        let AppliedMembership { since, members, .. } = self.inner.placed.borrow().applied.clone();
        if since == step.since && self.membership() == Some(members) {
            self.control(step.control.clone());
        }
    }
}
