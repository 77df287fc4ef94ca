//! The testbed: from a scenario and a seed to a verdict.
//!
//! ```text
//! Scenario + Seed → RunSpec → World { nodes, clients, nemesis } → History → Ending → Report, Replay
//! ```
//!
//! Reading order: [`scenario`] (the input), [`spec`] (a scenario with its random choices made), [`run_spec`],
//! [`workload`], [`nemesis`], [`watch`] and [`monitor`], then [`report`], [`replay`] with its [`trail`],
//! [`shrink`](mod@shrink) and [`sweep`]. [`hunt`] and [`explain`](mod@explain) branch runs. Each of these searches
//! makes its runs through [`batch`]. [`registry`] maps names to types.
//!
//! The default feature `built-in` has the protocols and the storage engines, and `explore` has the explorer. Programs
//! need neither.
//!
//! ```no_run
//! use seedbed_testbed::{RunContext, Seed, run_spec, scenario::Scenario};
//!
//! let text = "name = \"small\"\n[[workload]]\nkind = \"kv\"\n";
//! let scenario = Scenario::parse("small.toml", text, &[]).expect("the scenario should parse");
//! let spec = scenario.spec(Seed(7), None).expect("the options should suit every seed");
//! println!("{}", run_spec(&spec, RunContext::default()).report.verdict);
//! ```

pub mod batch;
pub mod cause;
pub mod compare;
mod compat;
pub mod explain;
pub mod fingerprint;
pub mod hunt;
#[cfg(feature = "images")]
pub mod images;
#[doc(hidden)]
pub mod job_log;
pub mod limits;
pub mod metrics;
mod planning;
pub mod planting;
pub mod refresh;
pub mod registry;
pub mod replay;
pub mod scenario;
#[cfg(feature = "commands")]
mod shelf;
pub mod show;
pub mod shrink;
pub mod snapshots;
pub mod sweep;
#[doc(hidden)]
pub mod timing;
pub mod twice;
pub mod units;
pub mod variants;

#[expect(deprecated, reason = "a released path")]
pub use ::run::compat::{Run, RunOptions};
pub use ::run::limit::{Exceeded, Unfinished};
#[expect(deprecated, reason = "a released path")]
pub use ::run::{
    Harness, Measurements, NotRecorded, Recorded, RunContext, RunResult, RunSpec, SystemUnderTest, TraceSink,
    TransactionHistory,
};
pub use ::run::{
    commands, cost, measure, monitor, nemesis, plan, programs, report, shell, spec, trail, usual, watch,
    workload,
};
#[expect(deprecated, reason = "a released path")]
pub use compat::{client, run, run_plan as run, run_within};
pub use contract::{Bug, Bugs, Control, Engine, EngineError, NodeId, Seed, Time, TornTail};
#[cfg(feature = "explore")]
pub use explore;
pub use registry::{run_spec, run_spec_within};
pub use report::{Report, TransactionCounts, Verdict};
pub use sim::{Digest, DiskEntry, FileKind, FileView};
#[cfg(feature = "built-in")]
pub use storage;
pub use {bundle, checker, timeline, view};
