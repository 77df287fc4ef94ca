//! The progress of an exploration on stderr: a live line on a terminal, otherwise periodic lines.

use std::cell::Cell;
use std::time::Duration;

use indicatif::{ProgressBar, ProgressDrawTarget, ProgressStyle};
use testbed::explore::Progress;

use crate::memory::MemoryUsage;
use crate::term::{OutputStream, Terminal};
use crate::text::{bytes, count, short, span};

/// The interval between progress lines when stderr is not a terminal.
const LINE_EVERY: Duration = Duration::from_secs(30);

/// The progress line.
pub(super) struct ProgressLine {
    bar: ProgressBar,
    term: Terminal,
    time: Option<Duration>,
    last: Cell<Duration>,
}

impl ProgressLine {
    /// Starts the line. `time` is the exploration's time limit.
    pub(super) fn start(time: Option<Duration>, term: &Terminal) -> Self {
        let target = if term.watched { ProgressDrawTarget::stderr() } else { ProgressDrawTarget::hidden() };
        let bar = ProgressBar::with_draw_target(None, target);
        let style = ProgressStyle::with_template("{elapsed_precise} {spinner} {msg}");
        bar.set_style(style.expect("the progress bar template should parse"));
        Self { bar, term: *term, time, last: Cell::new(Duration::ZERO) }
    }

    /// Updates the progress line.
    pub(super) fn tick(&self, progress: Progress, elapsed: Duration, memory: Option<MemoryUsage>) {
        let rate = progress.unique as f64 / elapsed.as_secs_f64().max(1e-3);
        let mut text =
            format!("{} states, {} deep, {} states/s", count(progress.unique), progress.depth, short(rate));
        if let Some(memory) = memory {
            text += &format!(", {}", bytes(memory.now));
        }
        if let Some(time) = self.time {
            text += &format!(", {} left", span(time.saturating_sub(elapsed)));
        }
        if self.term.watched {
            self.bar.set_message(text);
            self.bar.tick();
        } else if elapsed >= self.last.get() + LINE_EVERY {
            self.last.set(elapsed);
            self.term.write(OutputStream::Stderr, &format!("{} {text}\n", span(elapsed)));
        }
    }

    /// Clears the line.
    pub(super) fn finish(&self) {
        self.bar.finish_and_clear();
    }
}
