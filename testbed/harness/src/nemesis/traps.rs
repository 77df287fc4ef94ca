//! Faults that wait for a system call of a node.
//!
//! A crash at a random time nearly always falls into a pause or into the sync of a commit. Most bugs of recovery lie between
//! two rare calls, a few microseconds apart (Pillai and others, "All File Systems Are Not Created Equal", OSDI 2014).
//!
//! A *step* is a call together with its thread's previous call, each with the shape of its path. A trap for a rare call
//! springs at the nth occurrence of a step with a chance of about 1/n. So each step draws about as many faults as any other.

use std::collections::BTreeMap;

use contract::NodeId;
use sim::fault::FileCall;
use sim::rng::philox;
use timeline::{Sentence, sentence};

use crate::spec::plan::{AwaitedCall, Kind};

/// Added to each count. Without it, the first of several new steps would always spring the trap.
const HEAD_START: u64 = 5;

/// Whether the trap with this key springs at an occurrence of a step. `serial` numbers the occurrences of all steps.
pub(super) fn is_drawn(key: u64, serial: u64, occurrence: u64) -> bool {
    u64::from(philox(key, serial, 0)[0]).is_multiple_of(occurrence + HEAD_START)
}

/// A fault that waits.
pub(crate) struct Trap {
    pub(super) fault: u32,
    pub(super) kind: Kind,
    pub(super) call: AwaitedCall,
    /// Empty for a fault that names no single nodes. Any node can then spring it.
    pub(super) nodes: Vec<NodeId>,
    /// The key of its draws.
    pub(super) key: u64,
}

impl Trap {
    /// Takes a call that the fault can affect. See [`is_drawn`].
    fn springs(&mut self, serial: u64, occurrence: u64) -> bool {
        match &mut self.call {
            AwaitedCall::Rare => is_drawn(self.key, serial, occurrence),
            AwaitedCall::Next(_) | AwaitedCall::After(0) => true,
            AwaitedCall::After(left) => {
                *left -= 1;
                false
            }
        }
    }
}

/// A call, and its path with `#` for each number.
type Shape = (FileCall, String);

/// The traps of a run, and the counts of its steps.
#[derive(Default)]
pub struct CallTraps {
    waiting: Vec<Trap>,
    /// The call that has sprung each trap.
    sprung: BTreeMap<u32, Sentence>,
    latest: BTreeMap<(NodeId, i32), Shape>,
    counts: BTreeMap<(NodeId, Option<Shape>, Shape), u64>,
    calls: u64,
}

impl CallTraps {
    pub(super) fn set(&mut self, trap: Trap) {
        self.waiting.push(trap);
    }

    pub(super) fn take_sprung(&mut self, fault: u32) -> Option<Sentence> {
        self.sprung.remove(&fault)
    }

    /// Counts a call that has had no effect yet. Returns the fault that must strike now. One call springs at most one trap.
    pub fn on_call(&mut self, node: NodeId, thread: i32, call: FileCall, path: &str) -> Option<u32> {
        let shape = (call, without_numbers(path));
        let previous = self.latest.insert((node, thread), shape.clone());
        let count = self.counts.entry((node, previous, shape)).or_default();
        *count += 1;
        self.calls += 1;
        let position = self.waiting.iter_mut().position(|trap| {
            let is_its_node = trap.nodes.is_empty() || trap.nodes.contains(&node);
            is_its_node && trap.call.admits(trap.kind, call) && trap.springs(self.calls, *count)
        })?;
        let fault = self.waiting.remove(position).fault;
        self.sprung.insert(fault, sentence!("before {node}'s {call} of {path}", node));
        Some(fault)
    }
}

/// Replaces each run of hexadecimal digits that has a decimal one.
fn without_numbers(path: &str) -> String {
    let runs = path.as_bytes().chunk_by(|one, next| one.is_ascii_hexdigit() == next.is_ascii_hexdigit());
    let runs = runs.flat_map(|run| if run.iter().any(u8::is_ascii_digit) { b"#" } else { run });
    runs.copied().map(char::from).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn trap(fault: u32, kind: Kind, call: AwaitedCall) -> Trap {
        Trap { fault, kind, call, nodes: vec![NodeId(1)], key: fault.into() }
    }

    #[test]
    fn trap_springs_once_at_the_next_such_call_of_its_node() {
        let mut traps = CallTraps::default();
        traps.set(trap(7, Kind::Crash, AwaitedCall::Next(FileCall::Rename)));
        let calls =
            [(2, FileCall::Rename), (1, FileCall::Write), (1, FileCall::Rename), (1, FileCall::Rename)];
        let sprung = calls.map(|(node, call)| traps.on_call(NodeId(node), 1, call, "/data/CURRENT"));
        assert_eq!(sprung, [None, None, Some(7), None]);
        assert_eq!(
            traps.take_sprung(7).map(|it| it.to_string()).as_deref(),
            Some("before n1's rename of /data/CURRENT")
        );
    }

    #[test]
    fn rare_steps_draw_as_many_faults_as_a_frequent_one() {
        let mut strikes = BTreeMap::new();
        for fault in 0..200 {
            let mut traps = CallTraps::default();
            let struck = (0..).find_map(|number: u32| {
                if number == 1000 + fault {
                    traps.set(trap(fault, Kind::SyncError, AwaitedCall::Rare));
                }
                let (call, path) = match number % 50 {
                    0 => (FileCall::SyncFolder, "/data".to_owned()),
                    1 => (FileCall::Remove, "/data/old".to_owned()),
                    _ => (FileCall::Sync, format!("/data/{number:06x}0.log")),
                };
                traps.on_call(NodeId(1), 1, call, &path).map(|_| call)
            });
            *strikes.entry(struck).or_insert(0) += 1;
        }
        // The three steps are the folder's sync, and the log's sync after a removal or after another sync.
        assert!((40..90).contains(&strikes[&Some(FileCall::SyncFolder)]), "{strikes:?}");
        assert!(!strikes.contains_key(&Some(FileCall::Remove)), "a failing sync cannot affect a removal");
    }
}
