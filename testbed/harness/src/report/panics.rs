//! Catches panics inside a run, silently and with their location. They are findings about the code under test, whose
//! assertions state invariants. Other panics behave as usual.

use std::cell::{Cell, RefCell};
use std::panic::{AssertUnwindSafe, catch_unwind, set_hook, take_hook};
use std::sync::Once;

use contract::{Address, Time};
use timeline::{Sentence, sentence};

use crate::report::{FailedAssertion, Finding, Violation};

thread_local! {
    static CATCHING: Cell<bool> = const { Cell::new(false) };
    /// The location and the message of the last panic.
    static LAST: RefCell<Option<(String, String)>> = const { RefCell::new(None) };
}

/// The name of the check that a panic fails.
pub const CHECK: &str = "assertion";

/// A panic that was caught.
pub struct Caught {
    /// The panic message.
    pub message: String,
    /// File and line.
    pub place: String,
}

impl Caught {
    /// Turns the panic into a finding. `who` names the machine that ran the code, if known.
    pub fn finding(&self, who: Option<String>, at: Time) -> Finding {
        self.violation_by(who.map(Sentence::from), at).into()
    }

    /// Turns the panic into a violation. `who` is the machine that ran the code, if known.
    pub fn violation(&self, who: Option<Address>, at: Time) -> Violation {
        self.violation_by(who.map(Sentence::from), at).with_machine(who)
    }

    /// Like [`violation`](Self::violation), with any words for the code that ran.
    pub fn violation_by(&self, who: Option<Sentence>, at: Time) -> Violation {
        let Self { message, place } = self;
        let statement = sentence!(
            "{who}at {at}: an assertion of the code under test failed at {place}: {message}",
            who = who.map(|who| sentence!("{who} ", who)).unwrap_or_default(),
            at,
            message = Sentence::quote(message),
        );
        let mut violation = Violation::stating(CHECK, statement);
        violation.signature = self.signature();
        violation.add(FailedAssertion { place: place.clone(), words: self.words() });
        violation
    }

    /// Identifies an assertion by its file and its message. The line is omitted because edits move it. Numbers are
    /// masked because they vary between runs.
    pub fn signature(&self) -> String {
        let file = self.place.rsplit_once(':').map_or(self.place.as_str(), |(file, _)| file);
        format!("{CHECK}/{file}: {}", self.words())
    }

    fn words(&self) -> String {
        let mut words = String::new();
        for c in self.message.lines().next().unwrap_or_default().chars() {
            let c = if c.is_ascii_digit() { '#' } else { c };
            if c != '#' || !words.ends_with('#') {
                words.push(c);
            }
        }
        words
    }
}

/// A source path without the folders that differ between machines: those of Cargo's downloads, and of the compiler.
pub fn portable_path(path: &str) -> &str {
    // Each marker is followed by a folder whose name has a hash. See "Cargo Home" in the Cargo Book.
    let markers = ["/registry/src/", "\\registry\\src\\", "/git/checkouts/", "\\git\\checkouts\\", "/rustc/"];
    let rest = |marker| Some(path.split_once(marker)?.1.split_once(['/', '\\'])?.1);
    markers.into_iter().find_map(rest).unwrap_or(path)
}

/// The message in a [signature](Caught::signature), if it is that of a panic.
#[deprecated(note = "use `Violation::assertion`")]
pub fn message_of(signature: &str) -> Option<&str> {
    Some(signature.strip_prefix(CHECK)?.strip_prefix('/')?.split_once(": ")?.1)
}

/// Does `work`, with a panic turned into a value.
pub fn catch<T>(work: impl FnOnce() -> T) -> Result<T, Caught> {
    static HOOK: Once = Once::new();
    HOOK.call_once(|| {
        let usual = take_hook();
        set_hook(Box::new(move |info| {
            if CATCHING.get() {
                // A signature must be the same on Windows, where the compiler writes backslashes.
                let file = |path| portable_path(path).replace('\\', "/");
                let place = info.location().map(|place| format!("{}:{}", file(place.file()), place.line()));
                let place = place.unwrap_or_else(|| "an unknown place".to_owned());
                let message = info.payload_as_str().unwrap_or("no message").to_owned();
                LAST.set(Some((place, message)));
                program::note_panic();
            } else {
                usual(info);
            }
        }));
    });
    CATCHING.set(true);
    LAST.take();
    let done = catch_unwind(AssertUnwindSafe(work));
    CATCHING.set(false);
    done.map_err(|_| {
        // The panic hook records each panic, but `resume_unwind` bypasses the hook. Fall back to a placeholder if
        // nothing was recorded.
        let last = LAST.take();
        let unknown = || ("an unknown place".to_owned(), "no message".to_owned());
        let (place, message) = last.unwrap_or_else(unknown);
        Caught { message, place }
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn place_of_a_panic_in_a_dependency_names_no_folder_of_this_machine() {
        let bad_bounds = || hdrhistogram::Histogram::<u64>::new(3).map(|it| it.iter_linear(0).count());
        let caught = catch(bad_bounds).expect_err("a step of 0 should panic");
        assert!(caught.signature().starts_with("assertion/hdrhistogram-"), "{}", caught.signature());
    }

    #[test]
    fn panic_signature_has_the_file_and_the_message_without_numbers() {
        let failed = |index: u64| {
            catch(|| assert!(index > 90, "entry {index} is gone")).expect_err("the assertion should panic")
        };
        let (one, other) = (failed(7), failed(89));
        assert_eq!(one.signature(), "assertion/testbed/harness/src/report/panics.rs: entry # is gone");
        assert_eq!(one.signature(), other.signature(), "numbers should not affect the signature");
        let elsewhere =
            catch(|| assert_eq!(1, 2, "deliberate test failure")).expect_err("the assertion should panic");
        assert!(
            elsewhere.signature().ends_with(": assertion `left == right` failed: deliberate test failure"),
            "{}",
            elsewhere.signature()
        );
    }
}
