//! Released items that are re-exported from lower crates.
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
use seedbed_testbed::trail::{Parting, Recorder, Trail};
use seedbed_testbed::watch::{Alert, Seen, Surroundings, Watch};
use seedbed_testbed::workload::kv::KvClient;
use seedbed_testbed::{NotRecorded, Recorded, TransactionCounts, TransactionHistory};

/// Items that `run` defined in 0.4.0.
mod of_run {
    use run::commands::{
        HostFacts, NODE_PLACEHOLDERS, REQUEST_PLACEHOLDERS, SYSTEM_NAME, Template, TemplateError,
        UNAVAILABLE, Vocabulary, check, check_pattern, check_test_folder, examine_host, guest_cpu_time,
        missing_program, named_files, operations, placeholders, run, run_with_setup,
    };
    use run::compat::{
        EnginePlan, Measure, Moment, Plan, Run, RunOptions, branches_of, collect, record, run_programs,
        system_of, versions,
    };
    use run::programs::{
        Client, Ended, Failure, NamedClient, PropertyResult, SetupSummary, States, Testbed, check_options,
        count_versions, on_run_thread, run_on_own_thread, run_within, transacts,
    };
    use run::{
        Agenda, Harness, Measurements, Named, NotRecorded, Recorded, Request, RequestOf, RunContext,
        RunResult, RunSpec, SystemUnderTest, TraceSink, TransactionHistory, arrivals, audit, cost, coverage,
        inject, limit, measure, monitor, nemesis, node_taken_down, observe, panics, plan, records, report,
        saved, shell, spec, sql, stability, trail, usual, watch, workload,
    };
}

/// Items that `runner` and `protocols` defined in 0.2.0.
mod moved {
    use protocols::percolator::op::{Region as _, Span as _};
    use protocols::percolator::{Region, Span};
    use runner::client::Records;
    use runner::cost::{CHECK, COSTS, Cost};
    use runner::coverage::{Interest, Nearness, Visit, collect};
    use runner::limit::{Exceeded, Unfinished};
    use runner::measure::{Claim, Expectation, Gauges, MEASURES, Measure, Moment, described};
    use runner::monitor::{Monitor, by_name};
    use runner::nemesis::{Alarms, Ground, Nemesis, Stop, Wake};
    use runner::observe::{BadFilter, Filter, Logging, record};
    use runner::panics::{Caught, catch};
    use runner::plan::{
        Action, Aim, Branch, Cast, Cause, Checks, CommitMode, Compare, Core, Draw, Drawable, EnginePlan,
        Event, Field, Isolation, KINDS, Kind, KindInfo, KvMix, Limits, Liveness, NoPredicate, Plan,
        PlannedFault, Predicate, Roles, Shape, Sometimes, Target, Targets, TransactionPlan, Trigger,
        WorkloadPlan, nano, words,
    };
    use runner::programs::{Client, Ended, Failure, Testbed, check_options, run_within, transacts, versions};
    use runner::replica::{Acting, AnyMessage, AnyOptions, AnyRecord, AnyReplica, AnyTimer, BuiltIn};
    use runner::report::{
        Availability, Extent, Finding, Fired, Latency, Operations, Report, SITUATIONS, Situation, Storage,
        TransactionCounts, Verdict, lasting,
    };
    use runner::run::{Run, RunOptions};
    use runner::saved::{FORMAT, Kind as _, ReplayError, refuse, save};
    use runner::watch::{Alert, Seen, Surroundings, Watch};
    use runner::workload::kv::KvClient;
    use runner::workload::lock::{KIND, LockClient};
    use runner::workload::own_operations;
    use runner::workload::transactions::kind;
    use runner::{Named, NotRecorded, Recorded, TransactionHistory};
}

/// Compiles only while the released type keeps its auto traits.
const _: fn() = || {
    fn has_auto_traits<T: Send + Sync + UnwindSafe + RefUnwindSafe>() {}
    has_auto_traits::<seedbed_testbed::client::Records>();
};

#[test]
fn public_constant_for_the_replay_format_stays_at_2() {
    assert_eq!(FORMAT, 2);
}
