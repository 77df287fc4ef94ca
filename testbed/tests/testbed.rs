//! Scenarios, plans, runs, sweeps, shrinking and exploration.

mod audits;
mod batch;
mod branches;
mod client_faults;
mod courses;
mod degradation;
mod determinism;
mod expectations;
mod experiments;
mod explored;
mod fault_errors;
mod faults;
mod limits;
mod machine;
mod matrix;
mod monitors;
mod override_errors;
mod placement;
mod released;
mod replays;
mod scenario_errors;
mod scenario_plan;
mod scenario_replay;
mod schedule_errors;
mod show;
mod shrink;
mod spec;
mod specs;
mod sql;
mod steps;
mod stories;
mod swarms;
mod systems;
mod transactions;

// These tests allocate heavily, and run faster on the binary's allocator.
use allocator as _;
