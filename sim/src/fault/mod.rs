//! Faults, as plain values that a plan can carry and a replay can fire again.
//!
//! To add one, write a file here with `planned`, which builds it from a plan, and `apply`, which injects it. Then add
//! its `mod`, and an entry at the end of the [table](crate::faults). `UndoAction` lists the ways to end a fault. The
//! table generates the kinds that scenarios and plans accept, with their keys, usual ranges and reference. A fault that
//! is never injected costs nothing and shifts no draw.

pub(crate) mod bit_rot;
mod client_pause;
pub(crate) mod clock_drift;
pub(crate) mod clock_jump;
pub(crate) mod corrupt;
pub(crate) mod crash;
pub(crate) mod cut;
pub(crate) mod disk_stall;
pub(crate) mod duplicate;
mod file_call;
pub(crate) mod garbage;
pub(crate) mod io_error;
pub(crate) mod kill;
pub(crate) mod latent_sector;
pub(crate) mod loss;
pub(crate) mod lost_file;
pub(crate) mod lost_write;
pub(crate) mod lying_flush;
pub(crate) mod misdirected_write;
pub(crate) mod no_space;
mod parameters;
pub(crate) mod partition;
pub(crate) mod pause;
pub(crate) mod redeliver;
pub(crate) mod reorder;
pub(crate) mod rollback;
pub(crate) mod short_read;
pub(crate) mod slow_cpu;
pub(crate) mod slow_disk;
pub(crate) mod slow_link;
pub(crate) mod slow_node;
pub(crate) mod swizzle;
pub(crate) mod sync_error;
pub(crate) mod throttle;
pub(crate) mod wipe;

use std::collections::BTreeMap;
use std::fmt::{self, Write as _};
use std::rc::Rc;

use contract::NodeId;
use serde::{Deserialize, Serialize};

pub use self::client_pause::ClientPause;
pub use self::file_call::FileCall;
use self::parameters::FaultTarget;
pub use self::parameters::{Harm, Length, Measure, Parameters, Scope, Setting, Struck, Unit, Word};
use crate::config::Links;
use crate::crash_states::Image;
use crate::digest::{DigestEventKind, content_hash};
use crate::disk::faults::{DiskFault, DiskFaultId};
use crate::kernel::{Incarnation, KernelState};
use crate::network::PartitionId;
use crate::network::blocks::{Blocking, ParkedMessage};
use crate::network::disturb::{LinkDisturbance, LinkDisturbanceId};
use crate::queue::QueuedEventKind;
use crate::rng::Keys;
use crate::tap::Sight;
use crate::world::World;

/// The table of faults. Calls the named macro with the entries, followed by any further arguments.
///
/// An entry lists:
///
/// - the kind, its name, its file and its type;
/// - its scope, length and harm;
/// - its measures, each with its usual range in its unit;
/// - its settings, each with its values, the default first;
/// - a one-line description.
///
/// Measures that a scenario omits, and all in a swarm, are drawn from the usual range. The ranges are assumptions. They
/// are wide enough to expose bugs, and surround known figures (disks fail and rot in clusters: Bairavasundaram and
/// others, FAST'08; crystals drift by up to 200 ppm).
///
/// Add new entries at the end: digests depend on a fault's position.
#[macro_export]
macro_rules! faults {
    ($with:ident $($more:tt)*) => {
        $with! {
            Partition { "partition" partition::Partition, Groups, For, None, [], [InFlight: Drop Hold],
                "groups of nodes cannot reach each other" }
            Clog { "clog" cut::Cut, Links, For, None, [], [Direction: Both In Out],
                "links hold messages until the fault ends" }
            Swizzle { "swizzle" swizzle::Swizzle, Nodes, For, None, [], [],
                "clogs nodes in turn, frees them in random order" }
            Loss { "loss" loss::Loss, Links, For, None, [Share 0.05 to 0.5], [Direction: Both In Out],
                "links drop some messages" }
            Duplicate { "duplicate" duplicate::Duplicate, Links, For, None,
                [Share 0.05 to 0.5], [Direction: Both In Out],
                "links deliver some datagrams twice" }
            Corrupt { "corrupt" corrupt::Corrupt, Links, For, None, [Share 0.01 to 0.2], [Direction: Both In Out],
                "some messages fail their checksum and are dropped" }
            Reorder { "reorder" reorder::Reorder, Links, For, None,
                [Share 0.1 to 0.8, By 0.001 to 0.05], [Direction: Both In Out],
                "links delay some messages, so others overtake them" }
            SlowLink { "slow-link" slow_link::SlowLink, Links, For, None,
                [Factor 2.0 to 20.0, By 0.0 to 0.02], [Direction: Both In Out],
                "link latency is multiplied, plus a fixed delay" }
            SlowNode { "slow-node" slow_node::SlowNode, Nodes, For, None, [Factor 2.0 to 20.0], [],
                "all links of a node slow down" }
            Throttle { "throttle" throttle::Throttle, Links, For, None,
                [Bandwidth 50e3 to 5e6, Queue 65536.0 to 1048576.0], [Direction: Both In Out],
                "links have limited bandwidth; full queues drop messages" }
            Crash { "crash" crash::Crash, Nodes, Restart, None, [], [],
                "a node loses power and may lose un-flushed writes" }
            Kill { "kill" kill::Kill, Nodes, Restart, None, [], [],
                "a node's process dies; the page cache survives" }
            Wipe { "wipe" wipe::Wipe, Nodes, Restart, Loses, [], [],
                "a node crashes and loses its disk" }
            Pause { "pause" pause::Pause, Nodes, For, StopsIf(Setting::Clock, Word::Stops), [], [Clock: Runs Stops],
                "a node freezes, as in a long garbage collection" }
            SlowCpu { "slow-cpu" slow_cpu::SlowCpu, Nodes, For, None, [Factor 2.0 to 20.0, By 0.00001 to 0.001], [],
                "a node takes longer to process each message" }
            ClockJump { "clock-jump" clock_jump::ClockJump, Nodes, Instant, None,
                [By 0.001 to 10.0], [Way: Forward Back],
                "a node's clock jumps forward or back" }
            ClockDrift { "clock-drift" clock_drift::ClockDrift, Nodes, For, Drifts(Measure::Drift),
                [Drift -500.0 to 500.0], [],
                "a node's clock runs fast or slow" }
            IoError { "io-error" io_error::IoError, Nodes, For, Fails,
                [Share 0.001 to 0.1], [Side: Both Reads Writes],
                "some disk reads and writes fail with EIO" }
            SyncError { "sync-error" sync_error::SyncError, Nodes, For, LosesIf(Setting::Manner, Word::Ext4Data),
                [Share 0.05 to 1.0], [Manner: Ext4Ordered Btrfs Ext4Data],
                "some fsyncs fail but mark their pages clean" }
            LatentSector { "latent-sector" latent_sector::LatentSector, Nodes, Instant, Loses,
                [Clusters 1.0 to 4.0, Sectors 1.0 to 8.0], [],
                "clusters of sectors become unreadable" }
            BitRot { "bit-rot" bit_rot::BitRot, Nodes, Instant, Loses, [Clusters 1.0 to 4.0, Sectors 1.0 to 8.0], [],
                "clusters of sectors are silently corrupted" }
            LostWrite { "lost-write" lost_write::LostWrite, Nodes, For, Loses, [Share 0.001 to 0.1], [],
                "some writes are acknowledged but never stored" }
            MisdirectedWrite { "misdirected-write" misdirected_write::MisdirectedWrite, Nodes, For, Loses,
                [Share 0.001 to 0.05], [],
                "some writes land in the wrong place" }
            Garbage { "garbage" garbage::Garbage, Nodes, For, Fails, [Share 0.1 to 1.0], [],
                "a power loss leaves garbage in some un-flushed sectors" }
            LyingFlush { "lying-flush" lying_flush::LyingFlush, Nodes, For, Loses, [], [],
                "flushes succeed but make nothing durable" }
            NoSpace { "no-space" no_space::NoSpace, Nodes, For, Fails, [Left 0.0 to 262144.0], [],
                "a disk is full" }
            ShortRead { "short-read" short_read::ShortRead, Nodes, For, Fails, [Share 0.05 to 0.5], [],
                "some reads return too few bytes" }
            DiskStall { "disk-stall" disk_stall::DiskStall, Nodes, For, None, [], [],
                "disk requests hang until the fault ends" }
            SlowDisk { "slow-disk" slow_disk::SlowDisk, Nodes, For, None, [Factor 2.0 to 50.0], [],
                "disk requests take several times as long" }
            Rollback { "rollback" rollback::Rollback, Nodes, For, Loses, [], [],
                "at the end, a node restarts on a copy of its disk from the beginning" }
            LostFile { "lost-file" lost_file::LostFile, Nodes, Restart, Loses, [], [],
                "a node crashes and loses one file or folder" }
            Redeliver { "redeliver" redeliver::Redeliver, Nodes, Instant, None, [Share 0.1 to 1.0, By 0.0 to 0.01], [],
                "copies of old datagrams reach a node, even from before its restarts" }
            $($more)*
        }
    };
}

/// One fault's entry in the [table](crate::faults).
#[derive(Clone, Copy, Debug)]
#[non_exhaustive]
pub struct Row {
    /// Its name in scenarios.
    pub name: &'static str,
    /// One line about it.
    pub about: &'static str,
    /// The kind of target.
    pub scope: Scope,
    /// How long it lasts.
    pub length: Length,
    /// The guarantee that it can break.
    pub harm: Harm,
    /// Whether it acts on several nodes together. A swarm then targets all nodes.
    pub of_several: bool,
    /// Its measures, each with its usual minimum and maximum.
    pub measures: &'static [(Measure, f64, f64)],
    /// Its settings and their values. The first value is the default.
    pub settings: &'static [(Setting, &'static [Word])],
    planned: fn(Struck, &dyn Parameters) -> Planned,
}

/// Concrete faults, each with its node if it targets a single one.
pub type Planned = Vec<(Fault, Option<NodeId>)>;

impl Row {
    /// Builds the concrete faults for these targets and parameters.
    pub fn faults(&self, struck: Struck, with: &dyn Parameters) -> Planned {
        let mut faults = (self.planned)(struck, with);
        // Partitioning too few nodes can produce a `Cut` fault that cuts no links. Drop such faults.
        faults.retain(|(fault, _)| !matches!(fault, Fault::Cut(cut) if cut.links.is_empty()));
        faults
    }
}

fn planned<W: FaultTarget, F: Into<Fault>>(
    one: impl Fn(W, &dyn Parameters) -> F,
    struck: Struck,
    with: &dyn Parameters,
) -> Planned {
    let each = W::among(struck).into_iter().map(|target| (target.node(), one(target, with).into()));
    each.map(|(node, fault)| (fault, node)).collect()
}

const fn is_of_several<W: FaultTarget, F>(_: fn(W, &dyn Parameters) -> F) -> bool {
    W::SEVERAL
}

macro_rules! world {
    ($($kind:ident {
        $name:literal $file:ident::$fault:ident, $scope:ident, $length:ident, $harm:ident$(($($if:expr),+))?,
        [$($measure:ident $least:literal to $most:literal),*], [$($setting:ident: $($word:ident)+),*],
        $about:literal
    })*) => {
        $(pub use self::$file::$fault;)*

        /// A concrete fault: it names nodes, never roles. Its `Display` is one line.
        #[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
        #[serde(rename_all = "kebab-case")]
        pub enum Fault {
            $(#[doc = concat!("`", $name, "`: ", $about, ".")] $fault($fault),)*
            /// `pause`, with a client as its target.
            ClientPause(ClientPause),
        }

        $(impl From<$fault> for Fault {
            fn from(fault: $fault) -> Self {
                Self::$fault(fault)
            }
        })*

        impl fmt::Display for Fault {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                match self { $(Self::$fault(fault) => fault.fmt(f),)* Self::ClientPause(pause) => pause.fmt(f) }
            }
        }

        impl Fault {
            fn apply<M>(&self, world: &World<M>) -> Injected {
                match self {
                    $(Self::$fault(fault) => fault.apply(world),)*
                    Self::ClientPause(pause) => pause.apply(world),
                }
            }
        }

        /// The entries of the [table](crate::faults).
        pub const FAULTS: &[Row] = &[$(Row {
            name: $name,
            about: $about,
            scope: Scope::$scope,
            length: Length::$length,
            harm: Harm::$harm$(($($if),+))?,
            of_several: is_of_several($fault::planned),
            measures: &[$((Measure::$measure, $least, $most)),*],
            settings: &[$((Setting::$setting, &[$(Word::$word),+])),*],
            planned: |struck, with| planned($fault::planned, struck, with),
        }),*];
    };
}

faults!(world);

/// A handle that ends an injected fault.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[must_use = "a fault stays in force until it is healed"]
pub enum Injected {
    /// Nothing to end: nothing happened, or it is over already.
    Nothing,
    /// Links are blocked.
    Partition(PartitionId),
    /// A node is down.
    Crash(NodeId),
    /// Anything else.
    Fault(FaultId),
}

/// Names a fault that is in force.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct FaultId(u64);

/// How a fault is undone.
#[derive(Debug)]
pub(crate) enum UndoAction {
    RemoveDisturbance(LinkDisturbanceId),
    Swizzle(u64),
    Resume(Incarnation),
    Set(u32, NodeProperty),
    DiskFault(NodeId, DiskFaultId),
    Restore(NodeId, Image),
}

/// A node property that a fault overrides, with a value.
#[derive(Clone, Copy, Debug)]
pub(crate) enum NodeProperty {
    /// The CPU cost; see [`crate::gate`].
    Computing(Option<(u64, u64)>),
    /// How far its clock's rate is off, in parts per billion.
    Drift(i64),
}

impl NodeProperty {
    fn is_same_kind(self, other: Self) -> bool {
        std::mem::discriminant(&self) == std::mem::discriminant(&other)
    }
}

/// The faults in force.
#[derive(Debug)]
pub(crate) struct ActiveFaults {
    pub(crate) keys: Keys,
    in_force: BTreeMap<u64, UndoAction>,
    begun: u64,
    swizzles: BTreeMap<u64, swizzle::CloggedNodes>,
}

impl ActiveFaults {
    pub(crate) fn new(keys: Keys) -> Self {
        Self { keys, in_force: BTreeMap::new(), begun: 0, swizzles: BTreeMap::new() }
    }

    fn begin(&mut self, undo: impl FnOnce(u64) -> UndoAction) -> (Injected, u64) {
        self.begun += 1;
        self.in_force.insert(self.begun, undo(self.begun));
        (Injected::Fault(FaultId(self.begun)), self.begun)
    }
}

impl KernelState {
    fn fault_event(&mut self, what: u64, text: impl FnOnce() -> String) {
        self.digest.event(DigestEventKind::Fault, [self.now.0, what]);
        self.trace(|_, line| write!(line, "fault {}", text()));
    }

    pub(crate) fn block(&mut self, links: Vec<Links>, blocking: Blocking) -> PartitionId {
        let addresses = self.network.addresses().to_vec();
        self.network.blocks.add(links, blocking, &addresses)
    }

    /// Removes a block. Messages that no other block holds arrive now, in order.
    pub(crate) fn unblock(&mut self, id: PartitionId) {
        let addresses = self.network.addresses().to_vec();
        for ParkedMessage { is_stream, ticket, .. } in self.network.blocks.remove(id, &addresses) {
            let topic = if is_stream { QueuedEventKind::Stream } else { QueuedEventKind::Message };
            self.queue.push(self.now, 0, topic, ticket);
        }
    }

    /// Sets a node property and returns its previous value.
    fn set(&mut self, node: u32, to: NodeProperty) -> NodeProperty {
        match to {
            NodeProperty::Computing(slow) => NodeProperty::Computing(self.gates.slow(node, slow)),
            NodeProperty::Drift(ppb) => {
                let clock = &mut self.endpoints[node as usize].clock;
                let before = clock.drift_ppb();
                clock.set_drift(self.now, ppb);
                NodeProperty::Drift(before)
            }
        }
    }

    /// Begins a fault that overrides a node property.
    fn begin_setting(&mut self, node: NodeId, to: NodeProperty) -> Injected {
        let node = self.index(node.into());
        let before = self.set(node, to);
        self.faults.begin(|_| UndoAction::Set(node, before)).0
    }

    /// Restores a node property. If a later active fault overrides the same property, its value stays, and it restores
    /// `before` when it ends.
    fn set_back(&mut self, number: u64, node: u32, before: NodeProperty) {
        let later = self.faults.in_force.range_mut(number..).find_map(|(_, later)| match later {
            UndoAction::Set(other, found) if *other == node && found.is_same_kind(before) => Some(found),
            _ => None,
        });
        match later {
            Some(found) => *found = before,
            None => drop(self.set(node, before)),
        }
    }
}

impl<M> World<M> {
    /// Injects a fault now.
    pub fn inject(&self, fault: &Fault) -> Injected {
        // Record the fault in the digest and the trace. Skip the kinds whose `apply` already records them.
        if !matches!(
            fault,
            Fault::Partition(_) | Fault::Cut(_) | Fault::Crash(_) | Fault::Kill(_) | Fault::ClientPause(_)
        ) {
            let state = &mut *self.kernel().state.borrow_mut();
            state.fault_event(content_hash(fault), || fault.to_string());
        }
        let injected = fault.apply(self);
        self.kernel().state.borrow_mut().show(|_| Sight::Injected(fault, injected));
        injected
    }

    /// Confines `bit-rot`, `latent-sector` and `lost-file` on a node to these paths of its disk, until a call with `None`.
    pub fn confine_damage(&self, node: NodeId, paths: Option<Vec<Rc<str>>>) {
        self.kernel().state.borrow_mut().disks[node.slot()].damage_targets = paths;
    }

    /// Ends a fault. Returns the restarted node, if any, whose software the caller must start. Ending a fault twice
    /// does nothing, except that it panics for a partition.
    pub fn recover(&self, injected: Injected) -> Option<NodeId> {
        self.kernel().state.borrow_mut().show(|_| Sight::Recovered(injected));
        match injected {
            Injected::Nothing => None,
            Injected::Partition(partition) => {
                self.heal(partition);
                None
            }
            Injected::Crash(node) => {
                self.restart(node);
                Some(node)
            }
            Injected::Fault(FaultId(number)) => self.undo(number),
        }
    }

    fn undo(&self, number: u64) -> Option<NodeId> {
        let mut state = self.kernel().state.borrow_mut();
        let (undo, now) = (state.faults.in_force.remove(&number)?, state.now);
        state.digest.event(DigestEventKind::FaultEnds, [now.0, number]);
        state.trace(|_, line| write!(line, "fault {number} ends"));
        match undo {
            UndoAction::RemoveDisturbance(id) => state.network.remove_disturbance(id),
            UndoAction::Swizzle(number) => state.end_swizzle(number),
            UndoAction::Resume(paused) => state.resume(paused),
            UndoAction::Set(node, before) => state.set_back(number, node, before),
            UndoAction::DiskFault(node, id) => state.end_disk_fault(node, id),
            UndoAction::Restore(node, backup) => {
                drop(state);
                return self.restore(node, backup);
            }
        }
        None
    }

    /// Cuts the power of a node, and its disk is empty afterwards.
    pub fn wipe(&self, node: NodeId) {
        self.crash(node);
        let state = &mut *self.kernel().state.borrow_mut();
        state.disks[node.slot()].wipe();
    }

    fn disturb(&self, links: &Links, disturbance: LinkDisturbance) -> Injected {
        let state = &mut *self.kernel().state.borrow_mut();
        let id = state.network.disturb(links.clone(), disturbance);
        state.faults.begin(|_| UndoAction::RemoveDisturbance(id)).0
    }

    fn disk_fault(&self, node: NodeId, disk_fault: DiskFault) -> Injected {
        let state = &mut *self.kernel().state.borrow_mut();
        let id = state.begin_disk_fault(node, disk_fault);
        state.faults.begin(|_| UndoAction::DiskFault(node, id)).0
    }

    fn damage(&self, node: NodeId, clusters: u32, sectors: u32, unreadable: bool) {
        let state = &mut *self.kernel().state.borrow_mut();
        state.disks[node.slot()].catch_up(state.now);
        state.stats.disk_troubles += state.disks[node.slot()].damage(clusters, sectors, unreadable);
    }
}
