//! Protocols, engines and transactions driven by hand: the language of scripts (`docs/reference/scripts.md`).
//!
//! [`play`] parses a script (`syntax.rs`), runs it (`dispatch.rs`), and returns it with its output (`transcript.rs`). A
//! script starts *subjects* (`subject.rs`), which act only on a command.
//!
//! | Subject | Module |
//! |---|---|
//! | `cluster` | `replicas/`, with a few [hosts](by_hand) |
//! | `store` | `store.rs` |
//! | `shards`, `database` | `sharded/` |
//! | `mapreduce` | `mapreduce.rs` |
//!
//! The default feature `goldenscript` lets that crate drive a [`Runner`], which the tests of the protocols use to compare
//! and update golden files. `seedbed play` does not need it. The subject `database` needs the feature `sql`.

pub mod by_hand;
mod disk;
mod dispatch;
#[cfg(feature = "goldenscript")]
mod golden;
mod mapreduce;
mod operations;
mod protocol;
mod replicas;
mod sharded;
mod store;
mod subject;
mod syntax;
mod transcript;

use std::io;

use contract::Bug;
use run::panics;
use timeline::{Blame, Timeline};

pub use crate::dispatch::Runner;
pub use crate::protocol::{PROTOCOLS, Protocol};

/// The settings that come from outside a script.
#[derive(Clone, Copy, Debug)]
pub struct Setting<'a> {
    /// The protocol of a cluster that names none.
    pub protocol: &'static Protocol,
    /// A bug to plant, in place of any that the script names.
    pub bug: Option<Bug>,
    /// The names of the monitors that watch.
    pub monitors: &'a [String],
}

/// Why a script ended early.
#[derive(Debug, thiserror::Error)]
pub enum Stopped {
    /// A command is invalid or cannot be executed. The error names its line.
    #[error(transparent)]
    Command(io::Error),
    /// An assertion of a replica failed.
    #[error("{0}")]
    Assertion(String),
}

/// The result of running a script.
pub struct Played {
    /// The script's text with this run's output.
    pub text: Result<String, Stopped>,
    /// The timeline of each subject, with any violation.
    pub timelines: Vec<Timeline>,
}

/// Carries out a script.
pub fn play(setting: Setting<'_>, text: &str) -> Played {
    Runner::new(setting).play(text)
}

impl Runner<'_> {
    /// Carries out a script.
    pub fn play(mut self, text: &str) -> Played {
        let done = panics::catch(|| {
            let text = transcript::generate(&mut self, text).map_err(Stopped::Command);
            self.end_scene();
            text
        });
        let mut timelines = self.into_timelines();
        let text = done.unwrap_or_else(|panic| {
            let message = format!("an assertion failed at {}: {}", panic.place, panic.message);
            if let Some(last) = timelines.last_mut() {
                last.blame(Blame::of_law(panics::CHECK, &message));
            }
            Err(Stopped::Assertion(message))
        });
        Played { text, timelines }
    }
}
