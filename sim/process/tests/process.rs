//! Real programs on simulated machines.

#![cfg(all(target_os = "linux", any(target_arch = "x86_64", target_arch = "aarch64")))]

mod conformance;
mod guards;
mod lab;
mod processor;
mod ranges;
mod table;
mod tree;
mod world;
