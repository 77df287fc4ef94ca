//! A world whose nodes run Python.

use std::cell::RefCell;
use std::io::Write as _;
use std::rc::Rc;
use std::time::Duration;

use contract::{Address, NodeId, Seed};
use program::{Machine, Packet, Shared, spawn};
use seedbed_process::{Command, Excess, Exit, Linux, MappedFiles, Observation, Output};
use sim::config::{DiskConfig, Persistence, WorldSettings, net_profile};
use sim::{Event, World, WorldConfig, disk_profile};

pub(crate) const PYTHON: &str = "/usr/bin/python3";
pub(crate) const N1: NodeId = NodeId(1);
pub(crate) const N2: NodeId = NodeId(2);

pub(crate) struct Lab {
    pub(crate) world: World<Packet>,
    shared: Rc<Shared>,
    machines: Vec<(Machine, MappedFiles)>,
    pub(crate) poll_slack: Duration,
}

/// What a command has done so far.
#[derive(Clone, Debug, Default)]
pub(crate) struct Transcript {
    /// The lines of both outputs.
    pub(crate) lines: Vec<String>,
    pub(crate) exit: Option<Exit>,
    pub(crate) excess: Option<Excess>,
    pub(crate) unsupported: Vec<String>,
    /// The announced calls, each as its kind and its path.
    pub(crate) announced: Vec<String>,
    pub(crate) start_error: Option<String>,
}

pub(crate) type SharedTranscript = Rc<RefCell<Transcript>>;

impl Lab {
    /// A lab of two nodes. Without Python or ptrace a test says so and passes, unless `SEEDBED_SKIP_NONE` is set.
    pub(crate) fn new(seed: u64) -> Option<Self> {
        let Some(error) = Self::unchecked(0).run("pass").start_error else {
            return Some(Self::unchecked(seed));
        };
        assert!(std::env::var_os("SEEDBED_SKIP_NONE").is_none(), "Python should start: {error}");
        let _ = writeln!(std::io::stderr(), "skipped: Python cannot be supervised: {error}");
        None
    }

    fn unchecked(seed: u64) -> Self {
        let (net, disk) =
            net_profile("lan").zip(disk_profile("nvme")).expect("the profiles should be built in");
        let disk = DiskConfig { persistence: Persistence::Ext4Ordered, ..disk };
        let mut settings = WorldSettings::default();
        settings.linux = true;
        settings.sparse_files = true;
        let config = WorldConfig { seed: Seed(seed), nodes: 2, net, disk, ..WorldConfig::default() };
        let (world, shared) = (World::with_settings(&config, &settings), Shared::new(Seed(seed), 2, 0));
        let mut lab = Self { world, shared, machines: Vec::new(), poll_slack: Duration::ZERO };
        lab.machines = [N1, N2].map(|node| (lab.boot(node), MappedFiles::default())).into();
        lab
    }

    fn boot(&self, node: NodeId) -> Machine {
        Machine::start(&self.shared, node.into(), self.world.env(node), Some(self.world.fs(node)))
    }

    /// Cuts the power of the first node, or kills its processes, and starts it again.
    pub(crate) fn restart(&mut self, loses_power: bool) {
        if loses_power {
            self.world.crash(N1);
            self.machines[0].1 = MappedFiles::default();
        } else {
            self.world.kill(N1);
        }
        self.world.restart(N1);
        self.machines[0].0 = self.boot(N1);
    }

    pub(crate) fn start(&self, node: NodeId, script: &str) -> SharedTranscript {
        let (transcript, command) = (SharedTranscript::default(), Command::new(PYTHON, ["-u", "-c", script]));
        let (shared, (machine, mapped)) = (Rc::clone(&transcript), self.machines[node.slot()].clone());
        let poll_slack = self.poll_slack;
        machine.run(async move {
            let observed = Rc::clone(&shared);
            let observer = Rc::new(move |observation: Observation<'_>| match observation {
                Observation::UnsupportedCall(name) => observed.borrow_mut().unsupported.push(name.to_owned()),
                Observation::Intends { call, path, .. } => {
                    observed.borrow_mut().announced.push(format!("{} {path}", call.name()))
                }
                _ => {}
            });
            let linux = Rc::new(Linux::boot(observer, mapped).expect("the host should have memory"));
            linux.set_poll_slack(poll_slack);
            let child = match linux.spawn(&command) {
                Ok(child) => child,
                Err(error) => return shared.borrow_mut().start_error = Some(error.to_string()),
            };
            let (limited, halted) = (Rc::clone(&linux), Rc::clone(&shared));
            drop(spawn(async move {
                let excess = limited.halted().await;
                halted.borrow_mut().excess = Some(excess);
            }));
            let copy = async |output: &Output| {
                while let Some(line) = output.line(usize::MAX).await {
                    shared.borrow_mut().lines.push(line);
                }
            };
            let (.., exit) =
                futures::future::join3(copy(&child.stdout), copy(&child.stderr), child.wait()).await;
            shared.borrow_mut().exit = Some(exit);
        });
        transcript
    }

    /// Runs a script on the first node for a minute.
    pub(crate) fn run(&self, script: &str) -> Transcript {
        let transcript = self.start(N1, script);
        self.run_for(Duration::from_secs(60));
        transcript.take()
    }

    pub(crate) fn run_for(&self, duration: Duration) {
        let until = self.world.now() + duration;
        while let Some(event) = self.world.next(until) {
            match event {
                Event::Message { to: Address::Node(to), from, message } => {
                    self.machines[to.slot()].0.receive(from, message)
                }
                Event::Disconnect { at: Address::Node(at), peer, stream } => {
                    self.machines[at.slot()].0.disconnected(peer, stream)
                }
                other => panic!("programs cause no such event: {other:?}"),
            }
        }
    }
}
