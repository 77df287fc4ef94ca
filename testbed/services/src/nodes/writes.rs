//! Follows the clients' values into the nodes' files, to name the write and the sync that a loss is due to.
//!
//! A loss is no finding in itself, because a replica may lose what a quorum holds. It is evidence for a later finding.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::ops::Range;
use std::path::Path;
use std::rc::Rc;

use contract::kv::{Op, Ret};
use contract::{Bytes, NodeId, Time};
use process::path_of_stored;
use sim::DiskEntry;
use timeline::{Clue, FileAction, NodeNames, Recorder};

use crate::traffic;
use harness::observe;
use harness::report::{DataLoss, LossCause, Violation};
use harness::spec::RunSpec;
use harness::workload::kv::value_labels;

/// How many unsynced writes of a node are remembered. Those of a file that is never synced would pile up.
const WRITES_MAX: usize = 4096;
/// How much of a write without a client's value is compared after a crash.
const SAMPLE_BYTES: usize = 64;
/// A sync of a range covers whole pages.
const PAGE_BYTES: u64 = 4096;
/// How many losses a finding lists.
const LOSSES_MAX: usize = 3;

struct UnsyncedWrite {
    at: Time,
    file: u64,
    offset: u64,
    len: usize,
    /// Its first bytes, and then the labels of the values in it, each with its offset in the file.
    samples: Vec<(u64, Vec<u8>)>,
    sync: SyncState,
}

/// The first sync after a write.
#[derive(Clone, Copy, PartialEq, Eq)]
enum SyncState {
    None,
    /// Only syncs of other ranges have followed, the latest at this time.
    Missed(Time),
    Began(Time),
    /// Linux then marks the pages clean, so no later sync writes them.
    Failed(Time),
}

impl SyncState {
    fn cause(self) -> LossCause {
        match self {
            Self::None | Self::Missed(_) => LossCause::NoSync,
            Self::Began(_) => LossCause::UnfinishedSync,
            Self::Failed(_) => LossCause::FailedSync,
        }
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
}

/// A client's write, by the label of its value.
struct ClientWrite {
    op: Op,
    invoked: Time,
    acknowledged: Option<(Time, NodeId)>,
    is_written: bool,
    /// The nodes that have synced it, each with the file.
    synced: BTreeMap<NodeId, u64>,
}

/// Data that a power loss has destroyed.
struct Loss {
    data: DataLoss,
    /// The label of a client's value, if the data held one.
    label: Option<Vec<u8>>,
    sentences: [String; 2],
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
        for (start, label) in value_labels(bytes) {
            // A later copy of a synced value, such as a page of a tree, may be lost without harm.
            if let Some(write) = self.values.get_mut(label).filter(|write| !write.synced.contains_key(&node))
            {
                write.is_written = true;
                samples.push((offset + start as u64, label.to_vec()));
            }
        }
        let unsynced = &mut self.nodes.entry(node).or_default().unsynced;
        unsynced.push_back(UnsyncedWrite {
            at,
            file,
            offset,
            len: bytes.len(),
            samples,
            sync: SyncState::None,
        });
        unsynced.drain(..unsynced.len().saturating_sub(WRITES_MAX));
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
            for (_, label) in write.samples.iter().skip(1).filter(|_| is_synced) {
                self.values
                    .entry(label.clone())
                    .and_modify(|value| _ = value.synced.entry(node).or_insert(file));
            }
            !is_synced
        });
    }

    /// Forgets the writes that the node has replaced or deleted. A crash cannot take those.
    pub(crate) fn before_down(&mut self, node: NodeId, disk: &[DiskEntry]) {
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
    }

    pub(crate) fn after_down(&mut self, node: NodeId, at: Time, lost_power: bool, disk: &[DiskEntry]) {
        let ledger = self.nodes.entry(node).or_default();
        ledger.downs.push((at, lost_power));
        if !lost_power {
            return;
        }
        let path = |file: &u64| shown(&ledger.paths[file]);
        // Only the first lost write of each file and of each value is described.
        let (mut files, mut values) = (BTreeSet::new(), BTreeSet::new());
        for write in std::mem::take(&mut ledger.unsynced) {
            let UnsyncedWrite { len, offset, file, .. } = write;
            let missing_sync = match write.sync {
                SyncState::Failed(failed) => {
                    format!("the fsync of that file failed at {failed}, and {node} lost power at {at}")
                }
                SyncState::Began(began) => format!(
                    "the fsync of that file began at {began}, but had not finished when {node} lost power at {at}"
                ),
                SyncState::Missed(missed) => {
                    format!("the sync at {missed} covered another range, and {node} lost power at {at}")
                }
                SyncState::None => format!("no fsync of that file followed before {node} lost power at {at}"),
            };
            let sentences = [
                format!("{node} wrote {len} bytes to {} at offset {offset}, at {}", path(&file), write.at),
                missing_sync,
            ];
            let mut data = DataLoss::new(node, at, write.sync.cause(), Some(path(&file)));
            data.offset = Some(offset);
            for (index, (_, bytes)) in
                write.samples.iter().enumerate().filter(|(_, sample)| !holds(disk, file, sample))
            {
                let is_at_risk = index > 0 && self.values[bytes].synced.len() < self.quorum;
                if is_at_risk && values.insert(bytes.clone()) || index == 0 && files.insert(file) {
                    self.losses.push(Loss {
                        data: data.clone(),
                        label: is_at_risk.then(|| bytes.clone()),
                        sentences: sentences.clone(),
                    });
                }
            }
        }
        let after_loss = format!("after {node} lost power at {at}");
        // A file vanishes whole if its name was not synced.
        let holder = if self.is_ext4 { "its file or its folder" } else { "its folder" };
        for file in ledger.paths.keys().filter(|file| entry_of(disk, **file).is_none()) {
            // The name still exists if the vanished file had replaced an older one.
            let sentences = if file_at(disk, &ledger.paths[file]).is_some() {
                [
                    format!("{node} had replaced {} with a new file", path(file)),
                    format!("the old file was back {after_loss}: a replacement needs an fsync of its folder"),
                ]
            } else {
                [
                    format!("{node} had created {}", path(file)),
                    format!("that name was gone {after_loss}: a new name needs an fsync of {holder}"),
                ]
            };
            let labels = self
                .values
                .iter()
                .filter(|(_, write)| write.synced.get(&node) == Some(file))
                .map(|(label, _)| label);
            // A program expects to lose a temporary file, so that loss alone is no suspect.
            let is_temporary = Path::new(&*ledger.paths[file]).extension().is_some_and(|it| it == "tmp");
            let labels = labels.map(|label| Some(label.clone())).chain((!is_temporary).then_some(None));
            let data = DataLoss::new(node, at, LossCause::UnsyncedCreation, Some(path(file)));
            self.losses.extend(labels.map(|label| Loss {
                data: data.clone(),
                label,
                sentences: sentences.clone(),
            }));
        }
        // A power loss can restore a deleted rollback journal, which undoes a commit.
        for DiskEntry { path, file, .. } in disk.iter().filter(|entry| !ledger.names.contains(&entry.path)) {
            let file = file.as_ref().map(sim::FileView::id);
            let last_name = file.and_then(|file| ledger.paths.get(&file));
            let sentences = match last_name {
                // A file that still has its last name has only regained a second link.
                Some(last_name) if file_at(disk, last_name) != file => [
                    format!("{node} had renamed {} to {}", shown(path), shown(last_name)),
                    format!("the old name was back {after_loss}: a rename needs an fsync of its folder"),
                ],
                _ => [
                    format!("{node} had removed or renamed {}", shown(path)),
                    format!("that name was back {after_loss}: a removal needs an fsync of its folder"),
                ],
            };
            let data = DataLoss::new(node, at, LossCause::UnsyncedRemoval, Some(shown(path)));
            self.losses.push(Loss { data, label: None, sentences });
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
                let how = if *lost_power { "lost power" } else { "was killed" };
                let sentences = [
                    format!("{node} had written that value to no file when it {how} at {at}"),
                    "so both the write and its fsync were missing".to_owned(),
                ];
                let data = DataLoss::new(node, *at, LossCause::NoWrite, None);
                Some(Loss { data, label: Some(label.clone()), sentences })
            },
        )
    }

    /// Adds the losses that may explain a violation at this time: those of the values that it involves, else those of
    /// any acknowledged value, else the latest others. Then names the rules of the disks.
    pub(crate) fn add_losses(&self, violation: &mut Violation, involved: &[Bytes], at: Time) {
        let named = BTreeSet::from_iter(
            involved.iter().flat_map(|value| value_labels(value)).map(|(_, label)| label),
        );
        // A node may log only the changed bytes of a value. So a value in no file is a suspect only if it is involved.
        let is_named = |loss: &Loss| loss.label.as_deref().is_some_and(|label| named.contains(label));
        let unwritten = Vec::from_iter(self.unwritten().filter(is_named));
        let rank = |loss: &Loss| match loss.label.as_deref() {
            Some(label) if named.contains(label) => 0,
            Some(label) if self.values[label].acknowledged.is_some() => 1,
            Some(_) => 3,
            None => 2,
        };
        let all = || self.losses.iter().chain(&unwritten).filter(|loss| loss.data.at <= at).rev();
        let best = all().map(rank).min().filter(|best| *best < 3);
        for loss in all().filter(|loss| Some(rank(loss)) == best).take(LOSSES_MAX) {
            let write = loss.label.as_ref().map(|label| &self.values[label]);
            let heading = match write {
                Some(ClientWrite { op, acknowledged: Some((at, _)), .. }) => {
                    format!("{op} was acknowledged at {at}, and then lost:")
                }
                Some(ClientWrite { op, .. }) => format!("the value of {op} was lost:"),
                None => "a power loss undid this, which may be the cause:".to_owned(),
            };
            let text = format!("{heading} {}", self.names.reword(&loss.sentences.join("; ")));
            let mut clue = Clue::new(loss.data.at, loss.data.node, text);
            clue.is_direct = is_named(loss);
            observe::of_guests(&self.recorder, clue.at, |guests| guests.clues.push(clue));
            violation.evidence.push(heading);
            violation.evidence.extend(loss.sentences.iter().map(|it| format!("  {}", self.names.reword(it))));
            let mut data = loss.data.clone();
            data.is_acknowledged = write.is_some_and(|write| write.acknowledged.is_some());
            violation.subjects.losses.push(data);
        }
        violation.evidence.push(format!("disk model: {}", self.model));
    }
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
