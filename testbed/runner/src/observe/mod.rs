//! Records the [`Timeline`] and the log lines of this thread's run.
//!
//! A run stays on one thread, so the recorder is thread-local, like the subscriber of `tracing`. Nothing flows back
//! from the recorder into the run.

mod logs;
mod sights;

use std::cell::RefCell;
use std::fmt::Display;
use std::rc::Rc;

use contract::{Address, ClientId, NodeId, Outcome, Time};
use sim::World;
use timeline::{Recorder, Text, Timeline, What};

pub use self::logs::{BadFilter, Filter, Logging};

thread_local! {
    static RECORDER: RefCell<Recorder> = RefCell::default();
}

/// Does `work`, which carries out one plan, and records that run in `timeline`.
pub fn record<T>(timeline: Timeline, logging: Option<Logging>, work: impl FnOnce() -> T) -> (T, Timeline) {
    struct Off;
    impl Drop for Off {
        fn drop(&mut self) {
            RECORDER.take();
            logs::end();
        }
    }
    let _off = Off;
    RECORDER.set(Recorder::new(timeline));
    let done = match logging {
        Some(logging) => logging.during(work),
        None => work(),
    };
    (done, RECORDER.with_borrow(Recorder::take))
}

/// Writes to the timeline, if the run is recorded.
#[inline]
pub(crate) fn tell(write: impl FnOnce(&mut Timeline)) {
    RECORDER.with_borrow(|recorder| recorder.with(write));
}

/// Records a stimulus to a node. The text follows the node's name in a sentence.
pub(crate) fn prompt(at: Time, node: NodeId, text: impl FnOnce() -> String) {
    tell(|timeline| timeline.push(at, Some(node.into()), What::Prompt(Rc::new(text()))));
}

/// A client's operation has ended.
pub(crate) fn complete<R>(at: Time, client: ClientId, outcome: &Outcome<R>, answer: impl FnOnce(&R) -> Text) {
    tell(|timeline| match outcome {
        Outcome::Ok(ret) => timeline.complete(at, client, timeline::Outcome::Answered, Some(answer(ret))),
        Outcome::Fail => timeline.complete(at, client, timeline::Outcome::Failed, None),
        Outcome::Unknown => timeline.complete(at, client, timeline::Outcome::Unknown, None),
    });
}

/// Whether the run is recorded.
pub(crate) fn is_on() -> bool {
    RECORDER.with_borrow(|recorder| recorder.with(|_| ()).is_some())
}

/// The recorder, if it wants events.
pub(crate) fn of_events() -> Option<Recorder> {
    RECORDER
        .with_borrow(|recorder| recorder.with(|timeline| timeline.keeps_events())?.then(|| recorder.clone()))
}

/// Attaches to the run's world. `running` identifies the running node or client when the world cannot.
pub(crate) fn begin<M: Clone + Display + 'static>(world: &World<M>, running: fn() -> Option<Address>) {
    if let Some(recorder) = of_events() {
        world.set_tap(sights::tap(recorder));
    }
    logs::begin(world, running);
}

/// Ends the recording. `how` gives the reason, unless the last event shows it. Lines that tasks log while they are
/// dropped are ignored.
pub(crate) fn end<M>(world: &World<M>, how: Option<&'static str>) {
    tell(|timeline| match how {
        Some(how) => timeline.push(world.now(), None, What::Prompt(Rc::new(how))),
        None => timeline.end = world.now(),
    });
    logs::end();
}
