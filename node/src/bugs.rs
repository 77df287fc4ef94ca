//! The server's planted bugs. Each function leaves the server unchanged unless its bug is planted.

use std::collections::BTreeSet;

use contract::{Bug, Bugs, Mark, View};

use crate::inventory::POINTER;
use crate::shared::JOURNAL_DIR;
use crate::snapshot::{APPLIED, KeyValuePairs};

/// [`Bug::SnapshotIncomplete`]: a snapshot lacks the last pair of family 0, unless that is the applied mark. In the
/// key-value service the pair is a client's session, so the receiver may apply a duplicate command.
pub(crate) fn drop_last_pair(bugs: Bugs, families: &mut [KeyValuePairs]) {
    if bugs.has(Bug::SnapshotIncomplete) {
        families[0].pop_if(|(key, _)| key != APPLIED);
    }
}

/// [`Bug::LostJournalIgnored`] and [`Bug::LostPointerIgnored`]: the check of a folder passes although those files are
/// gone. Returns whether that happened, and then unlists them.
pub(crate) fn ignores_loss(bugs: Bugs, paths: &BTreeSet<String>, listed: &mut BTreeSet<String>) -> bool {
    let is_ignored = |path: &str| {
        bugs.has(Bug::LostJournalIgnored) && path.starts_with(JOURNAL_DIR)
            || bugs.has(Bug::LostPointerIgnored) && path == POINTER
    };
    let before = listed.len();
    listed.retain(|path| paths.contains(path) || !is_ignored(path));
    listed.len() < before
}

/// [`Bug::LogTrimmedDuringSnapshot`]: the log is not held for a transfer. Under load it is trimmed past each snapshot
/// before the follower has that snapshot.
pub(crate) fn trims_during_snapshot(bugs: Bugs) -> bool {
    bugs.has(Bug::LogTrimmedDuringSnapshot)
}

/// [`Bug::StaleOrdersBelieved`]: a delayed roster replaces a newer one.
pub(crate) fn believes_stale_orders(bugs: Bugs) -> bool {
    bugs.has(Bug::StaleOrdersBelieved)
}

/// [`Bug::RemovedReplicaKept`]: a removed replica stops, but its files stay.
pub(crate) fn keeps_removed_replica(bugs: Bugs) -> bool {
    bugs.has(Bug::RemovedReplicaKept)
}

/// [`Bug::SnapshotAheadOfState`]: a snapshot is named after the commit index, which the service may not have reached.
pub(crate) fn snapshot_mark(bugs: Bugs, correct: Mark, view: Option<View>) -> Mark {
    let view = view.filter(|view| view.commit > correct.index && bugs.has(Bug::SnapshotAheadOfState));
    view.map_or(correct, |view| Mark { epoch: view.epoch, index: view.commit })
}

/// [`Bug::SegmentsNeverPurged`]: the journal keeps all its segments.
pub(crate) fn never_purges(bugs: Bugs) -> bool {
    bugs.has(Bug::SegmentsNeverPurged)
}
