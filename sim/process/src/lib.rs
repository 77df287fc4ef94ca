//! Runs unmodified Linux programs on the machines of a simulated world. It exists on x86-64 Linux only.
//!
//! A *guest* is a real process under `ptrace`. A seccomp filter stops it at each system call, and this crate answers the
//! call. The real kernel keeps only the guest's memory, threads and signal frames. A guest holds no real socket or file.
//!
//! | A guest uses | and gets |
//! |---|---|
//! | `/data` | the node's simulated disk |
//! | `/tmp`, `/dev/shm`, [`SDK_FOLDER`] | memory that a restart empties |
//! | `/proc`, `/sys`, `/dev`, names of users and hosts | a few fixed files |
//! | [`HERE`] | the folder of a [`Project`], read-only |
//! | any other path | the host's files, read-only |
//! | TCP and UDP over IPv4 | [`program::net`] |
//! | clocks, `RDTSC`, random bytes | the machine's clocks and the seed |
//!
//! This is no sandbox for hostile programs.
//!
//! # The path of a system call
//!
//! ```text
//! Linux::spawn → seccomp stop → calls/table.rs → a handler → program::net, SimFs or the clock
//! ```
//!
//! Each guest thread is a task of its [machine](program::Node). So one thread runs at a time, and the seed decides which.
//!
//! 1. The task resumes the thread until its next call (`thread.rs`). Only a *native* call, such as `brk`, passes without a stop.
//! 2. The call's row in `calls/table.rs` gives the types of its arguments, its effects on the disk, and its handler.
//! 3. The task [announces](Observation::Intends) the effects for which a fault can wait. About a microsecond then passes, so
//!    the fault strikes before the call.
//! 4. The handler answers in simulated time. Other threads run while it waits.
//! 5. The result goes into the digest, the trace and the thread's registers.
//!
//! A crash drops the machine's tasks, which kills its guests.
//!
//! Reading order: `command.rs`, `thread.rs`, `calls/table.rs`, then `trace/` for the mechanism and `files/` for paths.
//! Structures and error numbers are those of Linux 6.1 and its manual pages, section 2.

#![cfg(all(target_os = "linux", target_arch = "x86_64"))]

mod abi;
mod busy;
mod calls;
mod changes;
mod command;
mod descriptor;
mod epoll;
mod files;
mod gap;
mod hosts;
mod kernel;
mod limits;
mod mappings;
mod observer;
mod pipe;
mod polling;
mod process;
mod signal;
mod socket;
mod thread;
mod trace;

pub use busy::guest_cpu_time;
pub use changes::Changes;
pub use command::{Child, Command, Input, Linux, Output, StartError, StopSignal};
pub use files::{DATA, HERE, MappedFiles, Project, SDK_FILE, SDK_FOLDER};
pub use gap::Gap;
pub use limits::Excess;
pub use observer::{Observation, Observer};
pub use process::Exit;
pub use trace::{can_hide_rdrand, cpu_model};
