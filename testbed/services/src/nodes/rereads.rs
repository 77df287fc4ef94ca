//! Tells when a node first meets the damage of a power loss. Damage that nothing reads causes no failure.

use std::collections::BTreeMap;
use std::ffi::{OsStr, OsString};
use std::ops::Range;
use std::path::{Path, PathBuf};
use std::time::Duration;

use contract::{NodeId, Time};

/// A node that lives on for this long after it has read damaged data has coped with them.
pub(super) const REACTION_MAX: Duration = Duration::from_secs(1);
/// Each read is compared with the unread damage of its node, so only the latest is kept.
const UNREAD_MAX: usize = 256;

/// The place at which a power loss has changed a disk.
pub(super) enum Damage {
    /// Some bytes of the file with this number.
    Bytes(u64, Range<u64>),
    /// A name that has vanished or come back, or has another file now.
    Name { folder: PathBuf, name: OsString },
}

/// A node's look at its disk.
pub(super) enum Access<'a> {
    Bytes(u64, Range<u64>),
    /// A name in any folder. The folder's path would cost an allocation for each part of each path.
    Name(&'a OsStr),
    Folder(&'a Path),
}

/// Each damage has the index of its loss in the ledger.
#[derive(Default)]
pub(crate) struct Rereads {
    unread: BTreeMap<NodeId, Vec<(usize, Damage)>>,
    read: BTreeMap<usize, (NodeId, Time, Damage)>,
}

impl Damage {
    pub(super) fn of_name(path: &Path) -> Self {
        let folder = path.parent().unwrap_or(path).to_owned();
        Self::Name { folder, name: path.file_name().unwrap_or_default().to_owned() }
    }

    fn is_met_by(&self, access: &Access<'_>) -> bool {
        match (self, access) {
            (Self::Bytes(file, lost), Access::Bytes(read_file, read)) => {
                // A file that has lost its end is too short, and its reader stops there.
                file == read_file && read.start < lost.end && lost.start <= read.end
            }
            (Self::Name { name, .. }, Access::Name(sought)) => name == sought,
            (Self::Name { folder, .. }, Access::Folder(listed)) => folder == listed,
            _ => false,
        }
    }
}

impl Rereads {
    pub(super) fn watch(&mut self, node: NodeId, loss: usize, damage: Damage) {
        let unread = self.unread.entry(node).or_default();
        unread.push((loss, damage));
        unread.drain(..unread.len().saturating_sub(UNREAD_MAX));
    }

    pub(super) fn note(&mut self, node: NodeId, access: &Access<'_>, now: impl Fn() -> Time) {
        let Some(unread) = self.unread.get_mut(&node) else { return };
        for (loss, damage) in unread.extract_if(.., |(_, damage)| damage.is_met_by(access)) {
            self.read.insert(loss, (node, now(), damage));
        }
    }

    /// A node that goes down soon after a read had no time to fail. Its next read counts instead.
    pub(super) fn after_down(&mut self, node: NodeId, now: Time) {
        let is_recent = |_: &usize, (of, at, _): &mut (NodeId, Time, Damage)| {
            *of == node && now.since(*at) < REACTION_MAX
        };
        let recent = self.read.extract_if(.., is_recent).map(|(loss, (.., damage))| (loss, damage));
        self.unread.entry(node).or_default().extend(recent);
    }

    pub(super) fn read_at(&self, loss: usize) -> Option<Time> {
        self.read.get(&loss).map(|(_, at, _)| *at)
    }
}
