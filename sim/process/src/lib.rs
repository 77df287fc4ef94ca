//! Runs unmodified Linux programs on the machines of a simulated world. It exists on x86-64 Linux only.
//!
//! A *guest* is a real process under `ptrace`. A seccomp filter stops it at each system call, and this crate answers the
//! call. The real kernel keeps only the guest's memory, threads and signal frames. A guest holds no real socket or file.
//!
//! Each guest thread is a task of its [machine](program::Node). The task resumes the thread until its next call, and
//! then awaits the answer in simulated time. So one thread runs at a time, and the seed decides which.
//!
//! | A guest uses | and gets |
//! |---|---|
//! | `/data` | the node's simulated disk |
//! | `/tmp`, `/dev/shm` | memory that a restart empties |
//! | `/proc`, `/sys`, `/dev`, names of users and hosts | a few fixed files |
//! | any other path | the host's files, read-only |
//! | TCP and UDP over IPv4 | [`program::net`] |
//! | clocks, `RDTSC`, random bytes | the machine's clocks and the seed |
//!
//! This is no sandbox for hostile programs.
//!
//! Reading order: `command.rs`, `thread.rs`, `calls/table.rs`, then `trace/` for the mechanism and `files/` for paths.
//! Structures and error numbers are those of Linux 6.1 and its manual pages, section 2.

#![cfg(all(target_os = "linux", target_arch = "x86_64"))]

mod abi;
mod calls;
mod changes;
mod command;
mod descriptor;
mod epoll;
mod files;
mod kernel;
mod limits;
mod observer;
mod pipe;
mod polling;
mod process;
mod signal;
mod socket;
mod thread;
mod trace;

pub use command::{Child, Command, Input, Linux, Output, StartError};
pub use files::{DATA, MappedFiles};
pub use limits::Excess;
pub use observer::{Observation, Observer};
pub use process::Exit;
pub use trace::{can_hide_rdrand, cpu_model};
