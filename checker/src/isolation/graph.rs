//! The dependency graph of transactions.

/// Why one transaction precedes another in every order that explains the observations.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(super) enum Dependency {
    /// It installed a version of the key, the other the next one, with this value.
    Ww {
        /// The key.
        key: u64,
        /// What the other wrote.
        value: u64,
    },
    /// It installed the version of the key that the other read; this value was the last in it.
    Wr {
        /// The key.
        key: u64,
        /// What it wrote.
        value: u64,
    },
    /// It read a version of the key, the other installed the next one, with this value.
    Rw {
        /// The key.
        key: u64,
        /// What the other wrote.
        value: u64,
    },
    /// Like `Rw`, but inferred: the writer of the version read precedes the other transaction in process order or in
    /// real time.
    RwInTime {
        /// The key.
        key: u64,
        /// What the other wrote.
        value: u64,
        /// Whether process order implies it.
        in_process: bool,
    },
    /// It came before in the same process.
    Process,
    /// It had returned when the other was invoked.
    RealTime,
    /// An edge out of a gate ([`FanOut`](super::fan::FanOut)). If it ends at a transaction, that transaction wrote this
    /// value.
    On {
        /// What the other wrote.
        value: u64,
    },
}

impl Dependency {
    /// Which set of kinds this one is in.
    pub(super) fn kind(self) -> DependencyKinds {
        match self {
            Self::Ww { .. } => DependencyKinds::WW,
            Self::Wr { .. } => DependencyKinds::WR,
            Self::Rw { .. } => DependencyKinds::RW,
            Self::RwInTime { in_process: true, .. } => DependencyKinds::RW_PROCESS,
            Self::RwInTime { in_process: false, .. } => DependencyKinds::RW_REAL_TIME,
            Self::Process => DependencyKinds::PROCESS,
            Self::RealTime => DependencyKinds::REAL_TIME,
            Self::On { .. } => DependencyKinds::ON,
        }
    }

    /// The same dependency, continued through a gate to the writer of `value`.
    pub(super) fn on_to(self, value: u64) -> Self {
        match self {
            Self::Ww { key, .. } => Self::Ww { key, value },
            Self::Rw { key, .. } => Self::Rw { key, value },
            other => unreachable!("only ww and rw edges may enter an auxiliary fan-out node, got {other:?}"),
        }
    }
}

/// A set of kinds of dependencies.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct DependencyKinds(u8);

impl DependencyKinds {
    pub(super) const NONE: Self = Self(0);
    pub(super) const WW: Self = Self(1);
    pub(super) const WR: Self = Self(2);
    pub(super) const RW: Self = Self(4);
    pub(super) const PROCESS: Self = Self(8);
    pub(super) const REAL_TIME: Self = Self(16);
    /// An edge out of a gate, which every walk may take.
    pub(super) const ON: Self = Self(32);

    /// An `rw` that needs the order of processes.
    pub(super) const RW_PROCESS: Self = Self(64);
    /// An `rw` that needs real-time order.
    pub(super) const RW_REAL_TIME: Self = Self(128);
    /// All kinds of `rw`.
    pub(super) const READS: Self = Self::RW.and(Self::RW_PROCESS).and(Self::RW_REAL_TIME);

    pub(super) const fn and(self, others: Self) -> Self {
        Self(self.0 | others.0)
    }

    pub(super) fn has(self, one: Self) -> bool {
        self.0 & one.0 != 0
    }
}

/// A dependency between two transactions.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Edge {
    pub(super) from: u32,
    pub(super) to: u32,
    pub(super) why: Dependency,
}

impl Edge {
    /// Describes the dependency. `wrote` is the verb for a write.
    pub(super) fn sentence(&self, wrote: &str) -> String {
        let Self { from, to, why } = self;
        match why {
            Dependency::Ww { key, value } => {
                format!("T{from} {wrote} to {key} before T{to} {wrote} {value} to it")
            }
            Dependency::Wr { key, value } => format!("T{to} read of {key} what T{from} {wrote}: {value}"),
            Dependency::Rw { key, value } | Dependency::RwInTime { key, value, .. } => {
                format!("T{from} read {key} before T{to} {wrote} {value} to it")
            }
            Dependency::Process => format!("T{from} came before T{to} in its process"),
            Dependency::RealTime => format!("T{from} had returned when T{to} was invoked"),
            Dependency::On { .. } => {
                unreachable!("auxiliary fan-out nodes must be removed from a cycle before it is printed")
            }
        }
    }
}

/// Dependencies, as they are found.
#[derive(Default)]
pub(super) struct EdgeList {
    pub(super) all: Vec<Edge>,
    /// How many transactions and gates there are.
    pub(super) nodes: u32,
}

/// All dependencies, indexed by their source transaction or gate.
pub(super) struct DependencyGraph {
    edges: Vec<Edge>,
    /// The index of each node's first edge, plus an end marker.
    starts: Vec<u32>,
}

impl DependencyGraph {
    /// `nodes` counts transactions and gates.
    pub(super) fn new(nodes: usize, mut edges: Vec<Edge>) -> Self {
        edges.sort_unstable();
        edges.dedup();
        let mut starts = vec![0; nodes + 1];
        for edge in &edges {
            assert!(edge.from != edge.to, "a transaction must not depend on itself");
            starts[edge.from as usize + 1] += 1;
        }
        for at in 0..nodes {
            starts[at + 1] += starts[at];
        }
        Self { edges, starts }
    }

    pub(super) fn nodes(&self) -> usize {
        self.starts.len() - 1
    }

    pub(super) fn from(&self, node: u32) -> &[Edge] {
        let at = node as usize;
        &self.edges[self.starts[at] as usize..self.starts[at + 1] as usize]
    }
}
