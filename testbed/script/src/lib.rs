//! Protocols driven by hand: the language of golden scripts (`docs/scripts.md`).
//!
//! [`play`] parses a script (`syntax.rs`), runs it, and returns it with its output (`transcript.rs`). Each of its
//! clusters (`cluster.rs`) is a few [hosts](by_hand) that act only on a command (`commands.rs`).
//!
//! The default feature `goldenscript` lets that crate drive a [`Runner`], which the tests of the protocols use to compare
//! and update golden files. `seedbed play` does not need it.

pub mod by_hand;
mod cluster;
mod commands;
#[cfg(feature = "goldenscript")]
mod golden;
mod output;
mod protocol;
mod syntax;
mod transcript;

use std::io;

use contract::Bug;
use run::panics;
use timeline::{Blame, Timeline};

use crate::cluster::ScriptCluster;
use crate::commands::CommandResult;
pub use crate::protocol::{PROTOCOLS, Protocol};
use crate::syntax::Argument;

/// The settings that come from outside a script.
#[derive(Clone, Copy, Debug)]
pub struct Setting<'a> {
    /// The protocol of the replicas.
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
    /// The timeline of each cluster, with any violation.
    pub timelines: Vec<Timeline>,
}

/// Carries out a script.
pub fn play(setting: Setting<'_>, text: &str) -> Played {
    let mut runner = Runner::new(setting);
    let done = panics::catch(|| transcript::generate(&mut runner, text).map_err(Stopped::Command));
    let mut timelines: Vec<Timeline> =
        runner.clusters.iter().map(|cluster| cluster.stage.recorder.take()).collect();
    let text = done.unwrap_or_else(|panic| {
        let message = format!("an assertion failed at {}: {}", panic.place, panic.message);
        if let Some(last) = timelines.last_mut() {
            last.blame(Blame::of_law(panics::CHECK, &message));
        }
        Err(Stopped::Assertion(message))
    });
    Played { text, timelines }
}

/// Executes the commands of a script. With the feature `goldenscript`, it implements that crate's `Runner`.
pub struct Runner<'a> {
    setting: Setting<'a>,
    /// Commands go to the last cluster.
    clusters: Vec<ScriptCluster>,
}

impl<'a> Runner<'a> {
    /// Creates a runner without a cluster.
    pub fn new(setting: Setting<'a>) -> Self {
        Self { setting, clusters: Vec::new() }
    }

    /// Executes one command, and returns its output.
    fn execute(&mut self, name: &str, arguments: &[Argument]) -> CommandResult<String> {
        if name == "cluster" {
            let options = arguments.iter().filter_map(|it| Some((it.key.as_deref()?, it.value.as_str())));
            self.clusters.push(ScriptCluster::start(&self.setting, options.collect())?);
            return Ok(String::new());
        }
        // The parser splits `x=1` into a key and a value, but only the `cluster` command takes such options. Join the
        // two parts again for the other commands.
        let word = |Argument { key, value }: &Argument| match key {
            Some(key) => format!("{key}={value}"),
            None => value.clone(),
        };
        let words: Vec<String> = arguments.iter().map(word).collect();
        let cluster =
            self.clusters.last_mut().ok_or("there is no cluster yet: begin with `cluster nodes=3`")?;
        cluster.run_command(name, &words.iter().map(String::as_str).collect::<Vec<_>>())?;
        Ok(std::mem::take(&mut cluster.output))
    }
}
