//! Converts the world's observations to timeline events.

use std::borrow::Cow;
use std::collections::BTreeMap;
use std::rc::Rc;

use contract::{Address, GroupId, NodeId, Time};
use sim::{Access, Fate, Fault, Injected, MetadataChange, Sight, Tap};
use timeline::{Detail, FileChange, Recorder, Timeline, What};

use crate::observe::fault_nodes::struck_nodes;
use crate::observe::fault_words::fault_sentence;

/// The page size of the simulated file system, and the default page size of a B-tree.
const PAGE: u64 = 4096;
/// The kinds of [`Sight::DiskTrouble`] that return no error to the node.
const SILENT: [&str; 4] = ["forgets a write of", "misdirects a write of", "lies about a flush of", "loses"];

struct TimelineEventConverter {
    /// By node.
    disks: Vec<DiskState>,
    /// The active faults, with the indices of their bands.
    in_force: Vec<(Injected, usize)>,
}

#[derive(Default)]
struct DiskState {
    queue: u32,
    /// The last path used for each file.
    paths: BTreeMap<u64, Rc<String>>,
}

pub(super) fn tap(recorder: Recorder) -> Tap {
    let nodes = recorder.with(|timeline| timeline.nodes).unwrap_or_default();
    let mut converter = TimelineEventConverter {
        disks: (0..nodes).map(|_| DiskState::default()).collect(),
        in_force: Vec::new(),
    };
    Box::new(move |at, sight| {
        recorder.with(|timeline| converter.convert(timeline, at, sight));
    })
}

impl TimelineEventConverter {
    fn disk(&mut self, of: Address) -> &mut DiskState {
        let Address::Node(node) = of else { unreachable!("disk event for a client, which has no disk") };
        &mut self.disks[node.slot()]
    }

    fn convert(&mut self, timeline: &mut Timeline, at: Time, sight: Sight<'_>) {
        let (who, what) = match sight {
            Sight::Sent { id, from, to, message } => (from, What::Send { id, to, text: message }),
            Sight::Delivered { id, to } => (to, What::Receive(id)),
            Sight::Lost { id, why } => return timeline.push(at, None, What::Lose(id, why)),
            // Services open a connection for each request, and most end with a reset.
            Sight::Disconnected { .. } if timeline.guests.is_some() => return,
            Sight::Disconnected { at, peer } => {
                (at, What::Prompt(Rc::new(format!("loses its connection to {peer}"))))
            }
            Sight::Timer(who @ Address::Node(_)) => (who, What::Timer),
            Sight::Disk { node, access, file, path, offset, bytes, waits } => {
                let disk = self.disk(node);
                disk.queue += u32::from(waits);
                let path = disk.path(file, &shown_path(timeline, path));
                let queue = disk.queue;
                let bytes = u32::try_from(bytes).unwrap_or(u32::MAX);
                if let (Some(guests), Address::Node(node)) = (&mut timeline.guests, node)
                    && access != Access::Read
                {
                    guests.paths.insert((node, file), Rc::clone(&path));
                }
                let what = match access {
                    Access::Flush | Access::FlushMetadata => What::Flush { path, queue },
                    Access::Read | Access::Write => {
                        What::Disk { writes: access == Access::Write, path, offset, bytes, queue }
                    }
                };
                (node, what)
            }
            Sight::DiskDone(node) => {
                let disk = self.disk(node);
                disk.queue -= 1;
                (node, What::DiskDone(disk.queue))
            }
            Sight::DiskTrouble { node, what, path } => {
                let path = &shown_path(timeline, path);
                timeline.push(
                    at,
                    Some(node),
                    What::Prompt(Rc::new(format!("has a disk that {what} /{path}"))),
                );
                let change = if SILENT.contains(&what) { FileChange::SilentLoss } else { FileChange::Error };
                return note_file(timeline, at, node, change, path);
            }
            Sight::Metadata { node, change, path, len } => {
                let path = &shown_path(timeline, path);
                let change = match change {
                    MetadataChange::Create | MetadataChange::Link => FileChange::Created,
                    MetadataChange::Remove => FileChange::Removed,
                    MetadataChange::Rename => FileChange::Renamed,
                    MetadataChange::SetLen => FileChange::Resized(len),
                    _ => return,
                };
                return note_file(timeline, at, node, change, path);
            }
            Sight::Crashed { node, sectors, undone } => {
                let disk = self.disk(node.into());
                disk.queue = 0;
                timeline.down(at, node, disk.power_loss(sectors, undone));
                for file in sectors.chunk_by(|one, next| one.0 == next.0) {
                    if let Some(path) = disk.paths.get(&file[0].0)
                        && file.iter().any(|(.., fate)| *fate != Fate::Kept)
                    {
                        note_file(timeline, at, node.into(), FileChange::Damaged, path);
                    }
                }
                if undone > 0 {
                    note_file(timeline, at, node.into(), FileChange::NamesLost, "");
                }
                (node.into(), What::DiskDone(0))
            }
            Sight::Killed(node) => {
                return timeline.down(at, node, "is killed; its disk loses nothing".to_owned());
            }
            Sight::Restarted(node) => return timeline.up(at, node),
            Sight::Injected(Fault::Crash(_) | Fault::Kill(_), _) => return,
            Sight::Injected(fault, Injected::Nothing | Injected::Crash(_)) => {
                return timeline.push(at, None, What::Fault(timeline.text(fault_sentence(fault))));
            }
            Sight::Injected(fault, injected) => {
                let text = fault_sentence(fault).for_people(&timeline.names);
                let band = timeline.strike(at, struck(timeline, fault), text);
                return self.in_force.push((injected, band));
            }
            Sight::Recovered(injected) => {
                let ended = self.in_force.extract_if(.., |(fault, _)| *fault == injected);
                return ended.for_each(|(_, band)| timeline.heal(at, band));
            }
            _ => return,
        };
        timeline.push(at, Some(who), what);
    }
}

/// A path of a disk as its node sees it, without the first slash.
fn shown_path<'a>(timeline: &Timeline, stored: &'a str) -> Cow<'a, str> {
    match timeline.guests.as_ref().and_then(|guests| guests.path_on_node) {
        Some(path_on_node) => path_on_node(stored).to_string_lossy().trim_matches('/').to_owned().into(),
        None => stored.into(),
    }
}

fn note_file(timeline: &mut Timeline, at: Time, node: Address, change: FileChange, path: &str) {
    timeline.note(at, (node, GroupId(0)), Detail::File(change, Rc::new(path.to_owned())));
}

/// The nodes of the timeline that a fault strikes.
fn struck(timeline: &Timeline, fault: &Fault) -> Vec<NodeId> {
    struck_nodes(fault).into_iter().filter(|node| (1..=timeline.nodes).contains(&node.0)).collect()
}

/// The offset of a file's first page that is neither all new nor all old.
fn torn_page(sectors: &[(u64, u64, Fate)]) -> Option<u64> {
    let is_whole = |page: &[(u64, u64, Fate)]| {
        [Fate::Kept, Fate::Dropped].iter().any(|all| page.iter().all(|(.., fate)| fate == all))
    };
    sectors
        .chunk_by(|one, next| one.1 / PAGE == next.1 / PAGE)
        .find(|page| !is_whole(page))
        .map(|page| page[0].1 / PAGE * PAGE)
}

impl DiskState {
    fn path(&mut self, file: u64, path: &str) -> Rc<String> {
        let known = self.paths.entry(file).or_default();
        if **known != *path {
            *known = Rc::new(path.to_owned());
        }
        Rc::clone(known)
    }

    /// Describes the damage of a power loss. The text follows the node's name.
    fn power_loss(&self, sectors: &[(u64, u64, Fate)], undone: u64) -> String {
        let mut took = Vec::new();
        for file in sectors.chunk_by(|one, next| one.0 == next.0) {
            let mut lost = file.iter().filter(|(.., fate)| *fate != Fate::Kept);
            let Some((id, ..)) = lost.next() else { continue };
            let (path, lost) = (self.paths.get(id).cloned().unwrap_or_default(), 1 + lost.count());
            let torn = torn_page(file)
                .map_or(String::new(), |page| format!(", which tears its page at byte {page}"));
            took.push(format!("{lost} of {} unflushed sectors of /{path}{torn}", file.len()));
        }
        took.extend((undone > 0).then(|| format!("{undone} of its unflushed directory changes")));
        match took.is_empty() {
            true => "loses power; no sector is damaged".to_owned(),
            false => format!("loses power, and with it {}", took.join("; ")),
        }
    }
}
