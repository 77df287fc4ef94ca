//! Follows the clients' values into the nodes' files, to name the write and the sync that a loss is due to.
//!
//! A loss is no finding in itself, because a replica may lose what a quorum holds. It is evidence for a later finding,
//! if that involves the lost value, or if the node has failed right after it read the damaged place.
//!
//! The search misses a value that the program compresses or encodes. A finding can then name only the writes and the
//! changes of folders that a power loss undid.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::hash::{BuildHasher, BuildHasherDefault, DefaultHasher};
use std::ops::Range;
use std::path::Path;
use std::rc::Rc;

use contract::kv::{Op, Ret};
use contract::{Bytes, NodeId, Time};
use process::path_of_stored;
use sim::DiskEntry;
use timeline::{Clue, FileAction, NodeNames, Recorder, Sentence, sentence};

use super::rereads::{Damage, REACTION_MAX, Rereads};
use crate::traffic;
use harness::observe;
use harness::report::{Fact, FindingKind, LossCause, LostWrite, SyncState, Undone, Violation};
use harness::spec::RunSpec;
use harness::workload::kv::value_labels;

/// How many unsynced writes of a node are remembered. Those of a file that is never synced would pile up.
const WRITES_MAX: usize = 4096;
/// This much of a write tells whether the node has overwritten it.
const SAMPLE_BYTES: usize = 64;
/// A sync of a range covers whole pages.
const PAGE_BYTES: u64 = 4096;
/// How many losses a finding lists.
const LOSSES_MAX: usize = 3;

/// The way in which a node goes down.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Down {
    Kill,
    PowerLoss,
    /// The power loss that follows its exit on a disk error.
    Reboot,
}

struct UnsyncedWrite {
    at: Time,
    file: u64,
    offset: u64,
    len: usize,
    /// Its first bytes, and then the labels of the values in it, each with its offset in the file.
    samples: Vec<(u64, Vec<u8>)>,
    /// The hash of its part of the file just before a power loss. That may tear a write anywhere.
    content: Option<u64>,
    sync: SyncState,
}

impl UnsyncedWrite {
    fn content_on(&self, disk: &[DiskEntry]) -> Option<u64> {
        let bytes = entry_of(disk, self.file)?.read(self.offset, self.len);
        Some(BuildHasherDefault::<DefaultHasher>::new().hash_one(bytes))
    }
}

#[derive(Default)]
struct NodeLedger {
    unsynced: VecDeque<UnsyncedWrite>,
    /// The files just before the node goes down, by their numbers.
    paths: BTreeMap<u64, Rc<str>>,
    /// All its names at that time.
    names: BTreeSet<Rc<str>>,
    /// When it went down, and whether it lost power.
    downs: Vec<(Time, bool)>,
    /// The latest failed write to each file, in the node's present life.
    failed_writes: BTreeMap<u64, Time>,
}

/// A client's write, by the label of its value.
struct ClientWrite {
    op: Op,
    invoked: Time,
    acknowledged: Option<(Time, NodeId)>,
    is_written: bool,
    /// A node and a file that took it after a failed write, and the time of that failure.
    after_failure: Option<(NodeId, u64, Time)>,
    /// The nodes that have synced it, each with the file.
    synced: BTreeMap<NodeId, u64>,
}

/// Data that a power loss has destroyed.
struct Loss {
    write: LostWrite,
    /// The label of a client's value, if the data held one.
    label: Option<Vec<u8>>,
}

pub(crate) struct WriteLedger {
    quorum: usize,
    names: NodeNames,
    /// The name of the disks' rules.
    model: &'static str,
    is_ext4: bool,
    nodes: BTreeMap<NodeId, NodeLedger>,
    values: BTreeMap<Vec<u8>, ClientWrite>,
    losses: Vec<Loss>,
    pub(super) rereads: Rereads,
    recorder: Recorder,
}

fn label(op: &Op) -> Option<&[u8]> {
    let value: &Bytes = match op {
        Op::Put { value, .. }
        | Op::Append { value, .. }
        | Op::Cas { value, .. }
        | Op::Decide { value, .. } => value,
        Op::Get { .. } | Op::Delete { .. } | Op::Scan { .. } => return None,
    };
    value_labels(value).next().map(|(_, label)| label)
}

impl WriteLedger {
    pub(crate) fn new(spec: &RunSpec, recorder: Recorder) -> Self {
        Self {
            quorum: spec.served_nodes().len() / 2 + 1,
            names: spec.node_names(),
            model: spec.settings.persistence_name(spec.world.disk.persistence),
            is_ext4: spec.settings.is_ext4(spec.world.disk.persistence),
            nodes: BTreeMap::new(),
            values: BTreeMap::new(),
            losses: Vec::new(),
            rereads: Rereads::default(),
            recorder,
        }
    }

    fn record(&self, node: NodeId, at: Time, file: u64, action: impl FnOnce() -> FileAction) {
        observe::of_guests(&self.recorder, at, |guests| guests.use_file(at, node, file, action()));
    }

    pub(crate) fn invoke(&mut self, at: Time, op: &Op) {
        let write = || ClientWrite {
            op: op.clone(),
            invoked: at,
            acknowledged: None,
            is_written: false,
            after_failure: None,
            synced: BTreeMap::new(),
        };
        self.values.extend(label(op).map(|label| (label.to_vec(), write())));
    }

    /// A node has answered an operation.
    pub(crate) fn acknowledge(&mut self, at: Time, node: NodeId, op: &Op, ret: &Ret) {
        let has_written = match (op, ret) {
            (Op::Decide { value, .. }, Ret::Value(chosen)) => chosen.as_ref() == Some(value),
            _ => *ret != Ret::Swapped(false),
        };
        if has_written && let Some(write) = label(op).and_then(|label| self.values.get_mut(label)) {
            write.acknowledged = Some((at, node));
        }
    }

    pub(crate) fn write(&mut self, node: NodeId, at: Time, file: u64, offset: u64, bytes: &[u8]) {
        self.record(node, at, file, || {
            FileAction::Write(offset..offset + bytes.len() as u64, traffic::text::printable(bytes).into())
        });
        let mut samples = vec![(offset, bytes[..bytes.len().min(SAMPLE_BYTES)].to_vec())];
        let ledger = self.nodes.entry(node).or_default();
        let failure = ledger.failed_writes.get(&file).map(|failed| (node, file, *failed));
        // A run without clients has no label to find.
        let searched = if self.values.is_empty() { &[] } else { bytes };
        for (start, label) in value_labels(searched) {
            // A later copy of a synced value, such as a page of a tree, may be lost without harm.
            if let Some(write) = self.values.get_mut(label).filter(|write| !write.synced.contains_key(&node))
            {
                write.is_written = true;
                write.after_failure = write.after_failure.or(failure);
                samples.push((offset + start as u64, label.to_vec()));
            }
        }
        let unsynced = &mut ledger.unsynced;
        unsynced.push_back(UnsyncedWrite {
            at,
            file,
            offset,
            len: bytes.len(),
            samples,
            content: None,
            sync: SyncState::None,
        });
        unsynced.drain(..unsynced.len().saturating_sub(WRITES_MAX));
    }

    pub(super) fn write_fails(&mut self, node: NodeId, at: Time, file: u64) {
        self.nodes.entry(node).or_default().failed_writes.insert(file, at);
    }

    pub(super) fn rename(&self, node: NodeId, at: Time, file: u64, path: &Path) {
        self.record(node, at, file, || {
            FileAction::Rename(harness::text::shown(&path.to_string_lossy()).into())
        });
    }

    pub(crate) fn sync_begins(&mut self, node: NodeId, at: Time, file: u64) {
        self.range_sync_begins(node, at, file, 0..u64::MAX);
    }

    pub(crate) fn range_sync_begins(&mut self, node: NodeId, at: Time, file: u64, bytes: Range<u64>) {
        self.record(node, at, file, || FileAction::Sync(bytes.clone()));
        let pages = |bytes: Range<u64>| bytes.start / PAGE_BYTES..bytes.end.div_ceil(PAGE_BYTES);
        let synced = pages(bytes);
        for write in self.writes_to(node, file).filter(|write| write.sync.cause() == LossCause::NoSync) {
            let written = pages(write.offset..write.offset + write.len as u64);
            let is_covered = synced.start <= written.start && written.end <= synced.end;
            write.sync = if is_covered { SyncState::Began(at) } else { SyncState::Missed(at) };
        }
    }

    pub(crate) fn sync_fails(&mut self, node: NodeId, at: Time, file: u64) {
        self.record(node, at, file, || FileAction::FailedSync);
        self.writes_to(node, file)
            .filter(|write| matches!(write.sync, SyncState::Began(_)))
            .for_each(|write| write.sync = SyncState::Failed(at));
    }

    fn writes_to(&mut self, node: NodeId, file: u64) -> impl Iterator<Item = &mut UnsyncedWrite> {
        self.nodes.entry(node).or_default().unsynced.iter_mut().filter(move |write| write.file == file)
    }

    pub(crate) fn sync_ends(&mut self, node: NodeId, file: u64) {
        self.nodes.entry(node).or_default().unsynced.retain(|write| {
            let is_synced = write.file == file && matches!(write.sync, SyncState::Began(_));
            if is_synced {
                for (_, label) in write.samples.iter().skip(1) {
                    self.values
                        .entry(label.clone())
                        .and_modify(|value| _ = value.synced.entry(node).or_insert(file));
                }
            }
            !is_synced
        });
    }

    /// Forgets the writes that the node has replaced or deleted. A crash cannot take those.
    pub(crate) fn before_down(&mut self, node: NodeId, loses_power: bool, disk: &[DiskEntry]) {
        let ledger = self.nodes.entry(node).or_default();
        ledger.paths = disk
            .iter()
            .filter_map(|entry| Some((entry.file.as_ref()?.id(), Rc::clone(&entry.path))))
            .collect();
        ledger.names = disk.iter().map(|entry| Rc::clone(&entry.path)).collect();
        ledger.unsynced.retain(|write| match write.sync {
            // After a failed sync, the kernel may have dropped the pages, and not the node.
            SyncState::Failed(_) => entry_of(disk, write.file).is_some(),
            _ => write.samples.iter().all(|sample| holds(disk, write.file, sample)),
        });
        if loses_power {
            ledger.unsynced.iter_mut().for_each(|write| write.content = write.content_on(disk));
        }
    }

    pub(crate) fn after_down(&mut self, node: NodeId, at: Time, down: Down, disk: &[DiskEntry]) {
        let ledger = self.nodes.entry(node).or_default();
        let lost_power = down != Down::Kill;
        ledger.downs.push((at, lost_power));
        ledger.failed_writes.clear();
        self.rereads.after_down(node, at);
        if !lost_power {
            return;
        }
        let path = |file: &u64| shown(&ledger.paths[file]);
        let lost_write = |undone| {
            let mut lost = LostWrite::new(node, at, undone);
            lost.is_of_reboot = down == Down::Reboot;
            lost
        };
        // Only the first lost write of each file and of each value is described.
        let mut files = BTreeMap::new();
        let mut values = BTreeSet::new();
        for write in std::mem::take(&mut ledger.unsynced) {
            let UnsyncedWrite { len, offset, file, .. } = write;
            let undone =
                Undone::Write { path: path(&file), offset, bytes: len, at: write.at, sync: write.sync };
            let lost = lost_write(undone);
            if !holds(disk, file, &write.samples[0]) || write.content != write.content_on(disk) {
                let (_, damaged) = files.entry(file).or_insert_with(|| {
                    self.losses.push(Loss { write: lost.clone(), label: None });
                    (self.losses.len() - 1, offset..offset)
                });
                *damaged = damaged.start.min(offset)..damaged.end.max(offset + len as u64);
            }
            for (_, label) in write.samples[1..].iter().filter(|sample| !holds(disk, file, sample)) {
                let is_at_risk = self.values[label].synced.len() < self.quorum;
                if is_at_risk && values.insert(label.clone()) {
                    self.losses.push(Loss { write: lost.clone(), label: Some(label.clone()) });
                }
            }
        }
        for (file, (loss, bytes)) in files {
            self.rereads.watch(node, loss, Damage::Bytes(file, bytes));
            // A program may see by its size alone that a file is empty.
            if entry_of(disk, file).is_some_and(|view| view.read(0, 1).is_empty()) {
                self.rereads.watch(node, loss, Damage::of_name(&path_of_stored(&ledger.paths[&file])));
            }
        }
        // A file vanishes whole if its name was not synced.
        for file in ledger.paths.keys().filter(|file| entry_of(disk, **file).is_none()) {
            // The name still exists if the vanished file had replaced an older one.
            let undone = match file_at(disk, &ledger.paths[file]) {
                Some(_) => Undone::Replacement(path(file)),
                None => Undone::Creation { path: path(file), file_sync_suffices: self.is_ext4 },
            };
            let labels = self
                .values
                .iter()
                .filter(|(_, write)| write.synced.get(&node) == Some(file))
                .map(|(label, _)| label);
            // A program expects to lose a temporary file, so that loss alone is no suspect.
            let is_temporary = Path::new(&*ledger.paths[file]).extension().is_some_and(|it| it == "tmp");
            let labels = labels.map(|label| Some(label.clone())).chain((!is_temporary).then_some(None));
            let lost = lost_write(undone);
            self.losses.extend(labels.map(|label| Loss { write: lost.clone(), label }));
            if !is_temporary {
                let damage = Damage::of_name(&path_of_stored(first_missing(disk, &ledger.paths[file])));
                self.rereads.watch(node, self.losses.len() - 1, damage);
            }
        }
        // A power loss can restore a deleted rollback journal, which undoes a commit.
        for DiskEntry { path, file, .. } in disk.iter().filter(|entry| !ledger.names.contains(&entry.path)) {
            let file = file.as_ref().map(sim::FileView::id);
            let last_name = file.and_then(|file| ledger.paths.get(&file));
            let undone = match last_name {
                // A file that still has its last name has only regained a second link.
                Some(last_name) if file_at(disk, last_name) != file => {
                    Undone::Rename { from: shown(path), to: shown(last_name) }
                }
                _ => Undone::Removal(shown(path)),
            };
            for name in last_name.into_iter().chain([path]) {
                self.rereads.watch(node, self.losses.len(), Damage::of_name(&path_of_stored(name)));
            }
            self.losses.push(Loss { write: lost_write(undone), label: None });
        }
    }

    /// The losses of values that a node acknowledged, and held only in memory when it went down.
    fn unwritten(&self) -> impl Iterator<Item = Loss> {
        // A node that encodes its values seems never to write any.
        let can_follow = self.values.values().any(|write| write.is_written);
        self.values.iter().filter(move |(_, write)| can_follow && !write.is_written).filter_map(
            |(label, write)| {
                let (_, node) = write.acknowledged?;
                let (at, lost_power) =
                    self.nodes.get(&node)?.downs.iter().find(|(at, _)| *at > write.invoked)?;
                let write = LostWrite::new(node, *at, Undone::Unwritten { lost_power: *lost_power });
                Some(Loss { write, label: Some(label.clone()) })
            },
        )
    }

    /// When a node first lost power after a time.
    pub(super) fn power_loss_after(&self, node: NodeId, after: Time) -> Option<Time> {
        let downs = &self.nodes.get(&node)?.downs;
        downs.iter().find(|(at, lost_power)| *lost_power && *at >= after).map(|(at, _)| *at)
    }

    /// The losses that their nodes have read again up to a time, the latest read first.
    pub(crate) fn reread(&self, until: Time) -> Vec<LostWrite> {
        let with_read = |(index, loss): (usize, &Loss)| {
            let read_at = self.rereads.read_at(index).filter(|at| *at <= until)?;
            // The losses of the values in a write lie beside that of the write itself.
            let of_value = self.losses.iter().find(|it| it.label.is_some() && it.write == loss.write);
            let mut lost = self.with_operation(of_value.unwrap_or(loss));
            lost.read_at = Some(read_at);
            Some(lost)
        };
        let mut reread = Vec::from_iter(self.losses.iter().enumerate().filter_map(with_read));
        reread.sort_by_key(|lost| Reverse(lost.read_at));
        reread
    }

    fn with_operation(&self, loss: &Loss) -> LostWrite {
        let mut lost = loss.write.clone();
        if let Some(label) = &loss.label {
            let ClientWrite { op, acknowledged, .. } = &self.values[label];
            lost.operation = Some(op.clone());
            lost.acknowledged = acknowledged.map(|(at, _)| at);
        }
        lost
    }

    /// Adds the losses from which data have flowed into a violation at this time. Those hold the values that it
    /// involves, or else one of the `failing` nodes has just read them.
    pub(crate) fn add_losses(
        &self,
        violation: &mut Violation,
        involved: &[Bytes],
        failing: &[NodeId],
        at: Time,
    ) {
        let named = BTreeSet::from_iter(
            involved.iter().flat_map(|value| value_labels(value)).map(|(_, label)| label),
        );
        // A node may log only the changed bytes of a value. So a value in no file is a suspect only if it is involved.
        let is_named = |loss: &&Loss| loss.label.as_deref().is_some_and(|label| named.contains(label));
        let unwritten = Vec::from_iter(self.unwritten().filter(|loss| is_named(&loss)));
        let all = self.losses.iter().chain(&unwritten).filter(|loss| loss.write.at <= at);
        let all = Vec::from_iter(all.rev());
        let mut causes =
            Vec::from_iter(all.iter().copied().filter(is_named).map(|it| self.with_operation(it)));
        if causes.is_empty() {
            causes = self.read_before_failure(violation.kind, failing, at);
            // A power loss cannot have taken a value that a client wrote later.
            let last_write = named.iter().filter_map(|label| Some(self.values.get(*label)?.invoked)).max();
            causes.retain(|lost| Some(lost.at) >= last_write);
            violation.add_all(named.iter().filter_map(|label| self.written_after_failure(label)).take(1));
            violation.subjects.losses.extend(self.latest_of(&all).map(|lost| lost.data_loss()));
        }
        causes.truncate(LOSSES_MAX);
        for lost in &causes {
            let mut clue = Clue::new(lost.at, lost.node, lost.sentence().for_people(&self.names));
            clue.is_direct = true;
            observe::of_guests(&self.recorder, clue.at, |guests| guests.clues.push(clue));
        }
        if !causes.is_empty() {
            violation.add_all(causes);
            violation.add(Fact::DiskModel(self.model.to_owned()));
        }
    }

    /// A recovery may stop at the remains of a failed write, and drop all later ones.
    fn written_after_failure(&self, label: &[u8]) -> Option<Sentence> {
        let ClientWrite { op, after_failure, .. } = self.values.get(label)?;
        let (node, file, failed) = (*after_failure)?;
        let ledger = &self.nodes[&node];
        let (down, _) = ledger.downs.iter().find(|(at, _)| *at > failed)?;
        let path = shown(ledger.paths.get(&file)?);
        Some(sentence!(
            "a write of {node} to {path} failed at {failed}; it went on, wrote {op} there, and went down at {down}",
            node,
            failed,
            op,
            down = *down
        ))
    }

    fn read_before_failure(&self, kind: FindingKind, failing: &[NodeId], at: Time) -> Vec<LostWrite> {
        let is_cause = |lost: &LostWrite| {
            let last_down = self.nodes[&lost.node].downs.last().map(|(at, _)| *at);
            // A node that never recovers fails only when its time is up.
            let has_not_recovered = kind == FindingKind::Convergence && lost.read_at > last_down;
            let is_recent = lost.read_at.is_some_and(|read| at.since(read) <= REACTION_MAX);
            failing.contains(&lost.node) && (is_recent || has_not_recovered)
        };
        self.reread(at).into_iter().filter(is_cause).collect()
    }

    /// The losses that a known finding may name although nothing links them to the violation: the latest of
    /// acknowledged values, or else the latest without a value.
    fn latest_of<'a>(&'a self, all: &'a [&Loss]) -> impl Iterator<Item = LostWrite> {
        let is_acknowledged =
            |loss: &Loss| loss.label.as_ref().is_some_and(|it| self.values[it].acknowledged.is_some());
        let has_acknowledged = all.iter().any(|loss| is_acknowledged(loss));
        let is_listed =
            move |loss: &&&Loss| if has_acknowledged { is_acknowledged(loss) } else { loss.label.is_none() };
        all.iter().filter(is_listed).take(LOSSES_MAX).map(|loss| self.with_operation(loss))
    }
}

/// The shortest part of a stored path that the disk lacks, or else the whole path.
fn first_missing<'a>(disk: &[DiskEntry], path: &'a str) -> &'a str {
    let mut folders = path.match_indices('/').map(|(end, _)| &path[..end]);
    folders.find(|folder| disk.iter().all(|entry| &*entry.path != *folder)).unwrap_or(path)
}

/// A path of a disk, as its node sees it.
fn shown(stored: &str) -> String {
    path_of_stored(stored).display().to_string()
}

fn entry_of(disk: &[DiskEntry], file: u64) -> Option<&sim::FileView> {
    disk.iter().filter_map(|entry| entry.file.as_ref()).find(|view| view.id() == file)
}

/// The id of the file with this stored path.
fn file_at(disk: &[DiskEntry], path: &str) -> Option<u64> {
    disk.iter().find(|entry| &*entry.path == path)?.file.as_ref().map(sim::FileView::id)
}

fn holds(disk: &[DiskEntry], file: u64, (offset, bytes): &(u64, Vec<u8>)) -> bool {
    entry_of(disk, file).is_some_and(|view| view.read(*offset, bytes.len()) == *bytes)
}
