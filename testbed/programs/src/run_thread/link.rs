//! Lets the thread of a run use callbacks that stay with its caller.
//!
//! A switch of threads takes as long as hundreds of events. So the lines of a trace pass in batches, and the limits are
//! polled only every few milliseconds. Neither affects the run's events.

use std::cell::{Cell, RefCell};
use std::ops::Range;
use std::rc::Rc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::mpsc::{Receiver, RecvTimeoutError, Sender, channel};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use contract::Time;

use harness::TraceSink;
use harness::observe::LogLineSink;
use harness::report::limit::{Ask, Exceeded};

const POLL_EVERY: Duration = Duration::from_millis(5);
/// The run waits for its caller once so much of the trace is pending.
const BATCH_BYTES: usize = 64 << 10;

thread_local! {
    /// The way to the run whose poll this thread answers.
    static POLLER: RefCell<Option<Sender<Reply>>> = const { RefCell::new(None) };
}

/// The run waits for the answer to each request.
enum Request {
    Poll { reached: Time },
    Log(Arc<str>),
    Flush,
}

enum Reply {
    Done(Option<Exceeded>),
    /// The caller needs a figure of the run's thread first.
    Measure(fn() -> u64, Sender<u64>),
}

/// The lines of the trace that the caller has not seen. The buffers are reused, because memory that the caller freed
/// would count against the run for ever.
#[derive(Default)]
struct Batch {
    text: String,
    lines: Vec<Range<usize>>,
}

struct Shared {
    batch: Mutex<Batch>,
    is_poll_due: AtomicBool,
}

impl Shared {
    fn batch(&self) -> MutexGuard<'_, Batch> {
        self.batch.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

pub(super) struct RunEnd {
    shared: Arc<Shared>,
    requests: Sender<Request>,
    replies: Receiver<Reply>,
}

pub(super) struct CallerEnd {
    shared: Arc<Shared>,
    requests: Receiver<Request>,
    replies: Sender<Reply>,
}

pub(super) struct Callbacks<'a, 'b> {
    pub(super) trace: Option<TraceSink>,
    pub(super) log: Option<LogLineSink>,
    pub(super) reached: Rc<Cell<Time>>,
    pub(super) exceeded: &'a mut Ask<'b>,
}

pub(super) fn open() -> (RunEnd, CallerEnd) {
    let shared = Arc::new(Shared { batch: Mutex::default(), is_poll_due: AtomicBool::new(true) });
    let (to_caller, from_run) = channel();
    let (to_run, from_caller) = channel();
    let run = RunEnd { shared: Arc::clone(&shared), requests: to_caller, replies: from_caller };
    (run, CallerEnd { shared, requests: from_run, replies: to_run })
}

impl RunEnd {
    /// A caller that has panicked gives no answer. The run then goes on without it.
    fn ask(&self, request: Request) -> Option<Exceeded> {
        self.requests.send(request).ok()?;
        loop {
            match self.replies.recv().ok()? {
                Reply::Done(limit) => return limit,
                Reply::Measure(measure, result) => result.send(measure()).ok()?,
            }
        }
    }

    pub(super) fn poll(&self, reached: Time) -> Option<Exceeded> {
        let is_due = self.shared.is_poll_due.swap(false, Ordering::Relaxed);
        if is_due { self.ask(Request::Poll { reached }) } else { None }
    }

    /// The sinks hold this end weakly. A program may leak them with its world, and the caller waits until the end is gone.
    fn sink(self: &Rc<Self>, take: fn(&Self, &str)) -> Box<dyn FnMut(&str)> {
        let end = Rc::downgrade(self);
        Box::new(move |line| {
            if let Some(end) = end.upgrade() {
                take(&end, line);
            }
        })
    }

    pub(super) fn trace_sink(self: &Rc<Self>) -> TraceSink {
        self.sink(|end, line| {
            let mut batch = end.shared.batch();
            let start = batch.text.len();
            batch.text.push_str(line);
            batch.lines.push(start..start + line.len());
            drop(batch);
            if start > BATCH_BYTES {
                end.ask(Request::Flush);
            }
        })
    }

    pub(super) fn log_sink(self: &Rc<Self>) -> LogLineSink {
        self.sink(|end, line| {
            // This thread keeps the line, so that it is the one to free it.
            let line = Arc::from(line);
            end.ask(Request::Log(Arc::clone(&line)));
        })
    }
}

impl CallerEnd {
    /// Answers the run until it has ended.
    pub(super) fn serve(self, mut callbacks: Callbacks<'_, '_>) {
        loop {
            let request = self.requests.recv_timeout(POLL_EVERY);
            if let Some(trace) = &mut callbacks.trace {
                self.flush(trace);
            }
            // Other requests can keep the timeout from expiring, so they make a poll due as well.
            self.shared.is_poll_due.store(!matches!(request, Ok(Request::Poll { .. })), Ordering::Relaxed);
            let limit = match request {
                Ok(Request::Poll { reached }) => {
                    callbacks.reached.set(reached);
                    POLLER.set(Some(self.replies.clone()));
                    let limit = (callbacks.exceeded)();
                    POLLER.set(None);
                    limit
                }
                Ok(Request::Log(line)) => {
                    if let Some(log) = &mut callbacks.log {
                        log(&line);
                    }
                    None
                }
                Ok(Request::Flush) => None,
                Err(RecvTimeoutError::Timeout) => continue,
                Err(RecvTimeoutError::Disconnected) => return callbacks.reached.set(Time::FAR),
            };
            self.replies.send(Reply::Done(limit)).expect("the run waits for the answer to its request");
        }
    }

    fn flush(&self, trace: &mut TraceSink) {
        let Batch { text, lines } = &mut *self.shared.batch();
        for line in lines.drain(..) {
            trace(&text[line]);
        }
        text.clear();
    }
}

impl Drop for CallerEnd {
    /// A callback that panics must not leave the run waiting.
    fn drop(&mut self) {
        POLLER.set(None);
    }
}

/// Calls `measure` on the thread of the run that polls its limits, or else on this one. A limit on the memory of a
/// thread needs that, because a run of programs [may have its own](super::run_on_own_thread).
pub fn on_run_thread(measure: fn() -> u64) -> u64 {
    let Some(run) = POLLER.with_borrow(Clone::clone) else { return measure() };
    let (sender, result) = channel();
    run.send(Reply::Measure(measure, sender)).expect("the run waits for the answer to its poll");
    result.recv().expect("a measurement does not panic")
}
