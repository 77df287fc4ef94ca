//! The workload `kafka`, after Maelstrom's `kafka.clj` and `jepsen.tests.kafka`.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::time::Duration;

use contract::{Outcome, Time};
use rand::Rng;
use serde_json::{Value, json};

use super::{Call, CallContext, CallWorkload};
use crate::spec::arrivals::mean_gap;
use crate::workload::{Arrival, FinalStep, Workload};

/// The mean time between two restarts of a client, in seconds.
const RESTART_EVERY: f64 = 30.0;
/// One in this many operations chooses new keys to poll.
const ASSIGN_EVERY: u32 = 64;
const ASSIGNED_KEYS_MAX: usize = 3;
/// A final poll asks for this many keys. A node may read each message from a service, and would time out on all keys.
const CATCH_UP_KEYS: usize = 16;
/// A client gives up once its final polls have brought nothing for this time in all. It pauses after each such poll.
const CATCH_UP_PATIENCE: Duration = Duration::from_secs(10);
const CATCH_UP_PAUSE: Duration = Duration::from_millis(200);

/// An offset in the log of each key.
type Offsets = BTreeMap<String, i64>;

struct Consumer {
    context: CallContext,
    /// The next offset of each assigned key.
    offsets: Offsets,
    /// The share of operations that are restarts.
    restarts: f64,
    catch_up: Option<CatchUp>,
}

/// The final reads. They poll every log from its start, up to its last acknowledged message.
struct CatchUp {
    /// The ends of the logs that are still to be read, in groups that are polled together.
    groups: VecDeque<Offsets>,
    /// The time spent on polls that brought nothing.
    fruitless: Duration,
    last_step: CatchUpStep,
}

enum CatchUpStep {
    Restart,
    Assignment,
    Poll { began: Time, from: Offsets },
    Pause { poll_began: Time },
}

pub(crate) fn workload(context: CallContext) -> CallWorkload {
    let restarts = (mean_gap(&context.spec, 0) / RESTART_EVERY).min(0.05);
    Box::new(Consumer { context, offsets: Offsets::new(), restarts, catch_up: None })
}

fn restart() -> Call {
    Call::new("crash", Value::Null)
}

fn assign<'a>(keys: impl Iterator<Item = &'a String>) -> Call {
    Call { is_read: true, ..Call::new("assign", Vec::from_iter(keys.cloned())) }
}

fn poll(from: &Offsets) -> Call {
    Call { offsets: Some(from.clone()), ..Call::new("poll", json!([["poll"]])) }
}

/// The highest offset of each log that a poll has returned.
pub fn highest_offsets(logs: &Value) -> Offsets {
    let highest = |log: &Value| log.as_array()?.iter().filter_map(|pair| pair[0].as_i64()).max();
    logs.as_object()
        .into_iter()
        .flatten()
        .filter_map(|(key, log)| Some((key.clone(), highest(log)?)))
        .collect()
}

impl Workload<Call> for Consumer {
    fn generate(&mut self, arrival: Arrival) -> Option<Call> {
        let rng = &mut self.context.rng(arrival);
        let mut keys = self.context.keys.borrow_mut();
        Some(if rng.random_bool(self.restarts) {
            restart()
        } else if rng.random_bool(0.5) {
            let (key, message) = keys.write(rng);
            Call::new("send", json!([["send", key.to_string(), message]]))
        } else if self.offsets.is_empty() || rng.random_ratio(1, ASSIGN_EVERY) {
            let count = rng.random_range(1..=ASSIGNED_KEYS_MAX);
            assign(BTreeSet::from_iter((0..count).map(|_| keys.key(rng).to_string())).iter())
        } else {
            poll(&self.offsets)
        })
    }

    fn learn(&mut self, call: &Call, outcome: &Outcome<Value>) {
        match (call.f, outcome) {
            // A client starts afresh after an unknown outcome, as a process of Jepsen does.
            (_, Outcome::Unknown) => self.offsets.clear(),
            ("send", Outcome::Ok(sent)) => {
                // The answer is [["send", key, [offset, message]]].
                let Some((key, offset)) = sent[0][1].as_str().zip(sent[0][2][0].as_i64()) else { return };
                let mut keys = self.context.keys.borrow_mut();
                let end = keys.log_ends.entry(key.to_owned()).or_insert(offset);
                *end = offset.max(*end);
            }
            // Maelstrom's client asks for the committed offsets, but starts a new key at 0 all the same.
            ("assign", Outcome::Ok(_)) => {
                let keys = call.value.as_array().into_iter().flatten().filter_map(Value::as_str);
                self.offsets =
                    keys.map(|key| (key.to_owned(), self.offsets.get(key).copied().unwrap_or(0))).collect();
            }
            ("poll", Outcome::Ok(polled)) => {
                // The answer is [["poll", logs]].
                for (key, highest) in highest_offsets(&polled[0][1]) {
                    let next = self.offsets.entry(key).or_default();
                    *next = highest.saturating_add(1).max(*next);
                }
            }
            _ => {}
        }
    }

    fn has_final_reads(&self) -> bool {
        true
    }

    fn final_step(&mut self, now: Time) -> Option<FinalStep<Call>> {
        if let Some(catch_up) = &mut self.catch_up {
            return catch_up.step(&mut self.offsets, now);
        }
        let ends = Vec::from_iter(self.context.keys.borrow().log_ends.clone());
        let groups = ends.chunks(CATCH_UP_KEYS).map(|group| group.iter().cloned().collect()).collect();
        self.catch_up = Some(CatchUp { groups, fruitless: Duration::ZERO, last_step: CatchUpStep::Restart });
        Some(FinalStep::Perform(restart()))
    }
}

impl CatchUp {
    fn step(&mut self, offsets: &mut Offsets, now: Time) -> Option<FinalStep<Call>> {
        match &self.last_step {
            CatchUpStep::Assignment => return Some(self.poll(offsets, now)),
            CatchUpStep::Poll { began, from } if *offsets <= *from => {
                self.last_step = CatchUpStep::Pause { poll_began: *began };
                return Some(FinalStep::Pause(CATCH_UP_PAUSE));
            }
            CatchUpStep::Pause { poll_began } => self.fruitless += now.since(*poll_began),
            CatchUpStep::Restart | CatchUpStep::Poll { .. } => {}
        }
        if self.fruitless >= CATCH_UP_PATIENCE {
            return None;
        }
        let is_group_read =
            self.groups.front()?.iter().all(|(key, end)| offsets.get(key).is_some_and(|next| next > end));
        if is_group_read {
            self.groups.pop_front();
            offsets.clear();
        }
        if !offsets.is_empty() {
            return Some(self.poll(offsets, now));
        }
        self.last_step = CatchUpStep::Assignment;
        let keys = self.groups.front()?.keys();
        let starts = keys.clone().map(|key| (key.clone(), 0)).collect();
        Some(FinalStep::Perform(Call { offsets: Some(starts), ..assign(keys) }))
    }

    fn poll(&mut self, offsets: &Offsets, now: Time) -> FinalStep<Call> {
        self.last_step = CatchUpStep::Poll { began: now, from: offsets.clone() };
        FinalStep::Perform(poll(offsets))
    }
}
