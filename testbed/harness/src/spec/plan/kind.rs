//! The kinds of faults: the [table](sim::faults) of the world's faults, operator requests, and faults within programs.
//!
//! These rows define the keys of scenarios with their errors and schema, the choices of a swarm, the harm that the
//! fault limit counts, and the output of `seedbed list faults`.
//!
//! `cargo xtask matrix` shows that each fault of the world has an effect. Each has a scenario in `scenarios/faults/`
//! that fails with the fault and a planted bug together, and passes without either one.

use std::fmt;

use rand::Rng;
use rand_chacha::ChaCha8Rng;
use serde::{Deserialize, Serialize};
use sim::fault::{FAULTS, Harm, Row};
pub use sim::fault::{Length, Measure, Scope, Setting, Unit, Word};

use super::{Action, Draw, Drawable, Measures, Settings, Target, Targets};

/// The description of a kind.
#[derive(Clone, Copy, Debug)]
pub struct KindInfo {
    /// The kind.
    pub kind: Kind,
    /// Its name in scenarios.
    pub name: &'static str,
    /// One line about it.
    pub about: &'static str,
    /// The type of its targets.
    pub scope: Scope,
    /// How long it lasts.
    pub length: Length,
    /// Its measures, each with its usual minimum and maximum.
    pub measures: &'static [(Measure, f64, f64)],
    /// Its settings, each with its allowed values. The first value is the default.
    pub settings: &'static [(Setting, &'static [Word])],
}

macro_rules! kinds {
    (
        $($fault:ident { $($row:tt)* })*
        ; $($request:ident { $name:literal $target:ident, $settings:expr, $in_swarm:expr, $about:literal })*
        ; $($own:ident { $own_name:literal $own_target:ident, $length:ident, $measures:expr, $own_about:literal })*
    ) => {
        /// A kind of fault. It gains no variants: a new fault is one of a system's [own](crate::nemesis::OwnFaults).
        #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
        #[serde(rename_all = "kebab-case")]
        #[expect(missing_docs, reason = "`KINDS` describes each variant")]
        pub enum Kind {
            $($fault,)*
            $($request,)*
            $($own,)*
            /// A [`Branch`](super::Branch). No scenario can name it, so [`KINDS`] does not list it.
            Branch,
        }

        /// Every kind that a scenario can name, in the order of [`Kind`].
        pub const KINDS: &[KindInfo] = &[
            $(KindInfo::of_fault(Kind::$fault),)*
            $(KindInfo {
                kind: Kind::$request,
                name: $name,
                about: $about,
                scope: Scope::Nodes,
                length: Length::Instant,
                measures: &[],
                settings: $settings,
            },)*
            $(KindInfo {
                kind: Kind::$own,
                name: $own_name,
                about: $own_about,
                scope: Scope::Nodes,
                length: Length::$length,
                measures: $measures,
                settings: &[],
            },)*
        ];

        /// Further properties of operator requests, in the same order.
        const REQUESTS: &[OperatorRequest] = &[$(OperatorRequest { target: Target::$target, in_swarm: $in_swarm },)*];

        /// The default targets of faults within programs, in the same order.
        const OF_PROGRAMS: &[Target] = &[$(Target::$own_target,)*];
    };
}

// Each entry below defines an operator request. It lists the name, the default target, the settings, a function that
// randomises the request for swarm testing, and the description.
sim::faults! { kinds;
    Campaign { "campaign" Random, &[], |_, _| (), "an operator starts an election on a node" }
    Transfer { "transfer" Follower, &[], |_, _| (), "an operator transfers leadership to a node" }
    Reconfigure { "reconfigure" Random,
        &[(Setting::Change, &[Word::Add, Word::Remove, Word::Learn, Word::Witness, Word::Set])], any_change,
        "an operator adds, removes or replaces voters" }
    Compact { "compact" Random, &[], |_, _| (), "an operator compacts a node's log" }
    ; // Faults in user programs. Each lists its name, default target, duration, numeric parameters and description.
    Chance { "chance" Rest, For, &[(Measure::Share, 0.05, 0.5)],
        "the `seedbed::chance` point with the fault's name fires on a share of its visits" }
    Upgrade { "upgrade" Random, Restart, &[],
        "a node restarts with another version of its program, on the same disk" }
    Stop { "stop" Random, Restart, &[], "a Linux program gets a signal and time to exit, and then restarts" }
    RollingRestart { "rolling-restart" Rest, Restart, &[],
        "nodes stop and restart in turn, each when the one before is ready" }
    Operator { "operator" Random, Instant, &[], "a command of the table [operator] runs on a node" }
    ThreadStall { "thread-stall" Random, For, &[(Measure::Share, 0.0, 1.0), (Measure::By, 0.005, 0.05)],
        "a Linux program's threads sleep at lock operations, and at a share of its basic blocks" }
    StallKill { "stall-kill" Random, Restart, &[(Measure::By, 0.2, 1.0)],
        "one thread of a Linux program is held at a lock operation, and then its node is killed" }
}

const BRANCH: KindInfo = KindInfo {
    kind: Kind::Branch,
    name: "branch",
    about: "the run goes on with another seed",
    scope: Scope::Nodes,
    length: Length::Instant,
    measures: &[(Measure::Share, 0.0, 1.0)],
    settings: &[],
};

struct OperatorRequest {
    target: Target,
    in_swarm: fn(&mut Action, &mut ChaCha8Rng),
}

/// Draws a membership change for a swarm. A change that replaces all voters targets a majority, not one node.
fn any_change(action: &mut Action, rng: &mut ChaCha8Rng) {
    let change = if rng.random_bool(0.3) {
        action.aim = Targets::Nodes(vec![Target::Majority]);
        Draw::Fixed(Word::Set)
    } else {
        Draw::OneOf(vec![Word::Add, Word::Add, Word::Remove, Word::Learn, Word::Witness])
    };
    action.settings.insert(Setting::Change, change);
}

impl KindInfo {
    /// The usual measures.
    pub fn usual(&self) -> Measures {
        let range = |&(measure, min, max): &(Measure, f64, f64)| (measure, Draw::Range { min, max });
        self.measures.iter().map(range).collect()
    }

    const fn of_fault(kind: Kind) -> Self {
        let Row { name, about, scope, length, measures, settings, .. } = FAULTS[kind as usize];
        Self { kind, name, about, scope, length, measures, settings }
    }
}

impl Kind {
    /// Returns the kind's description.
    pub fn info(self) -> &'static KindInfo {
        if self == Self::Branch { &BRANCH } else { &KINDS[self as usize] }
    }

    /// Returns the kind's row, if it is a fault of the world.
    pub(crate) fn row(self) -> Option<&'static Row> {
        FAULTS.get(self as usize)
    }

    fn request(self) -> Option<&'static OperatorRequest> {
        REQUESTS.get((self as usize).checked_sub(FAULTS.len())?)
    }

    fn of_programs(self) -> Option<&'static Target> {
        OF_PROGRAMS.get((self as usize).checked_sub(FAULTS.len() + REQUESTS.len())?)
    }

    /// Whether the kind applies only to programs, not to protocols.
    pub fn is_of_programs(self) -> bool {
        self.of_programs().is_some()
    }

    /// Whether the kind applies only to unmodified commands.
    pub fn is_of_commands(self) -> bool {
        matches!(self, Self::Stop | Self::RollingRestart | Self::Operator) || self.stalls_threads()
    }

    /// Whether it stops a command's threads between their system calls.
    pub fn stalls_threads(self) -> bool {
        matches!(self, Self::ThreadStall | Self::StallKill)
    }

    /// Whether it only makes things slower or faster. Any other change of the timing may then do the same.
    pub fn only_delays(self) -> bool {
        use Kind::{ClockDrift, Reorder, SlowCpu, SlowDisk, SlowLink, SlowNode, Throttle};

        matches!(self, ClockDrift | Reorder | SlowCpu | SlowDisk | SlowLink | SlowNode | Throttle)
    }

    /// Whether it takes nodes away from the others while it lasts.
    pub fn is_outage(self) -> bool {
        self.info().length == Length::Restart || matches!(self, Self::Partition | Self::Clog | Self::Pause)
    }

    /// Whether it affects only messages.
    pub fn is_of_network(self) -> bool {
        self.info().scope != Scope::Nodes || matches!(self, Self::Swizzle | Self::SlowNode | Self::Redeliver)
    }

    /// Whether it can be confined to [some files](crate::spec::FaultDetails::files).
    pub fn damages_files(self) -> bool {
        matches!(self, Self::BitRot | Self::LatentSector | Self::LostFile)
    }

    /// The default target, for a fault with neither a target nor a condition.
    pub fn target(self) -> Target {
        let known = self.request().map(|request| request.target).or(self.of_programs().copied());
        known.unwrap_or(Target::Random)
    }

    /// Whether a swarm draws the kind if it lists no kinds. A newer kind would change the runs of existing scenarios.
    pub fn is_in_default_swarm(self) -> bool {
        !matches!(self, Self::Rollback | Self::LostFile | Self::Redeliver) && !self.is_of_commands()
    }

    /// Adapts an action on one node for use in a swarm.
    pub fn in_swarm(self, action: &mut Action, rng: &mut ChaCha8Rng) {
        if self.row().is_some_and(|row| row.of_several) || self == Self::RollingRestart {
            action.aim = Targets::Nodes(vec![Target::Rest]);
        }
        if let Some(request) = self.request() {
            (request.in_swarm)(action, rng);
        }
    }

    /// Whether this kind can destroy durable data or make it unreadable. A failed flush does not count, because the
    /// node sees the error.
    pub fn takes_durable(self, settings: &Settings) -> bool {
        match self.harm() {
            Harm::Loses => true,
            Harm::LosesIf(setting, word) => settings.get(&setting).is_some_and(|is| is.may_be(word)),
            _ => false,
        }
    }

    /// The harm that it can do to a node's disk or clock.
    pub(crate) fn harm(self) -> Harm {
        self.row().map_or(Harm::None, |row| row.harm)
    }

    /// Whether it is a fault of the network, the disks, the clocks or the nodes' power.
    pub fn is_of_world(self) -> bool {
        self.row().is_some()
    }

    /// Whether it is an operator's request, which breaks nothing.
    pub fn is_request(self) -> bool {
        self.request().is_some()
    }

    /// Whether it takes a node down, or may make it stop by itself.
    pub fn may_stop(self, settings: &Settings) -> bool {
        self.info().length == Length::Restart || self.troubles_disk() || self.takes_durable(settings)
    }

    /// Whether a node may notice a disk failure and stop. A node that goes down with the fault notices nothing.
    pub fn troubles_disk(self) -> bool {
        matches!(self.harm(), Harm::Fails | Harm::Loses | Harm::LosesIf(..))
            && self.info().length != Length::Restart
    }

    /// The usual measures.
    pub fn usual(self) -> Measures {
        self.info().usual()
    }
}

impl fmt::Display for Kind {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.info().name)
    }
}

impl Drawable for Word {
    fn between(min: Self, max: Self, rng: &mut impl rand::Rng) -> Self {
        if rng.random_bool(0.5) { min } else { max }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn fault_kind_names_match_their_serialised_form() {
        for info in KINDS {
            assert_eq!(
                serde_json::to_value(info.kind).expect("a fault kind should serialise to JSON"),
                info.name
            );
            assert_eq!(info.kind.info().name, info.name);
        }
    }
}
