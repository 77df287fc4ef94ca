//! The journal and the engines on simulated disks and real folders.

extern crate seedbed_storage as storage;

mod btree_faulty;
mod btree_shape;
mod conformance;
mod corruption;
mod courses;
mod crash;
mod crash_cycles;
mod crash_states;
mod engines;
mod failing;
mod faulty;
mod formats;
mod harness;
mod journal;
mod locks;
mod logstore;
mod lsm;
mod model;
mod mvcc;
mod mvcc_scripts;
mod planted;
mod reader;
mod redb;
mod script;

// These tests allocate heavily, and run faster on the binary's allocator.
use allocator as _;
