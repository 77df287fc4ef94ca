//! Passes a script's commands to its subjects, and divides their timelines into scenes.

use contract::{Bug, Bugs};
use timeline::{Blame, Scene, Timeline};

use crate::Setting;
use crate::mapreduce::MapReduce;
use crate::protocol::Protocol;
use crate::replicas::ScriptCluster;
use crate::sharded::{self, Transactions};
use crate::store::Store;
use crate::subject::{CommandResult, Options, Subject, unknown, words};
use crate::syntax::Argument;

/// Executes the commands of a script. With the feature `goldenscript`, it implements that crate's `Runner`.
pub struct Runner<'a> {
    /// For a cluster that names none.
    protocol: Option<&'static Protocol>,
    bug: Option<Bug>,
    monitors: &'a [String],
    /// Commands go to the last one.
    subjects: Vec<Box<dyn Subject>>,
    /// Whether the author has marked a step of the last subject.
    has_steps: bool,
}

impl<'a> Runner<'a> {
    /// Creates a runner without a cluster.
    pub fn new(Setting { protocol, bug, monitors }: Setting<'a>) -> Self {
        Self { protocol: Some(protocol), ..Self::without_protocol(bug, monitors) }
    }

    /// Creates a runner for scripts whose clusters name their protocols. The arguments are as in [`Setting`].
    pub fn without_protocol(bug: Option<Bug>, monitors: &'a [String]) -> Self {
        Self { protocol: None, bug, monitors, subjects: Vec::new(), has_steps: false }
    }

    /// Executes one command, and returns its output.
    pub(crate) fn execute(&mut self, name: &str, arguments: &[Argument]) -> CommandResult<String> {
        if let Some(subject) = self.start(name, arguments)? {
            self.end_scene();
            self.subjects.push(subject);
            self.has_steps = false;
            return Ok(String::new());
        }
        let texts = words(arguments);
        match (name, &texts[..]) {
            ("step", [caption]) => self.step(caption)?,
            ("draw", []) if self.has_steps => self.with_scene(|scene| scene.is_drawn = true),
            ("draw", [what]) if self.has_steps && what == "operations" => {
                self.with_scene(|scene| scene.draws_operations = true);
            }
            ("expect", [answer]) => self.expect(answer)?,
            ("step" | "draw" | "expect", _) => {
                return unknown("`step \"CAPTION\"`, `draw [operations]` after a step, and `expect ANSWER`");
            }
            _ => {
                if !self.has_steps && !self.subject()?.has_narrator() {
                    self.end_scene();
                    self.subject()?.stage().begin_scene(format!("{name} {}", texts.join(" ")).trim_end());
                }
                return self.subject()?.execute(name, arguments);
            }
        }
        Ok(String::new())
    }

    /// Returns `None` if the command starts no subject.
    fn start(&self, name: &str, arguments: &[Argument]) -> CommandResult<Option<Box<dyn Subject>>> {
        let options = arguments.iter().filter_map(|it| Some((it.key.as_deref()?, it.value.as_str())));
        let mut options = Options(options.collect());
        let named = options.take("bug");
        let bugs = || CommandResult::Ok(Bugs(self.bug.or(named.map(str::parse).transpose()?)));
        Ok(Some(match name {
            "cluster" => Box::new(ScriptCluster::start(self.protocol, bugs()?, self.monitors, options)?),
            "store" => Box::new(Store::start(bugs()?, options)?),
            "shards" => Box::new(Transactions::start(bugs()?, options)?),
            "database" => sharded::start_database(bugs()?, options)?,
            "mapreduce" => Box::new(MapReduce::start(bugs()?, options)?),
            _ => return Ok(None),
        }))
    }

    fn subject(&mut self) -> CommandResult<&mut Box<dyn Subject>> {
        Ok(self
            .subjects
            .last_mut()
            .ok_or("there is no cluster yet: begin with `cluster protocol=raft nodes=3`")?)
    }

    fn step(&mut self, caption: &str) -> CommandResult {
        if std::mem::replace(&mut self.has_steps, true) {
            self.end_scene();
        } else {
            // The commands before the first step only prepare it, so their own scenes go.
            self.subject()?.stage().recorder.with(|timeline| timeline.scenes.clear());
        }
        self.subject()?.stage().begin_scene(caption);
        Ok(())
    }

    fn with_scene<T: Default>(&self, work: impl FnOnce(&mut Scene) -> T) -> T {
        let recorder =
            self.subjects.last().map(|subject| subject.stage().recorder.clone()).unwrap_or_default();
        recorder.with(|timeline| timeline.scenes.last_mut().map(work)).flatten().unwrap_or_default()
    }

    /// Gives the last scene its figure.
    pub(crate) fn end_scene(&mut self) {
        if self.with_scene(|_| true)
            && let Some(subject) = self.subjects.last_mut()
        {
            let figure = subject.figure();
            self.with_scene(|scene| scene.figure = figure);
        }
    }

    /// Compares the result of the latest operation.
    fn expect(&mut self, answer: &str) -> CommandResult {
        let bare = self.subject()?.bare_answer();
        let compared = self.subject()?.stage().recorder.with(|timeline| {
            let last = timeline.operations.last();
            let operation =
                last.ok_or("no client has called an operation; a cluster needs check=linearizable")?;
            let (client, text, result) = (operation.client, &operation.text, operation.result());
            if result == answer || bare.as_deref() == Some(answer) {
                return Ok(());
            }
            if operation.returned.is_none() {
                return Err(
                    format!("{client} still waits for `{text}`: let messages or time pass first").into()
                );
            }
            let message = format!("{client} gets `{result}` for `{text}`, but the script expects `{answer}`");
            timeline.blame(Blame::of_law("expected-answer", &message));
            Ok(())
        });
        compared.expect("a subject records a timeline")
    }

    /// Judges the subjects, and takes their timelines.
    pub(crate) fn into_timelines(self) -> Vec<Timeline> {
        self.subjects.iter().for_each(|subject| subject.judge());
        self.subjects.iter().map(|subject| subject.stage().recorder.take()).collect()
    }
}
