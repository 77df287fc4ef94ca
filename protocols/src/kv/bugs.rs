//! The key-value service's planted bugs. Each function leaves the service unchanged unless its bug is planted. An
//! argument named `correct` is the value that the correct service uses.

use contract::kv::Op;
use contract::{Batch, Bug, Bugs, Bytes, EngineError, ReadStore, Time};

use super::{decode, encode};

/// [`Bug::CommandAppliedTwice`]: the session's answer is ignored, so a duplicate command takes effect again.
#[inline]
pub(super) fn stored_answer<A>(bugs: Bugs, correct: Option<A>) -> Option<A> {
    if bugs.has(Bug::CommandAppliedTwice) { None } else { correct }
}

/// [`Bug::SessionKeepsCommand`]: the session also stores the whole command, so its size depends on the command's.
#[inline]
pub(super) fn keep_command(bugs: Bugs, session: &mut Vec<u8>, command: &[u8]) {
    if bugs.has(Bug::SessionKeepsCommand) {
        session.extend_from_slice(command);
    }
}

/// Whether a compare-and-set succeeds.
///
/// - [`Bug::ExpectedNotCompared`]: it always succeeds, without reading the key.
/// - [`Bug::AbsentNeverExpected`]: it fails whenever it expects a missing key.
#[inline]
pub(super) async fn swaps(
    bugs: Bugs,
    correct: impl AsyncFnOnce() -> Result<bool, EngineError>,
    expected: Option<&Bytes>,
) -> Result<bool, EngineError> {
    let is_refused = bugs.has(Bug::AbsentNeverExpected) && expected.is_none();
    Ok(bugs.has(Bug::ExpectedNotCompared) || (correct().await? && !is_refused))
}

/// [`Bug::LastWriteWinsByClock`]: a put is dropped if it is older than the last put to its key, by the leaders' clocks.
/// The last put's time is stored under `t` followed by the user's key.
#[inline]
pub(super) async fn drops_write(
    bugs: Bugs,
    op: &Op,
    proposed_at: Time,
    store: &impl ReadStore,
    batch: &mut Batch,
) -> Result<bool, EngineError> {
    if !bugs.has(Bug::LastWriteWinsByClock) {
        return Ok(false);
    }
    let Op::Put { key, .. } = op else { return Ok(false) };
    let stamp = [b"t", &**key].concat();
    let last = store.get(&stamp).await?.map_or(Time::ZERO, |bytes| decode(&bytes, "a time"));
    batch.put(stamp, encode(&last.max(proposed_at), "a time"));
    Ok(proposed_at < last)
}
