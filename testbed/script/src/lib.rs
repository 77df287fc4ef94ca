//! Protocols driven by hand: the language of golden scripts (`docs/scripts.md`).
//!
//! [`play`] carries out a script. Each of its clusters (`cluster.rs`) is a few [hosts](by_hand) that do nothing until a command
//! (`commands.rs`) says so. The tests of the protocols and `seedbed play` both use it.

pub mod by_hand;
mod cluster;
mod commands;
mod output;
mod protocol;

use std::collections::BTreeMap;
use std::io;

use contract::Bug;
use goldenscript::{Argument, Command, Context};
use runner::panics;
use timeline::{Blame, Timeline};

use crate::cluster::Script;
use crate::commands::Outcome;
pub use crate::protocol::{PROTOCOLS, Protocol};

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
    let done = panics::catch(|| goldenscript::generate(&mut runner, text).map_err(Stopped::Command));
    let mut timelines: Vec<Timeline> =
        runner.clusters.iter().map(|cluster| cluster.stage.recorder.take()).collect();
    let text = done.unwrap_or_else(|panic| {
        let message = format!("an assertion failed at {}: {}", panic.place, panic.message);
        if let Some(last) = timelines.last_mut() {
            last.blame(Blame::of_law("assertion", &message));
        }
        Err(Stopped::Assertion(message))
    });
    Played { text, timelines }
}

/// Executes the commands that `goldenscript` parses.
pub struct Runner<'a> {
    setting: Setting<'a>,
    /// Commands go to the last one.
    clusters: Vec<Script>,
}

impl<'a> Runner<'a> {
    /// Creates a runner without a cluster.
    pub fn new(setting: Setting<'a>) -> Self {
        Self { setting, clusters: Vec::new() }
    }
}

impl goldenscript::Runner for Runner<'_> {
    type Command = Command;

    fn run(&mut self, command: &Command, _context: &Context) -> Outcome<String> {
        let mut options = BTreeMap::new();
        let mut texts = Vec::new();
        for argument in &command.args {
            match argument {
                Argument::KeyValue(key, value) if command.name == "cluster" => {
                    options.insert(key.as_str(), value.as_str());
                }
                // A proposal such as `x=1` is data.
                Argument::KeyValue(key, value) => texts.push(format!("{key}={value}")),
                Argument::Positional(value) => texts.push(value.clone()),
                other => texts.push(other.to_string()),
            }
        }
        let texts: Vec<&str> = texts.iter().map(String::as_str).collect();
        if command.name == "cluster" {
            self.clusters.push(Script::start(&self.setting, options)?);
            return Ok(String::new());
        }
        let cluster =
            self.clusters.last_mut().ok_or("there is no cluster yet: begin with `cluster nodes=3`")?;
        cluster.run_command(&command.name, &texts)?;
        Ok(std::mem::take(&mut cluster.output))
    }
}
