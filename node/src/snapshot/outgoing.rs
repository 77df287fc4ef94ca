//! Reads snapshots for peers.
//!
//! A small state is encoded at once. A large one stays in the engine's own snapshot. A *survey* walks it once in a task
//! of its own, and cuts it into sections. Each chunk is then read from one section.
//!
//! The receiver needs the entries after the snapshot, however long the transfer takes. So the log is *held*: it is not
//! trimmed past a large snapshot until it has grown by [`SnapshotSizes::held_bytes_max`].
//!
//! That limit is 64 MiB, including overhead. Beyond it, the sender abandons the transfer, and starts again with a newer
//! snapshot. Heartbeats continue during a transfer.

use std::cell::{OnceCell, RefCell};
use std::collections::BTreeSet;
use std::rc::Rc;

use contract::{
    Engine, EngineError, Env, Family, Mark, NodeId, Range, ReadStore, Replica, Service, SnapshotChunk,
};
use host::{Outgoing, Work};

use super::encoding::{length_bytes, pair_bytes, push_length, push_pair};
use super::{KeyValuePairs, SnapshotSizes};
use crate::apply::ApplyJob;
use crate::bugs;
use crate::group::{Group, PacketOf};
use crate::setup::HostError;

/// The snapshots that a replica sends. The apply task owns them.
pub(crate) struct Sender<T> {
    small: Outgoing,
    large: Option<Rc<LargeSnapshot<T>>>,
    /// The bytes by which the log may still grow before the hold ends.
    hold_left: usize,
}

impl<T> Default for Sender<T> {
    fn default() -> Self {
        Self { small: Outgoing::default(), large: None, hold_left: 0 }
    }
}

struct LargeSnapshot<T> {
    mark: Mark,
    state: T,
    /// Empty until the survey ends.
    sections: OnceCell<Vec<Section>>,
    /// The peers that wait for the survey.
    waiting: RefCell<BTreeSet<NodeId>>,
    /// The peers that were sent the last chunk.
    finished: RefCell<BTreeSet<NodeId>>,
    /// The latest chunk. A protocol asks for it again if the disk is slow, and another read would slow it further.
    latest: RefCell<Option<SnapshotChunk>>,
}

/// A family's header, or consecutive pairs of it. They fit into one chunk, unless there is only one.
struct Section {
    family: Family,
    first_key: Vec<u8>,
    pairs: usize,
    /// The number of pairs in the family, if this is its header.
    header: Option<usize>,
    /// The offset of its end in the encoded state.
    end: u64,
}

/// Visits the next page of a family, and moves `from` past it. Returns whether another page may follow.
pub(crate) async fn visit_page(
    state: &impl ReadStore,
    family: Family,
    sizes: SnapshotSizes,
    from: &mut Vec<u8>,
    mut visit: impl FnMut(&[u8], &[u8]),
) -> Result<bool, EngineError> {
    let mut last = Vec::new();
    let mut pair = |key: &[u8], value: &[u8]| {
        key.clone_into(&mut last);
        visit(key, value);
    };
    let visited =
        state.visit(Range { from, ..Range::all() }.of(family), sizes.page_pairs(), &mut pair).await?;
    last.push(0);
    *from = last;
    Ok(visited == sizes.page_pairs())
}

/// Returns the pairs of each family, or `None` if the state is large.
async fn read_small(
    state: &impl ReadStore,
    families: u8,
    sizes: SnapshotSizes,
) -> Result<Option<Vec<KeyValuePairs>>, EngineError> {
    let (mut all, mut bytes) = (Vec::new(), 0);
    for family in (0..families).map(Family) {
        let (mut pairs, mut from, mut has_more) = (Vec::new(), Vec::new(), true);
        while has_more {
            let keep = |key: &[u8], value: &[u8]| {
                bytes += pair_bytes(key, value);
                pairs.extend((bytes < sizes.large_bytes).then(|| (key.to_vec(), value.to_vec())));
            };
            has_more = visit_page(state, family, sizes, &mut from, keep).await?;
            if bytes >= sizes.large_bytes {
                return Ok(None);
            }
        }
        all.push(pairs);
    }
    Ok(Some(all))
}

fn encode_small(families: &[KeyValuePairs]) -> Vec<u8> {
    let mut bytes = Vec::new();
    for pairs in families {
        push_length(&mut bytes, pairs.len());
        pairs.iter().for_each(|(key, value)| push_pair(&mut bytes, key, value));
    }
    bytes
}

impl<T: ReadStore> LargeSnapshot<T> {
    async fn survey<P>(
        &self,
        families: u8,
        sizes: SnapshotSizes,
        env: &impl Env<P>,
    ) -> Result<Vec<Section>, EngineError> {
        let (mut all, mut end) = (Vec::new(), 0);
        for family in (0..families).map(Family) {
            // The first key, the pairs and the size of each section.
            let (mut parts, mut from, mut has_more) =
                (Vec::<(Vec<u8>, usize, usize)>::new(), Vec::new(), true);
            while has_more {
                let mut page_bytes = 0;
                let count = |key: &[u8], value: &[u8]| {
                    let bytes = pair_bytes(key, value);
                    page_bytes += bytes;
                    match parts.last_mut().filter(|(.., size)| size + bytes <= sizes.chunk_bytes) {
                        Some((_, pairs, size)) => (*pairs, *size) = (*pairs + 1, *size + bytes),
                        None => parts.push((key.to_vec(), 1, bytes)),
                    }
                };
                has_more = visit_page(&self.state, family, sizes, &mut from, count).await?;
                env.computed(page_bytes).await;
            }
            let total = parts.iter().map(|(_, pairs, _)| pairs).sum();
            end += length_bytes(total) as u64;
            all.push(Section { family, first_key: Vec::new(), pairs: 0, header: Some(total), end });
            for (first_key, pairs, size) in parts {
                end += size as u64;
                all.push(Section { family, first_key, pairs, header: None, end });
            }
        }
        Ok(all)
    }

    /// Reads from `offset` to the end of its section, but at most `chunk_bytes`.
    async fn chunk(
        &self,
        sections: &[Section],
        offset: u64,
        chunk_bytes: usize,
    ) -> Result<SnapshotChunk, EngineError> {
        let index = sections.partition_point(|section| section.end <= offset).min(sections.len() - 1);
        let (section, mut bytes) = (&sections[index], Vec::new());
        match section.header {
            Some(total) => push_length(&mut bytes, total),
            None => {
                let range = Range { from: &section.first_key, ..Range::all() }.of(section.family);
                self.state
                    .visit(range, section.pairs, &mut |key, value| push_pair(&mut bytes, key, value))
                    .await?;
            }
        }
        let start = index.checked_sub(1).map_or(0, |before| sections[before].end);
        assert_eq!(start + bytes.len() as u64, section.end, "an engine's snapshot changed after its survey");
        let part = host::part(self.mark, &bytes, offset - start, chunk_bytes);
        Ok(SnapshotChunk {
            offset: start + part.offset,
            last: part.last && index == sections.len() - 1,
            ..part
        })
    }
}

impl<R, S, E, V> Group<R, S, E, V>
where
    R: Replica,
    S: Service,
    E: Engine,
    V: Env<PacketOf<R, S>>,
{
    /// Reads a chunk of the snapshot `wanted`, or the first chunk of a newer one if that is gone.
    pub(crate) async fn read_chunk(
        &self,
        sender: &mut Sender<E::Snapshot>,
        families: u8,
        to: NodeId,
        wanted: Option<Mark>,
        offset: u64,
    ) -> Result<(), HostError> {
        let (setup, Some((store, applied))) = (&self.inner.setup, self.store()) else { return Ok(()) };
        // A peer that has had all of a snapshot, and asks for a new one, needs a later state.
        sender.large.take_if(|large| wanted.is_none() && large.finished.borrow().contains(&to));
        if sender.large.is_none() {
            let (offset, is_due) = sender.small.plan(wanted, offset, applied);
            if is_due {
                let (state, sizes) = (store.snapshot(), self.inner.snapshot_sizes());
                match read_small(&state, families, sizes).await? {
                    Some(mut pairs) => {
                        bugs::drop_last_pair(setup.cluster.bugs, &mut pairs);
                        setup.observer.holds(self.inner.seat.server(), applied.index, &pairs);
                        let mark = bugs::snapshot_mark(setup.cluster.bugs, applied, self.view());
                        sender.small.keep(mark, encode_small(&pairs));
                    }
                    None => {
                        let large = Some(self.begin_survey(applied, state, families));
                        *sender =
                            Sender { small: Outgoing::default(), large, hold_left: sizes.held_bytes_max() };
                    }
                }
            }
            if sender.large.is_none() {
                let chunk = sender.small.part(offset, setup.options.chunk_bytes);
                self.with_host(|host, driver| host.chunk_read(to, chunk, driver));
                return Ok(());
            }
        }
        self.read_large_chunk(sender, to, wanted, offset).await
    }

    async fn read_large_chunk(
        &self,
        sender: &mut Sender<E::Snapshot>,
        to: NodeId,
        wanted: Option<Mark>,
        offset: u64,
    ) -> Result<(), HostError> {
        let Some(large) = &sender.large else { return Ok(()) };
        let Some(sections) = large.sections.get() else {
            // Protocols repeat a request that is not answered soon. One answer serves all repeats.
            large.waiting.borrow_mut().insert(to);
            return Ok(());
        };
        let offset = if wanted == Some(large.mark) { offset } else { 0 };
        let chunk = match large.latest.take().filter(|latest| latest.offset == offset) {
            Some(latest) => latest,
            None => large.chunk(sections, offset, self.inner.setup.options.chunk_bytes).await?,
        };
        large.latest.replace(Some(chunk.clone()));
        large.finished.borrow_mut().extend(chunk.last.then_some(to));
        let (queued, bytes) = (self.inner.tasks.len(), chunk.data.len());
        self.with_host(|host, driver| host.chunk_read(to, chunk, driver));
        // A replica answers a chunk with a request for a new snapshot if its log no longer reaches back to this one.
        let asks_anew =
            |job: &ApplyJob| matches!(job, ApplyJob::Work(Work::ReadChunk { snapshot: None, .. }));
        if self.inner.tasks.any_after(queued, asks_anew) {
            sender.large = None;
        }
        self.inner.setup.env.computed(bytes).await;
        Ok(())
    }

    fn begin_survey(&self, mark: Mark, state: E::Snapshot, families: u8) -> Rc<LargeSnapshot<E::Snapshot>> {
        let (sections, waiting, finished, latest) = Default::default();
        let large = Rc::new(LargeSnapshot { mark, state, sections, waiting, finished, latest });
        if !bugs::trims_during_snapshot(self.inner.setup.cluster.bugs) {
            self.with_host(|host, driver| host.hold_log(Some(mark), driver));
        }
        let (group, surveyed, generation) = (self.clone(), Rc::clone(&large), self.generation());
        self.spawn(async move {
            let setup = &group.inner.setup;
            match surveyed.survey(families, group.inner.snapshot_sizes(), &setup.env).await {
                Ok(sections) => _ = surveyed.sections.set(sections),
                // An installation has replaced the store and deleted its files.
                Err(_) if group.generation() != generation => return,
                Err(error) => return group.fail(error.into()),
            }
            for to in surveyed.waiting.take() {
                group.inner.tasks.push(ApplyJob::Work(Work::ReadChunk {
                    to,
                    snapshot: Some(mark),
                    offset: 0,
                }));
            }
        });
        large
    }

    /// Counts the growth of the log against a hold. Ends the hold and drops its snapshot at the limit.
    #[inline]
    pub(crate) fn log_grew(&self, sender: &mut Sender<E::Snapshot>, bytes: usize) {
        let left = sender.hold_left;
        sender.hold_left = left.saturating_sub(bytes);
        if (1..=bytes).contains(&left) {
            sender.large = None;
            self.with_host(|host, driver| host.hold_log(None, driver));
        }
    }
}
