//! Carries out each run of a sweep in a new process, for programs whose statics would last from run to run.
//!
//! The child reads one request from its standard input, and prints the answer as a line of JSON.

use std::ffi::OsString;
use std::io::{self, Write as _};
use std::process::{Command, Stdio};
use std::sync::Once;
use std::time::Duration;

use run::limit::Ask;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

use super::record::WholeRecord;
use super::{RunRecord, Work};
use crate::replay::SavedRun;
use crate::scenario::{KnownFinding, Source};
use crate::spec::RunSpec;

/// The environment variable that makes a process such a child.
const CHILD: &str = "SEEDBED_ISOLATED_RUN";

#[derive(Serialize, Deserialize)]
struct Request {
    spec: RunSpec,
    question: Question,
    timeout: Option<Duration>,
    memory: Option<u64>,
}

#[derive(Serialize, Deserialize)]
pub(super) enum Question {
    /// Asks for the run record, given the scenario's known findings.
    Record(Vec<KnownFinding>),
    /// Asks for a replay.
    Replay(Source),
}

/// The programs may print too. The field's name tells the answer from their lines.
#[derive(Serialize, Deserialize)]
struct Answer<T> {
    seedbed_answer: T,
}

/// Whether a sweep has started this process for one run. It must then call [`serve`], and exit.
pub fn is_child() -> bool {
    std::env::var_os(CHILD).is_some()
}

/// Answers the sweep's request. `limits` gets the run's timeout and its bytes of memory, and returns their callback.
///
/// # Errors
/// If the request cannot be read, or the answer cannot be printed.
pub fn serve(limits: fn(Option<Duration>, Option<u64>) -> Box<Ask<'static>>) -> io::Result<()> {
    let Request { spec, question, timeout, memory } =
        serde_json::from_str(&io::read_to_string(io::stdin())?)?;
    let line = match question {
        Question::Replay(source) => {
            serde_json::to_string(&Answer { seedbed_answer: SavedRun::record(source, spec) })
        }
        Question::Record(known) => {
            let record =
                RunRecord::once(&spec, &[], &known, Default::default(), &mut limits(timeout, memory));
            serde_json::to_string(&Answer { seedbed_answer: WholeRecord::from(record) })
        }
    };
    writeln!(io::stdout(), "\n{}", line?)
}

impl Work {
    /// Has a child carry out a run, if this sweep isolates them. The error says why the child gave no answer.
    pub(super) fn ask_child<T: DeserializeOwned>(
        &self,
        spec: &RunSpec,
        question: Question,
    ) -> Option<Result<T, String>> {
        // Commands start anew in each run anyway.
        let (program, arguments) = self.isolation.split_first().filter(|_| spec.system.commands.is_none())?;
        let request = Request { spec: spec.clone(), question, timeout: self.timeout, memory: self.memory };
        Some(ask(program, arguments, &request).map_err(|error| error.to_string()))
    }
}

fn ask<T: DeserializeOwned>(program: &OsString, arguments: &[OsString], request: &Request) -> io::Result<T> {
    let mut command = Command::new(program);
    command
        .args(arguments)
        .env(CHILD, "1")
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .stderr(Stdio::piped());
    // Ctrl-C goes to the terminal's process group, and must not look like a crash of the child.
    #[cfg(unix)]
    std::os::unix::process::CommandExt::process_group(&mut command, 0);
    #[cfg(windows)]
    {
        /// It disables Ctrl-C for the child (Win32, "Process Creation Flags").
        const CREATE_NEW_PROCESS_GROUP: u32 = 0x200;
        std::os::windows::process::CommandExt::creation_flags(&mut command, CREATE_NEW_PROCESS_GROUP);
    }
    let mut child = command.spawn()?;
    // If the child has died early, its status says more than this error.
    let _ = child.stdin.take().expect("the input is piped").write_all(&serde_json::to_vec(request)?);
    let output = child.wait_with_output()?;
    let printed = String::from_utf8_lossy(&output.stdout);
    let Some(Answer { seedbed_answer }) =
        printed.lines().rev().find_map(|line| serde_json::from_str(line).ok())
    else {
        let errors = String::from_utf8_lossy(&output.stderr);
        let last =
            errors.lines().rfind(|line| !line.is_empty() && !line.starts_with(' ')).unwrap_or("no message");
        return Err(io::Error::other(format!("its process ended with {}: {last}", output.status)));
    };
    // Each child would repeat the same warnings.
    static WARNINGS: Once = Once::new();
    if !output.stderr.is_empty() {
        WARNINGS.call_once(|| _ = io::stderr().write_all(&output.stderr));
    }
    Ok(seedbed_answer)
}
