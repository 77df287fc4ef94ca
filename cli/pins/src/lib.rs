//! Enables features of third-party crates, so that Seedbed's builds share what they compile. It has no code.
//!
//! Cargo enables only the features that the selected packages need. So `cargo run`, `cargo xtask` and `cargo test -p`
//! would each compile a few low crates differently, and with them every crate above. This crate's manifest asks for
//! the features that would differ.
//!
//! Libraries use it only as a dev-dependency, so that their users do not inherit the features.

#![no_std]
