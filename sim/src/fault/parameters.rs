//! The parameters of faults in a plan: targets, duration, measures and settings.

use std::time::Duration;

use contract::NodeId;
use serde::{Deserialize, Serialize};

use crate::config::{Groups, Links};

/// The kind of target that a fault has.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Scope {
    /// Groups of nodes, or a shape of them: the key `groups`.
    Groups,
    /// The links of nodes, or all: the key `target`.
    Links,
    /// Nodes, each by itself: the key `target`.
    Nodes,
}

/// How long a fault lasts.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Length {
    /// As long as `for` says.
    For,
    /// Until the node comes back, `restart-after` it went down.
    Restart,
    /// It is instantaneous, and its effect stays.
    Instant,
}

/// The disk or clock guarantee that a fault can break.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Harm {
    /// None.
    None,
    /// The disk fails, but the node can detect it.
    Fails,
    /// Durable data may be lost or unreadable.
    Loses,
    /// Data may be lost if the setting has this value. Otherwise the node sees an error.
    LosesIf(Setting, Word),
    /// The clock drifts by this measure.
    Drifts(Measure),
    /// The clock stops if the setting has this value.
    StopsIf(Setting, Word),
}

/// The unit of a measure, as used in plans.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Unit {
    /// A share of a whole, 0 to 1.
    Share,
    /// A factor above 0.
    Times,
    /// Seconds.
    Seconds,
    /// Parts per million, either way.
    Ppm,
    /// Bytes per second.
    BytesPerSecond,
    /// Bytes.
    Bytes,
    /// A count.
    Count,
}

/// Defines an enum with the names that scenarios and plans use.
macro_rules! words {
    ($(#[$meta:meta])* $words:ident { $($(#[$about:meta])* $word:ident $name:literal,)* }) => {
        $(#[$meta])*
        #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
        pub enum $words {
            $($(#[$about])* #[serde(rename = $name)] $word,)*
        }

        impl $words {
            /// All values.
            pub const ALL: [Self; [$($name),*].len()] = [$(Self::$word),*];

            /// Its name in scenarios.
            pub fn name(self) -> &'static str {
                match self { $(Self::$word => $name),* }
            }
        }
    };
}

/// Defines fault-specific keys, each with a one-line description.
macro_rules! parameters {
    ($(#[$meta:meta])* $keys:ident {
        $($(#[doc = $about:literal])+ $key:ident $name:literal,)*
    }) => {
        words! { $(#[$meta])* $keys { $($(#[doc = $about])+ $key $name,)* } }

        impl $keys {
            /// A one-line description.
            pub fn about(self) -> &'static str {
                match self { $(Self::$key => concat!($($about),+).trim_ascii()),* }
            }
        }
    };
}

parameters! {
    /// A quantity that some faults have.
    Measure {
        /// The share of messages, requests, sectors, visits or basic blocks affected.
        Share "share",
        /// The slowdown, as a multiple of normal time.
        Factor "factor",
        /// The added delay, the clock jump's size, or the longest stall.
        By "by",
        /// Clock drift in parts per million; negative is slower.
        Drift "drift",
        /// The bandwidth of a throttled link.
        Bandwidth "bandwidth",
        /// The size of a link's queue, in bytes.
        Queue "queue",
        /// The free space left on the disk.
        Left "left",
        /// The number of damaged sector clusters.
        Clusters "clusters",
        /// The maximum number of sectors per cluster.
        Sectors "sectors",
    }
}

impl Measure {
    /// The measure's unit.
    pub fn unit(self) -> Unit {
        match self {
            Self::Share => Unit::Share,
            Self::Factor => Unit::Times,
            Self::By => Unit::Seconds,
            Self::Drift => Unit::Ppm,
            Self::Bandwidth => Unit::BytesPerSecond,
            Self::Queue | Self::Left => Unit::Bytes,
            Self::Clusters | Self::Sectors => Unit::Count,
        }
    }
}

parameters! {
    /// A choice that some faults have.
    Setting {
        /// Whether partitions `drop` or `hold` messages in flight.
        InFlight "in-flight",
        /// The targets' affected links: `in`, `out` or `both`.
        Direction "direction",
        /// Whether the clock jumps `forward` or `back`.
        Way "way",
        /// Whether a paused node's clock `runs` or `stops`.
        Clock "clock",
        /// The operations that fail: `reads`, `writes` or `both`.
        Side "side",
        /// How fsync fails: like `ext4-ordered`, `ext4-data` or `btrfs`.
        Manner "manner",
        /// `add`, `remove` or `set` voters; make learners (`learn`) or witnesses (`witness`).
        Change "change",
    }
}

words! {
    /// A value of a setting.
    #[expect(missing_docs, reason = "each means what the setting says")]
    Word {
        Drop "drop",
        Hold "hold",
        In "in",
        Out "out",
        Both "both",
        Forward "forward",
        Back "back",
        Runs "runs",
        Stops "stops",
        Reads "reads",
        Writes "writes",
        Ext4Ordered "ext4-ordered",
        Ext4Data "ext4-data",
        Btrfs "btrfs",
        Add "add",
        Remove "remove",
        Learn "learn",
        Witness "witness",
        Set "set",
    }
}

/// A fault's parameters, with every random choice made.
pub trait Parameters {
    /// A measure of the fault, in its unit.
    fn measure(&self, measure: Measure) -> f64;
    /// A setting of the fault.
    fn setting(&self, setting: Setting) -> Word;
    /// How long it lasts.
    fn lasts(&self) -> Duration;
}

impl dyn Parameters + '_ {
    /// The share that it strikes, in parts per million.
    pub(super) fn ppm(&self) -> u32 {
        (self.measure(Measure::Share) * 1e6).round() as u32
    }

    /// How many times as long things take, in thousandths.
    pub(super) fn permille(&self) -> u32 {
        (self.measure(Measure::Factor) * 1e3).round().max(1.0) as u32
    }

    pub(super) fn by(&self) -> Duration {
        Duration::from_secs_f64(self.measure(Measure::By))
    }

    pub(super) fn whole(&self, measure: Measure) -> u64 {
        self.measure(measure).round() as u64
    }
}

/// A fault's targets, resolved when it strikes.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Struck {
    /// These nodes.
    Nodes(Vec<NodeId>),
    /// These links.
    Links(Links),
    /// All links between different groups.
    Groups(Groups),
    /// Links of a shape.
    Shape(Vec<Links>),
}

/// The target of one concrete fault: a single node, or everything struck.
pub(super) trait FaultTarget: Sized {
    /// Whether it is several nodes.
    const SEVERAL: bool = false;

    fn among(struck: Struck) -> Vec<Self>;

    /// The one node that the fault is about, if it is about one.
    fn node(&self) -> Option<NodeId> {
        None
    }
}

impl FaultTarget for NodeId {
    fn among(struck: Struck) -> Vec<Self> {
        Vec::<Self>::among(struck).concat()
    }

    fn node(&self) -> Option<NodeId> {
        Some(*self)
    }
}

impl FaultTarget for Vec<NodeId> {
    const SEVERAL: bool = true;

    fn among(struck: Struck) -> Vec<Self> {
        match struck {
            Struck::Nodes(nodes) if nodes.is_empty() => Vec::new(),
            Struck::Nodes(nodes) => vec![nodes],
            other => unreachable!("a node fault needs nodes as its target, but got {other:?}"),
        }
    }
}

impl FaultTarget for Links {
    fn among(struck: Struck) -> Vec<Self> {
        match struck {
            Struck::Links(links) => vec![links],
            other => unreachable!("a link fault needs links as its target, but got {other:?}"),
        }
    }
}

impl FaultTarget for Struck {
    fn among(struck: Struck) -> Vec<Self> {
        vec![struck]
    }
}
