//! Tests the crate `seedbed` as a user's crate would use it.
//!
//! All tests share one process, and so one registry. Each test must register its programs under names of its own.

mod blocking;
mod chain;
mod commands;
mod conformance;
mod examples;
mod failures;
mod fairness;
mod isolated;
mod leaks;
mod logs;
mod on_tokio;
mod one_value;
mod own_protocols;
mod points;
mod programs;
mod properties;
mod run_thread;
mod short_raft;
mod templates;
mod versions;

// These tests allocate heavily, and run faster on the binary's allocator.
use allocator as _;
