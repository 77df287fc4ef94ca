//! The server's planted bugs. Each function leaves the server unchanged unless its bug is planted.

use contract::{Bug, Bugs};

use crate::snapshot::{APPLIED, KeyValuePairs};

/// [`Bug::SnapshotIncomplete`]: a snapshot lacks the last pair of family 0, unless that is the applied mark. In the
/// key-value service the pair is a client's session, so the receiver may apply a duplicate command.
pub(crate) fn drop_last_pair(bugs: Bugs, families: &mut [KeyValuePairs]) {
    if bugs.has(Bug::SnapshotIncomplete) {
        families[0].pop_if(|(key, _)| key != APPLIED);
    }
}
