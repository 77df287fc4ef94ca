//! Real programs on simulated machines.

#![cfg(all(target_os = "linux", target_arch = "x86_64"))]

mod conformance;
mod guards;
mod lab;
mod ranges;
mod table;
mod tree;
mod world;
