//! Reports an uncaught panic as a bug in Seedbed.

use std::panic::{AssertUnwindSafe, catch_unwind, set_hook};
use std::sync::{Mutex, PoisonError};

use crate::term::{OutputStream, Style, Terminal};

/// The location of the last panic. A panic that is caught as a finding also sets this, and prints nothing.
static LAST_LOCATION: Mutex<Option<String>> = Mutex::new(None);

/// A panic that reached the top.
pub(crate) struct UncaughtPanic {
    message: String,
    location: String,
}

/// Calls `work`, and returns a panic as an error.
pub(crate) fn catch<T>(work: impl FnOnce() -> T) -> Result<T, UncaughtPanic> {
    set_hook(Box::new(|info| {
        let location = info.location().map(ToString::to_string);
        *LAST_LOCATION.lock().unwrap_or_else(PoisonError::into_inner) = location;
    }));
    catch_unwind(AssertUnwindSafe(work)).map_err(|panic| {
        let text = panic.downcast_ref::<String>().cloned();
        let text = text.or_else(|| panic.downcast_ref::<&str>().map(|text| (*text).to_owned()));
        let location = LAST_LOCATION.lock().unwrap_or_else(PoisonError::into_inner).take();
        UncaughtPanic {
            message: text.unwrap_or_else(|| "no message".to_owned()),
            location: location.unwrap_or_else(|| "an unknown place".to_owned()),
        }
    })
}

impl UncaughtPanic {
    /// Prints the bug report on stderr.
    pub(crate) fn show(&self, term: &Terminal) {
        let arguments: Vec<_> = std::env::args().collect();
        let text = format!(
            "{}: {}\n  at {} in Seedbed {}\n  command: {}\nThis is not your fault. Please report it with the lines \
             above and the scenario file.\n",
            term.paint(OutputStream::Stderr, Style::Red, "bug in Seedbed"),
            self.message,
            self.location,
            env!("CARGO_PKG_VERSION"),
            arguments.join(" "),
        );
        term.write(OutputStream::Stderr, &text);
    }
}
