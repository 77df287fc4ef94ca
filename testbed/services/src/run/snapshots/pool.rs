//! The search's side: its templates, and the requests to them.

use std::collections::VecDeque;
use std::io;
use std::os::fd::OwnedFd;
use std::os::unix::net::UnixStream;
use std::os::unix::process::CommandExt;
use std::process::{Child, Command, Stdio};
use std::sync::{Arc, Mutex, MutexGuard, Once, OnceLock, PoisonError};
use std::time::Duration;

use harness::RunSpec;
use harness::report::limit::Ask;
use process::template::send_stream;
use serde::de::DeserializeOwned;
use serde_json::Value;

use super::channel::{BranchAnswer, BranchRequest, Channel, TemplateRequest, TemplateState, WholeSpec};
use super::server::SERVER;
use crate::run::sharing::settled;

/// The limits of the kept templates together. The least recently used one goes first.
const TEMPLATES_MAX: usize = 8;
const BYTES_MAX: u64 = 4 << 30;
/// How often a waiting thread polls the limits of its run.
const POLL: Duration = Duration::from_millis(20);

/// The snapshots of one process's searches. The server starts with the first run that can use one.
pub struct Snapshots {
    /// It is told at most once why runs repeat their start-up.
    on_fallback: Box<dyn Fn(&str) + Send + Sync>,
    has_told: Once,
    state: Mutex<PoolState>,
}

#[derive(Default)]
struct PoolState {
    server: Option<(Child, UnixStream)>,
    /// The latest comes last.
    templates: VecDeque<Arc<TemplateSlot>>,
    is_closed: bool,
}

/// All that decides the state of a template.
#[derive(PartialEq)]
struct StartUp {
    spec: RunSpec,
    has_coverage: bool,
}

struct TemplateSlot {
    start_up: StartUp,
    /// It holds `None` if this start-up has no snapshot.
    template: OnceLock<Option<FrozenTemplate>>,
}

struct FrozenTemplate {
    channel: Channel,
    bytes: u64,
}

impl Snapshots {
    /// The `main` of this program must [serve](super::serve_snapshots) them. `on_fallback` gets the first reason for
    /// which a run could not use one.
    pub fn new(on_fallback: impl Fn(&str) + Send + Sync + 'static) -> Self {
        Self { on_fallback: Box::new(on_fallback), has_told: Once::new(), state: Mutex::default() }
    }

    /// Whether the run of a spec would try to use a snapshot.
    pub fn fit(&self, spec: &RunSpec) -> bool {
        // Only this process has the files of a bundle.
        let commands = spec.system.commands.as_ref().filter(|commands| commands.host.is_live());
        commands.is_some_and(|commands| commands.awaits_servers()) && !self.state().is_closed
    }

    /// Whether other seeds would use that snapshot too.
    pub fn serve_many(&self, spec: &RunSpec, exceeded: &mut Ask<'_>) -> bool {
        self.fit(spec) && settled(spec, exceeded).is_ok_and(|spec| spec.start_up_seed.is_some())
    }

    /// Carries out a run in a branch, and returns the facts of its reading. After `None`, the caller must make the run.
    ///
    /// `has_coverage` says whether the reading collects [coverage](harness::RunContext::coverage). It may attach no other
    /// observer.
    pub fn run<T: DeserializeOwned>(
        &self,
        spec: &RunSpec,
        reading: Value,
        has_coverage: bool,
        exceeded: &mut Ask<'_>,
    ) -> Option<T> {
        if !self.fit(spec) {
            return None;
        }
        let spec = &*settled(spec, exceeded).ok()?;
        let slot = self.slot(StartUp { spec: spec.without_load(), has_coverage });
        let template = slot.template.get_or_init(|| self.freeze(&slot.start_up, exceeded)).as_ref()?;
        self.state().trim();
        let request = BranchRequest { spec: WholeSpec::of(spec), reading };
        let answer = open(template.channel.stream()).and_then(|mut channel| {
            // A refusal may have closed the channel already, and is still to be read.
            let _ = channel.send(&request);
            await_answer(&mut channel, exceeded)
        });
        match answer {
            Ok(BranchAnswer::Facts(facts)) => return Some(facts),
            Ok(BranchAnswer::Refused(reason)) => self.abandon(&reason),
            Err(_) => {
                // The template may have died too. The next run then makes a new one.
                self.state().templates.retain(|other| !Arc::ptr_eq(other, &slot));
                // A template also ends if it gets a limit just after its start-up.
                if exceeded().is_none() {
                    self.tell("the process of a snapshot has died");
                }
            }
        }
        None
    }

    /// Makes all further runs start from the beginning.
    pub fn abandon(&self, reason: &str) {
        self.tell(reason);
        let mut state = self.state();
        state.is_closed = true;
        state.templates.clear();
    }

    /// Ends all processes of the snapshots. It waits for them, unless a run still uses one.
    pub fn close(&self) {
        let mut state = self.state();
        state.is_closed = true;
        let is_idle = state.templates.drain(..).all(|slot| Arc::strong_count(&slot) == 1);
        if let Some((mut server, requests)) = state.server.take().filter(|_| is_idle) {
            drop(requests);
            let _ = server.wait();
        }
    }

    fn state(&self) -> MutexGuard<'_, PoolState> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn tell(&self, reason: &str) {
        self.has_told.call_once(|| (self.on_fallback)(reason));
    }

    fn slot(&self, start_up: StartUp) -> Arc<TemplateSlot> {
        let templates = &mut self.state().templates;
        let index = templates.iter().position(|slot| slot.start_up == start_up);
        let known = index.and_then(|index| templates.remove(index));
        let slot = known.unwrap_or_else(|| Arc::new(TemplateSlot { start_up, template: OnceLock::new() }));
        templates.push_back(Arc::clone(&slot));
        slot
    }

    fn freeze(&self, start_up: &StartUp, exceeded: &mut Ask<'_>) -> Option<FrozenTemplate> {
        let channel = self.state().open_template();
        let answer = channel.and_then(|mut channel| {
            let spec = WholeSpec::of(&start_up.spec);
            channel.send(&TemplateRequest { spec, has_coverage: start_up.has_coverage })?;
            Ok((await_answer(&mut channel, exceeded)?, channel))
        });
        match answer {
            Ok((TemplateState::Frozen { bytes }, channel)) if bytes <= BYTES_MAX => {
                return Some(FrozenTemplate { channel, bytes });
            }
            Ok((TemplateState::Frozen { .. }, _)) => {
                self.tell(&format!("the services hold more than {} GiB", BYTES_MAX >> 30));
            }
            // The caller's own run will show why.
            Ok((TemplateState::Ended, _)) => {}
            Ok((TemplateState::Refused(reason), _)) => self.tell(&reason),
            Err(error) => self.abandon(&format!("the server of snapshots has failed: {error}")),
        }
        None
    }
}

impl PoolState {
    fn open_template(&mut self) -> io::Result<Channel> {
        let (_, requests) = match &mut self.server {
            Some(server) => server,
            none => none.insert(start_server()?),
        };
        open(requests)
    }

    fn trim(&mut self) {
        let bytes = |slot: &Arc<TemplateSlot>| Some(slot.template.get()?.as_ref()?.bytes);
        while self.templates.len() > TEMPLATES_MAX
            || self.templates.iter().filter_map(bytes).sum::<u64>() > BYTES_MAX
        {
            self.templates.pop_front();
        }
    }
}

fn start_server() -> io::Result<(Child, UnixStream)> {
    let (requests, input) = UnixStream::pair()?;
    // This link leads to the running program even after a new build has replaced its file (proc_pid_exe(5)).
    let mut command = Command::new("/proc/self/exe");
    command.arg0("seedbed").env(SERVER, "1");
    command.stdin(OwnedFd::from(input)).stdout(Stdio::null()).stderr(Stdio::null());
    // Ctrl-C goes to the terminal's process group, and must not look like the death of a branch.
    command.process_group(0);
    Ok((command.spawn()?, requests))
}

/// Opens a further channel to the process at the other end of `requests`.
fn open(requests: &UnixStream) -> io::Result<Channel> {
    let (own, other) = UnixStream::pair()?;
    send_stream(requests, other)?;
    own.set_read_timeout(Some(POLL))?;
    Ok(Channel::new(own))
}

/// Passes each limit on, so that the answer can say how far the run has come.
fn await_answer<T: DeserializeOwned>(channel: &mut Channel, exceeded: &mut Ask<'_>) -> io::Result<T> {
    loop {
        if let Some(answer) = channel.receive()? {
            return Ok(answer);
        }
        if let Some(limit) = exceeded() {
            // The answer may be on its way, and its sender gone.
            let _ = channel.send(&limit);
        }
    }
}
