//! Records the timeline and the log lines of a run. Nothing flows back from the recorder into the run.

mod fault_nodes;
pub(crate) mod fault_words;
mod logs;
pub mod trail;
mod world_events;

use std::fmt::Display;
use std::rc::Rc;

use contract::{Address, ClientId, GroupId, NodeId, Outcome, Time};
use sim::World;
use timeline::{Detail, OperationData, Recorder, Sentence, Text, What};

pub use self::fault_words::fault_sentence;
pub use self::logs::{BadFilter, Filter, Logging};
pub use self::logs::{LogLineSink, replace_log_sink};
#[expect(deprecated, reason = "a released path")]
pub use crate::compat::record;

/// Records a stimulus to a node. The text follows the node's name in a sentence.
pub fn prompt<S: Into<Sentence>>(recorder: &Recorder, at: Time, node: NodeId, text: impl FnOnce() -> S) {
    recorder.with(|timeline| timeline.push(at, Some(node.into()), What::Prompt(timeline.text(text()))));
}

/// Records a fault that is none of the world's.
pub(crate) fn fault(recorder: &Recorder, at: Time, text: &(impl Clone + Into<Sentence>)) {
    recorder.with(|timeline| timeline.push(at, None, What::Fault(timeline.text(text))));
}

/// Records a change of the whole run.
pub(crate) fn announce(recorder: &Recorder, at: Time, text: &'static str) {
    recorder.with(|timeline| timeline.push(at, None, What::Prompt(Rc::new(text))));
}

/// Records that a client has just taken a lock that another one holds.
pub(crate) fn shares_lock(recorder: &Recorder, client: ClientId, other: ClientId) {
    recorder
        .with(|timeline| timeline.note(timeline.end, (client, GroupId(0)), Detail::SharesLock(other.into())));
}

/// Adds to the record of unmodified programs, if the timeline keeps events of this time.
pub fn of_guests(recorder: &Recorder, at: Time, add: impl FnOnce(&mut timeline::GuestRecord)) {
    recorder.with(|timeline| {
        if at <= timeline.keep().until
            && let Some(guests) = &mut timeline.guests
        {
            add(guests);
        }
    });
}

/// Records the end of a client's operation.
pub fn complete<R>(
    recorder: &Recorder,
    at: Time,
    client: ClientId,
    outcome: &Outcome<R>,
    answer: impl FnOnce(&R) -> Text,
) {
    recorder.with(|timeline| match outcome {
        Outcome::Ok(ret) => timeline.complete(at, client, timeline::Outcome::Answered, Some(answer(ret))),
        Outcome::Fail => timeline.complete(at, client, timeline::Outcome::Failed, None),
        Outcome::Unknown => timeline.complete(at, client, timeline::Outcome::Unknown, None),
    });
}

/// Adds to the data of a client's open operation, if the timeline keeps such data.
pub(crate) fn note_data(recorder: &Recorder, client: ClientId, note: impl FnOnce(&mut OperationData)) {
    recorder.with(|timeline| timeline.operation_data(client).map(note));
}

/// The recorder, if its timeline keeps events and not only operations.
pub fn of_events(recorder: &Recorder) -> Option<Recorder> {
    recorder.with(|timeline| timeline.keeps_events())?.then(|| recorder.clone())
}

/// Attaches to the run's world. `running` identifies the running node or client when the world cannot.
pub(crate) fn begin<M: Clone + Display + 'static>(
    recorder: &Recorder,
    world: &World<M>,
    running: fn() -> Option<Address>,
) {
    if let Some(recorder) = of_events(recorder) {
        world.set_tap(world_events::tap(recorder));
    }
    logs::begin(recorder, world, running);
}

/// Ends the recording, with a last line if one is given. Lines that tasks log while they are dropped are ignored.
pub(crate) fn end(recorder: &Recorder, now: Time, last_line: Option<&'static str>) {
    recorder.with(|timeline| match last_line {
        Some(line) => timeline.push(now, None, What::Prompt(Rc::new(line))),
        None => timeline.end = now,
    });
    logs::end();
}
