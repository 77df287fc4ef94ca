//! `SCAN`: keys in ascending order, a page at a time.
//!
//! Clients read a cursor as a number, but a position among ordered keys is a key. So a node remembers its latest cursors.

use std::cell::RefCell;
use std::collections::VecDeque;

use contract::Bytes;
use protocols::multi::{Step, Stepped};

use super::resp::{Reply, number};
use super::{CommandResult, KEY_BYTES_MAX, glob, run, syntax};
use crate::clients::ClientFrontend;

const CURSORS_MAX: usize = 4096;
/// The default and the largest `COUNT`. The default is that of Redis. A page of the longest keys must fit a reply.
const COUNT: (u64, u64) = (10, 1000);
/// Limits the time of a match, which is proportional to the pattern's length times the key's.
const PATTERN_BYTES_MAX: usize = 256;

/// The number of the oldest cursor, and the next key of each.
pub(crate) struct ScanCursors(RefCell<(u64, VecDeque<Bytes>)>);

impl ScanCursors {
    /// The first number is random, so that a cursor from another node or an earlier start is refused.
    /// It stays below 2^53, which JavaScript clients can represent.
    pub(crate) fn new() -> Self {
        Self(RefCell::new((fastrand::u64(1..1 << 52), VecDeque::new())))
    }

    fn add(&self, next: Bytes) -> u64 {
        let (oldest, keys) = &mut *self.0.borrow_mut();
        if keys.len() == CURSORS_MAX {
            keys.pop_front();
            *oldest += 1;
        }
        keys.push_back(next);
        *oldest + keys.len() as u64 - 1
    }

    fn get(&self, cursor: u64) -> Option<Bytes> {
        let (oldest, keys) = &*self.0.borrow();
        keys.get(usize::try_from(cursor.checked_sub(*oldest)?).ok()?).cloned()
    }
}

pub(super) async fn scan(frontend: &ClientFrontend, cursor: &[u8], options: &[&[u8]]) -> CommandResult {
    let (mut pattern, mut count, mut is_wanted) = (&b"*"[..], COUNT.0, true);
    for option in options.chunks(2) {
        match (&option[0].to_ascii_uppercase()[..], option.get(1)) {
            (b"MATCH", Some(given)) => pattern = given,
            (b"COUNT", Some(given)) => count = number(given).filter(|it| *it > 0).ok_or_else(syntax)?,
            (b"TYPE", Some(kind)) => is_wanted = kind.eq_ignore_ascii_case(b"string"),
            _ => return Err(syntax()),
        }
    }
    if pattern.len() > PATTERN_BYTES_MAX {
        return Err(Reply::error(format!("ERR a pattern may have {PATTERN_BYTES_MAX} bytes at most")));
    }
    let (prefix, count) = (Bytes::from(glob::prefix(pattern)), count.min(COUNT.1));
    let from = match number(cursor) {
        Some(0) => Some(Bytes::empty()),
        cursor => cursor.and_then(|cursor| frontend.cursors.get(cursor)),
    };
    let from =
        from.ok_or_else(|| Reply::error("ERR invalid cursor; start again at 0, and stay on one node"))?;
    let page = Step::Keys { from: from.max(prefix.clone()), limit: count as u32 + 1 };
    let Some(Stepped::Keys(mut keys)) = run(frontend, vec![page]).await?.pop() else {
        unreachable!("Step::Keys must be answered with Stepped::Keys");
    };
    // The directory of servers has a longer key than any client's.
    keys.retain(|key| is_wanted && key.len() <= KEY_BYTES_MAX && key.starts_with(&prefix));
    let next = if keys.len() as u64 > count { keys.pop() } else { None };
    let cursor = next.map_or(0, |next| frontend.cursors.add(next));
    let mut matching = Vec::new();
    for key in keys {
        tokio::task::coop::consume_budget().await;
        matching.extend(glob::matches(pattern, &key).then_some(Reply::Bulk(key)));
    }
    Ok(Reply::Array(vec![Reply::Bulk(cursor.to_string().as_str().into()), Reply::Array(matching)]))
}
