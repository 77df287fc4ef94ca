//! The events of the crate `tracing` as lines with simulated time, node and term. Spans are not shown.

use std::cell::RefCell;
use std::fmt::{self, Write as _};
use std::rc::Rc;
use std::str::FromStr;

use contract::Address;
use sim::World;
use timeline::{Recorder, What};
use tracing::field::Field;
use tracing::span::{Attributes, Id, Record};
use tracing::subscriber::{Interest, NoSubscriber};
use tracing::{Dispatch, Event, Metadata, Subscriber};
use tracing_subscriber::filter::{ParseError, Targets};

/// Takes the log lines of a run.
pub type LogLineSink = Box<dyn FnMut(&str)>;

thread_local! {
    /// Takes whole lines before the run has a world, and from then on lines without time, node and term.
    static SINK: RefCell<Option<LogLineSink>> = const { RefCell::new(None) };
}

/// A log filter such as `debug` or `raft=debug,lsm=info`. Targets match by prefix.
#[derive(Clone, Debug)]
pub struct Filter(Targets);

/// An invalid [`Filter`].
#[derive(Debug, thiserror::Error)]
#[error("{0}; write it as `debug` or `raft=debug,lsm=info`")]
pub struct BadFilter(ParseError);

impl FromStr for Filter {
    type Err = BadFilter;

    fn from_str(text: &str) -> Result<Self, BadFilter> {
        text.replace(' ', "").parse().map(Self).map_err(BadFilter)
    }
}

/// The logging settings of a run.
pub struct Logging {
    /// Selects the lines.
    pub filter: Filter,
    /// Receives each line, in addition to the trace and the timeline.
    pub echo: LogLineSink,
}

impl Logging {
    /// Logs the run that `work` carries out. This is not part of a [`RunContext`](crate::RunContext), because `tracing`
    /// finds its subscriber through the current thread.
    pub fn during<T>(self, work: impl FnOnce() -> T) -> T {
        struct LogSinkGuard;
        impl Drop for LogSinkGuard {
            fn drop(&mut self) {
                end();
            }
        }
        let _guard = LogSinkGuard;
        SINK.set(Some(self.echo));
        // Keep a second, unused subscriber alive. With a single subscriber, `tracing` lets the first thread to reach a
        // log statement decide whether that statement is enabled on all threads. See `Rebuilder::JustOne` in
        // tracing-core's `callsite.rs`.
        let _second = Dispatch::new(NoSubscriber::new());
        tracing::subscriber::with_default(LogLineSubscriber(self.filter.0), work)
    }
}

/// Replaces the receiver of this thread's log lines.
pub fn replace_log_sink(sink: Option<LogLineSink>) -> Option<LogLineSink> {
    SINK.replace(sink)
}

pub(super) fn begin<M: 'static>(recorder: &Recorder, world: &World<M>, running: fn() -> Option<Address>) {
    let Some(mut echo) = SINK.take() else { return };
    let (recorder, world) = (recorder.clone(), world.clone());
    SINK.set(Some(Box::new(move |text| {
        let (at, who) = (world.now(), running().or(world.acting()));
        let mut text = text.to_owned();
        recorder.with(|timeline| {
            if let Some(Address::Node(node)) = who
                && let Some(holding) = timeline.holding(node)
            {
                text = format!("{} {text}", holding.epoch);
            }
            timeline.push(at, who, What::Log(Rc::new(text.clone())));
        });
        let line = format!("log {} {text}", who.map_or("-".to_owned(), |who| who.to_string()));
        world.remark(&line);
        echo(&format!("{at} {line}"));
    })));
}

pub(super) fn end() {
    drop(SINK.take());
}

struct LogLineSubscriber(Targets);

impl Subscriber for LogLineSubscriber {
    fn register_callsite(&self, _: &'static Metadata<'static>) -> Interest {
        Interest::sometimes()
    }

    fn enabled(&self, metadata: &Metadata<'_>) -> bool {
        !metadata.is_span() && self.0.would_enable(metadata.target(), metadata.level())
    }

    fn event(&self, event: &Event<'_>) {
        let mut text = format!("{} {}:", event.metadata().level(), event.metadata().target());
        event.record(&mut |field: &Field, value: &dyn fmt::Debug| {
            let _ = match field.name() {
                "message" => write!(text, " {value:?}"),
                name => write!(text, " {name}={value:?}"),
            };
        });
        // Control characters would split the trace line or be interpreted by the terminal.
        let text = text.replace(char::is_control, " ");
        SINK.with_borrow_mut(|sink| sink.as_mut().map(|sink| sink(&text)));
    }

    fn new_span(&self, _: &Attributes<'_>) -> Id {
        Id::from_u64(1)
    }

    fn record(&self, _: &Id, _: &Record<'_>) {}

    fn record_follows_from(&self, _: &Id, _: &Id) {}

    fn enter(&self, _: &Id) {}

    fn exit(&self, _: &Id) {}
}
