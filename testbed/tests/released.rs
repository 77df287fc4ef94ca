//! Items that the testbed re-exports from lower crates.
//!
//! `cargo semver-checks` does not follow re-exports from other crates. This file fails to compile if one of them is
//! removed.

#![expect(unused_imports, reason = "that each can be imported is the test")]
#![expect(deprecated, reason = "old names are kept")]

use std::panic::{RefUnwindSafe, UnwindSafe};

use seedbed_testbed::client::Records;
use seedbed_testbed::explore::{
    Bounds, Ending, Exploration, Explored, Followed, Found, Order, Outcome, Progress, Running, Search, Step,
    Trace, control, options,
};
use seedbed_testbed::measure::{Claim, Expectation, Gauges, MEASURES, Measure, Moment};
use seedbed_testbed::monitor::{Broken, Monitor, by_name};
use seedbed_testbed::nemesis::{Alarms, Ground, Nemesis, SharedAlarms, Stop, Wake};
use seedbed_testbed::plan::{
    Action, Aim, Cause, Checks, CommitMode, Compare, Core, Draw, Drawable, Event, Field, Isolation, KINDS,
    Kind, KindInfo, KvMix, Length, Limits, Liveness, Measures, NoPredicate, Plan, PlannedFault, Predicate,
    Scope, Setting, Settings, Shape, Sometimes, Target, TransactionPlan, Trigger, Word, WorkloadPlan,
};
use seedbed_testbed::registry::{ENGINES, Named};
use seedbed_testbed::replay::{FORMAT, Replay, ReplayError, Saved};
use seedbed_testbed::report::{
    Availability, Extent, Finding, Fired, Latency, Operations, Report, SITUATIONS, Situation, Storage,
    Verdict,
};
use seedbed_testbed::run::{Run, RunOptions, TraceSink};
use seedbed_testbed::watch::{Alert, Seen, Surroundings, Watch};
use seedbed_testbed::workload::kv::KvClient;
use seedbed_testbed::{NotRecorded, Recorded, TransactionCounts, TransactionHistory};

/// Compiles only while the released type keeps its auto traits.
const _: fn() = || {
    fn has_auto_traits<T: Send + Sync + UnwindSafe + RefUnwindSafe>() {}
    has_auto_traits::<seedbed_testbed::client::Records>();
};

#[test]
fn public_constant_for_the_replay_format_stays_at_2() {
    assert_eq!(FORMAT, 2);
}
