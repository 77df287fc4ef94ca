//! The messages between a search and the processes of its snapshots. Each is a line of JSON.

use std::collections::BTreeMap;
use std::io::{self, BufRead, BufReader, ErrorKind, Write};
use std::os::unix::net::UnixStream;
use std::path::PathBuf;

use harness::RunSpec;
use harness::report::limit::Exceeded;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use serde_json::Value;

/// A spec, with the parts that its saved form omits.
#[derive(Serialize, Deserialize)]
pub(super) struct WholeSpec {
    spec: RunSpec,
    variables: BTreeMap<String, Option<String>>,
    /// See [`bundle::claim_output`].
    outputs: Vec<PathBuf>,
}

impl WholeSpec {
    pub(super) fn of(spec: &RunSpec) -> Self {
        let variables = spec.system.commands.iter().flat_map(|commands| &commands.variables);
        let variables = variables.map(|(name, variable)| (name.clone(), variable.value.0.clone())).collect();
        Self { spec: spec.clone(), variables, outputs: bundle::claimed_outputs() }
    }

    /// Also makes this process hide the search's outputs from guests.
    pub(super) fn into_spec(mut self) -> RunSpec {
        self.outputs.iter().for_each(|path| bundle::claim_output(path));
        if let Some(commands) = &mut self.spec.system.commands {
            commands.use_live_host();
            for (name, variable) in &mut commands.variables {
                variable.value.0 = self.variables.remove(name).flatten();
            }
        }
        self.spec
    }
}

#[derive(Serialize, Deserialize)]
pub(super) struct TemplateRequest {
    pub(super) spec: WholeSpec,
    pub(super) has_coverage: bool,
}

/// A template's only message.
#[derive(Serialize, Deserialize)]
pub(super) enum TemplateState {
    Frozen {
        bytes: u64,
    },
    /// The run has ended within its start-up.
    Ended,
    /// With the reason, for people.
    Refused(String),
}

#[derive(Serialize, Deserialize)]
pub(super) struct BranchRequest {
    pub(super) spec: WholeSpec,
    pub(super) reading: Value,
}

#[derive(Serialize, Deserialize)]
pub(super) enum BranchAnswer<T> {
    Facts(T),
    /// The host cannot make branches. With the reason, for people.
    Refused(String),
}

/// One end of a connection. After its request, a search may send the limit that a run has reached.
pub(super) struct Channel {
    reader: BufReader<UnixStream>,
    /// The part of the next message that has arrived.
    line: Vec<u8>,
}

impl Channel {
    pub(super) fn new(stream: UnixStream) -> Self {
        Self { reader: BufReader::new(stream), line: Vec::new() }
    }

    pub(super) fn stream(&self) -> &UnixStream {
        self.reader.get_ref()
    }

    pub(super) fn send(&self, message: &impl Serialize) -> io::Result<()> {
        let mut line = serde_json::to_vec(message)?;
        line.push(b'\n');
        self.stream().write_all(&line)
    }

    /// `None` if the stream's timeout comes first. A closed channel is an error.
    pub(super) fn receive<T: DeserializeOwned>(&mut self) -> io::Result<Option<T>> {
        match self.reader.read_until(b'\n', &mut self.line) {
            Err(error) if error.kind() == ErrorKind::WouldBlock => Ok(None),
            Err(error) => Err(error),
            Ok(0) => Err(ErrorKind::UnexpectedEof.into()),
            Ok(_) => Ok(Some(serde_json::from_slice(&std::mem::take(&mut self.line))?)),
        }
    }

    /// The limit that the search has sent, without a wait. A search that has left cancels the run.
    pub(super) fn limit(&mut self) -> Option<Exceeded> {
        let received = self.stream().set_nonblocking(true).and_then(|()| self.receive());
        let restored = self.stream().set_nonblocking(false);
        restored.and(received).unwrap_or(Some(Exceeded::Cancelled))
    }
}
