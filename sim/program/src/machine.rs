//! One machine from its start to its crash, and the handle that its programs use.

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::fmt;
use std::future::Future;
use std::net::IpAddr;
use std::rc::Rc;
use std::sync::Arc;

use contract::{Address, ClientId, Control, Env as _, NodeId, Seed, StreamId, Time, View};
use rand::RngCore as _;
use rand_chacha::ChaCha8Rng;
use sim::rng::{Keys, Purpose};
use sim::{SimEnv, SimFs, World};

use crate::address::ip_of;
use crate::callback::CallbackSlot;
use crate::fs::AppendLocks;
use crate::fs::blocking::BlockingFiles;
use crate::intercept::LeakListener;
use crate::local::{ThreadBound, local};
use crate::net::ports::PortTable;
use crate::net::tcp::TcpStack;
use crate::net::udp::DatagramInbox;
use crate::net::unix::UnixNames;
use crate::on_tokio::{MachineTasks, Runtime, SpawnQueue};
use crate::operator::OperatorInbox;
use crate::packet::Packet;
use crate::points::Points;
use crate::reports::ReportListener;
use crate::task::BoxedTask;
use crate::task::within;
use crate::views::{Listener, ReportedViews};
use crate::watchdog::Activity;

/// The state shared by all machines of a world.
#[derive(Debug)]
pub struct Shared {
    keys: Cell<Keys>,
    nodes: u16,
    clients: u16,
    /// How often each endpoint was started.
    starts: RefCell<BTreeMap<Address, u64>>,
    /// How many connections there have been.
    connections: Cell<u32>,
    pub(crate) views: ReportedViews,
    /// Without it, no fault point fires.
    pub(crate) points: CallbackSlot<Rc<dyn Points>>,
    pub(crate) reports: CallbackSlot<ReportListener>,
    pub(crate) leaks: CallbackSlot<LeakListener>,
    pub(crate) activity: Arc<Activity>,
    pub(crate) carried_out: RefCell<Vec<Control>>,
    /// The queue of new tasks, if tokio runs them.
    tokio: Option<Rc<SpawnQueue>>,
}

impl Shared {
    /// Derives new random generators from another seed. Existing ones go on as they are.
    pub fn reseed(&self, seed: Seed) {
        self.keys.set(Keys::new(seed));
    }

    /// Creates the state for a world with `nodes` nodes and `clients` clients.
    pub fn new(seed: Seed, nodes: u16, clients: u16) -> Rc<Self> {
        let (starts, connections) = (RefCell::default(), Cell::new(0));
        let (views, points) = Default::default();
        let keys = Cell::new(Keys::new(seed));
        Rc::new(Self {
            keys,
            nodes,
            clients,
            starts,
            connections,
            views,
            points,
            reports: CallbackSlot::default(),
            leaks: CallbackSlot::default(),
            activity: Arc::default(),
            carried_out: RefCell::default(),
            tokio: None,
        })
    }

    /// Creates the state for programs written for tokio, and the runtime that runs them.
    ///
    /// # Panics
    /// If tokio is not compiled in, or lacks its hooks. The message explains how to enable them.
    pub fn on_tokio(seed: Seed, nodes: u16, clients: u16, world: &World<Packet>) -> (Rc<Self>, Runtime) {
        let spawn_queue = Rc::default();
        let runtime = Runtime::new(world, seed, Rc::clone(&spawn_queue));
        let mut shared = Self::new(seed, nodes, clients);
        Rc::get_mut(&mut shared).expect("a newly created Rc has no other references").tokio =
            Some(spawn_queue);
        (shared, runtime)
    }

    /// Sets the listener for the views that nodes report.
    pub fn listen(&self, listener: Option<Listener>) {
        self.views.listen(listener);
    }

    /// The last view that a node has reported since it started.
    pub fn view(&self, node: NodeId) -> View {
        self.views.of(node)
    }

    /// A connection id that is unique in the world.
    pub(crate) fn next_connection(&self) -> StreamId {
        let number =
            self.connections.get().checked_add(1).expect("a world supports fewer than 2^32 connections");
        self.connections.set(number);
        StreamId(number)
    }
}

pub(crate) struct MachineState {
    pub(crate) env: SimEnv<Packet>,
    pub(crate) fs: Option<SimFs>,
    pub(crate) address: Address,
    pub(crate) shared: Rc<Shared>,
    /// How often this endpoint was started before.
    pub(crate) incarnation: u64,
    generators: Cell<u64>,
    pub(crate) datagrams: RefCell<PortTable<Rc<RefCell<DatagramInbox>>>>,
    pub(crate) packet_listener: RefCell<Option<Rc<dyn Fn()>>>,
    /// The locks that serialise appends to each file.
    pub(crate) appending: RefCell<AppendLocks>,
    pub(crate) tcp: TcpStack,
    pub(crate) unix_names: UnixNames,
    pub(crate) blocking_files: BlockingFiles,
    /// `None` until the program waits for an operator.
    pub(crate) operator: RefCell<Option<OperatorInbox>>,
    pub(crate) tokio: Option<MachineTasks>,
    /// Sends deferred while the machine is paused.
    held: RefCell<Vec<DeferredSend>>,
}

type DeferredSend = Box<dyn FnOnce(&SimEnv<Packet>)>;

impl MachineState {
    /// Spawns a task on this machine.
    pub(crate) fn spawn(&self, task: BoxedTask) {
        if let Some(tasks) = &self.tokio {
            return tasks.spawn(task);
        }
        self.env.spawn(task);
    }

    /// Whether there is such a machine.
    pub(crate) fn knows(&self, machine: Address) -> bool {
        match machine {
            Address::Node(NodeId(number)) => number <= self.shared.nodes,
            Address::Client(ClientId(number)) => number <= self.shared.clients,
        }
    }

    pub(crate) fn announce_packet(&self) {
        self.packet_listener.borrow().iter().for_each(|listener| listener());
    }

    /// Passes a send to the world, or defers it while the machine is paused. Only tokio runs the tasks of a paused
    /// machine.
    pub(crate) fn send(&self, sending: impl FnOnce(&SimEnv<Packet>) + 'static) {
        if let Some(tasks) = &self.tokio {
            if tasks.is_over() {
                return;
            }
            if self.env.is_paused() {
                return self.held.borrow_mut().push(Box::new(sending));
            }
        }
        sending(&self.env);
    }
}

/// A node or client that runs programs. The world's driver delivers incoming packets to it.
#[derive(Clone)]
pub struct Machine(pub(crate) Rc<MachineState>);

impl Machine {
    /// Starts a machine. Clients have no disk.
    pub fn start(shared: &Rc<Shared>, address: Address, env: SimEnv<Packet>, fs: Option<SimFs>) -> Self {
        shared.views.forget(address);
        let mut starts = shared.starts.borrow_mut();
        let starts = starts.entry(address).or_default();
        let incarnation = *starts;
        *starts += 1;
        Self(Rc::new(MachineState {
            env,
            fs,
            address,
            shared: Rc::clone(shared),
            incarnation,
            generators: Cell::new(0),
            datagrams: RefCell::default(),
            packet_listener: RefCell::default(),
            appending: RefCell::default(),
            tcp: TcpStack::default(),
            unix_names: UnixNames::default(),
            blocking_files: BlockingFiles::default(),
            operator: RefCell::default(),
            tokio: shared.tokio.as_ref().map(MachineTasks::new),
            held: RefCell::default(),
        }))
    }

    /// Notifies the machine that it has crashed.
    pub fn end(&self) {
        self.0.tokio.iter().for_each(MachineTasks::end);
    }

    /// Resumes the machine after a pause.
    pub fn resume(&self) {
        self.wake_for_operator();
        if !self.0.env.is_paused() {
            self.0.held.take().into_iter().for_each(|sending| sending(&self.0.env));
        }
    }

    /// Runs a program until it ends or the machine crashes.
    pub fn run(&self, program: impl Future<Output = ()> + 'static) {
        self.0.spawn(Box::pin(within(self.clone(), Box::pin(program))));
    }

    /// The handle that the machine's programs use.
    pub fn node(&self) -> Node {
        Node(local(Rc::clone(&self.0)))
    }

    /// Delivers a packet.
    pub fn receive(&self, from: Address, packet: Packet) {
        match packet {
            Packet::Datagram { from: port, to, data } => {
                self.0.receive_datagram((ip_of(from), port).into(), (ip_of(self.0.address), to).into(), data);
            }
            Packet::Segment(segment) => self.0.receive_segment(from, segment),
        }
        self.0.announce_packet();
    }

    /// A stream to another machine broke.
    pub fn disconnected(&self, peer: Address, stream: StreamId) {
        self.0.connection_broke(peer, stream);
        self.0.announce_packet();
    }
}

/// The machine on which a program runs. A clone is another handle on the same one.
#[derive(Clone)]
pub struct Node(pub(crate) ThreadBound<Rc<MachineState>>);

impl Node {
    /// The machine on which the caller runs.
    ///
    /// # Panics
    /// Outside of a program of a simulated machine.
    pub fn current() -> Self {
        crate::task::current()
    }

    /// Its number among the nodes, or among the clients, from 1.
    pub fn number(&self) -> u16 {
        match self.0.address {
            Address::Node(node) => node.0,
            Address::Client(client) => client.0,
        }
    }

    /// The node's id, or `None` for a client.
    pub fn id(&self) -> Option<NodeId> {
        match self.0.address {
            Address::Node(node) => Some(node),
            Address::Client(_) => None,
        }
    }

    /// Its IP address.
    pub fn ip(&self) -> IpAddr {
        ip_of(self.0.address)
    }

    /// How many nodes there are. Clients are not among them.
    pub fn nodes(&self) -> u16 {
        self.0.shared.nodes
    }

    /// The IP addresses of all nodes but this one, in order.
    pub fn others(&self) -> impl Iterator<Item = IpAddr> + use<> {
        let me = self.0.address;
        (1..=self.nodes())
            .map(|number| Address::Node(NodeId(number)))
            .filter(move |node| *node != me)
            .map(ip_of)
    }

    /// The machine's wall clock, which may jump. Use [`Instant`](crate::time::Instant) to measure elapsed time.
    pub fn clock(&self) -> Time {
        self.0.env.now()
    }

    /// The time from the Unix epoch to the zero of [`clock`](Self::clock).
    pub fn start_date(&self) -> std::time::Duration {
        self.0.env.start_date()
    }

    /// See [`SimEnv::wake_at_clock_jump`].
    pub fn wake_at_clock_jump(&self, waker: &std::task::Waker) {
        self.0.env.wake_at_clock_jump(waker);
    }

    /// The node's disk, without the layer of [`fs`](crate::fs). A client has none.
    pub fn disk(&self) -> Option<SimFs> {
        self.0.fs.clone()
    }

    /// All nodes and clients.
    pub fn machines(&self) -> impl Iterator<Item = Address> + use<> {
        let clients = (1..=self.0.shared.clients).map(|number| Address::Client(ClientId(number)));
        (1..=self.nodes()).map(|number| Address::Node(NodeId(number))).chain(clients)
    }

    /// Records an event of this machine: its words go into the digest, its text into the trace.
    pub fn note(&self, words: &[u64], text: impl FnOnce() -> String) {
        self.0.env.note(words, text);
    }

    pub(crate) fn machine(&self) -> Machine {
        Machine(Rc::clone(&self.0))
    }

    /// A random generator derived from the seed. Each call returns a different stream.
    pub fn rng(&self) -> ChaCha8Rng {
        let ordinal = self.0.generators.get();
        self.0.generators.set(ordinal + 1);
        let machine = match self.0.address {
            Address::Node(node) => u64::from(node.0),
            Address::Client(client) => 1 << 16 | u64::from(client.0),
        };
        // Build a unique id for the random stream: 17 bits identify the machine, 23 count its restarts, and 24 count
        // the calls of this method.
        let entity = machine << 47 | self.0.incarnation << 24 | ordinal;
        self.0.shared.keys.get().stream(Purpose::new("program"), entity)
    }

    /// A random number derived from the seed. It works with any version of `rand` in the caller's crate.
    pub fn random(&self) -> u64 {
        self.rng().next_u64()
    }
}

/// As `n2` or `c5`.
impl fmt::Display for Node {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.address.fmt(f)
    }
}

impl fmt::Debug for Node {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Node({self})")
    }
}

impl fmt::Debug for Machine {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Machine({})", self.node())
    }
}
