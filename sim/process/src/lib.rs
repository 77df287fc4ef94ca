//! Runs unmodified Linux programs on the machines of a simulated world. It exists only on Linux for x86-64 and aarch64.
//!
//! A *guest* is a real process under `ptrace`. A seccomp filter stops it at each system call, and this crate answers the
//! call. The real kernel keeps only the guest's memory, threads and signal frames. A guest holds no real socket or file.
//!
//! | A guest uses | and gets |
//! |---|---|
//! | `/tmp`, `/run`, `/dev/shm` | memory that a restart empties |
//! | `/proc`, `/sys`, `/dev` | files made from the simulated machine |
//! | [`HERE`] | the folder of a [`Project`], read-only |
//! | `/data`, and any other path | the node's simulated disk, over the host's files |
//! | TCP and UDP | [`program::net`] |
//! | clocks, cycle counter, random bytes | the machine's clocks and the seed |
//! | the processor's features, auxiliary values, addresses | those of one fixed machine |
//!
//! A [`Container`] has the files of an image in place of the host's, and users of its own.
//!
//! This is no sandbox for hostile programs.
//!
//! # The path of a system call
//!
//! ```text
//! Linux::spawn → seccomp stop → calls/table.rs → a handler → program::net, SimFs or the clock
//! ```
//!
//! Each guest thread is a task of its [machine](program::Node). One thread runs at a time, and the seed decides which.
//! `scheduler/mod.rs` states the rules.
//!
//! 1. The task resumes the thread until its next call (`thread.rs`). Only a *native* call, such as `brk`, passes without a stop.
//! 2. The call's row in `calls/table.rs` gives the types of its arguments, its effects on the disk, and its handler.
//! 3. The task [announces](Observation::Intends) the effects for which a fault can wait. About a microsecond then passes, so
//!    the fault strikes before the call.
//! 4. The handler answers in simulated time. Other threads run while it waits.
//! 5. The result goes into the digest, the trace and the thread's registers.
//!
//! Between two calls a thread stops only at a breakpoint: `code/` plants those, and `binary/` finds their places.
//!
//! A crash drops the machine's tasks, which kills its guests.
//!
//! Reading order: `linux.rs`, `thread.rs`, `scheduler/`, `calls/table.rs`, then `trace/` for the mechanism and `files/` for paths.
//! `arch/` has all that belongs to one processor.
//! Structures and error numbers are those of Linux 6.1 and its manual pages, section 2.

#![cfg(all(target_os = "linux", any(target_arch = "x86_64", target_arch = "aarch64")))]

mod abi;
mod accounts;
mod aio;
mod arch;
mod binary;
mod calls;
mod changes;
mod child;
mod clock;
mod code;
mod command;
mod container;
mod credentials;
mod descriptor;
mod epoll;
mod executable;
mod files;
mod futex;
mod gap;
mod hosts;
mod inotify;
mod ipc;
mod kernel;
mod launch;
mod lifecycle;
mod limits;
mod linux;
mod mappings;
mod observer;
mod pipe;
mod probe;
mod process;
mod procfs;
mod random;
mod resources;
mod ring;
mod scheduler;
mod signal;
mod snapshot;
mod socket;
pub mod template;
mod thread;
mod timer;
mod trace;
mod waits;

pub use arch::machine::{can_hide_rdrand, cpu_model, missing_cpu_features};
pub use changes::Changes;
pub use child::{Child, Input, Output};
pub use code::CodeSite;
pub use command::{Command, StartError, StopSignal};
pub use container::{Container, Mount, MountSource, Origin, SharedDisk, SharedVolume};
pub use files::{DATA, FolderOrders, HERE, MappedFiles, Project, SDK_FILE, SDK_FOLDER, path_of_stored};
pub use gap::Gap;
pub use hosts::NAME_SERVER;
pub use limits::Excess;
pub use linux::{LINUX_VERSION, Linux};
pub use observer::{ChildExit, Observation, Observer, STOP_FAULTS};
pub use probe::{check_tracing, has_pinned_digest};
pub use process::Exit;
pub use scheduler::guest_cpu_time;
pub use snapshot::MachineSnapshot;
pub use socket::SharedInterfaces;
pub use trace::once_a_tick;
pub use waits::{Awaited, ThreadWait};
