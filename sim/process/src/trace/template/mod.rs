//! Freezes a supervisor with its guests, and continues copies of both. The frozen processes are a *template*, and
//! each copy is a *branch*.
//!
//! `fork` copies the supervisor with its whole simulated world. Guests hold no real descriptor and never wait in the
//! real kernel, so `fork` copies almost all of a guest too. The files of this module supply the rest:
//!
//! | `fork` | and so a branch |
//! |---|---|
//! | keeps only one thread | makes the others again (`threads.rs`) |
//! | leaves files in memory shared | gets a copy of each (`files.rs`) |
//! | leaves their mappings shared | maps its copies at the same addresses (`memory.rs`) |
//!
//! **A branch changes nothing that its template can see.** A template with any other shared mapping is refused.
//!
//! The copies of the guests are children of the template. They die with it, and with the branch that traces them.

mod files;
mod memory;
mod sys;
mod threads;

use std::collections::BTreeSet;
use std::io;
use std::rc::Rc;

use nix::errno::Errno;
use nix::sys::signal::{Signal, kill};
use nix::sys::wait::{WaitPidFlag, waitpid};
use nix::unistd::Pid;

use self::files::MemoryFiles;
use self::memory::MemoryMap;
pub use self::sys::{ForkSide, fork_process, receive_stream, send_stream};
use self::threads::FrozenProcess;
use super::{CorePin, Tracee};

/// Why a run cannot be frozen or continued.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum TemplateError {
    /// A thread is about to handle a signal, or a signal has stopped its process.
    #[error("a signal is on its way to a program")]
    Signal,
    /// Two processes have the same memory, as they do within `vfork`.
    #[error("two processes share all their memory")]
    SharedAddressSpace,
    /// A branch could not get its own copy of the mapping with this name.
    #[error("the mapping of {0} cannot be copied")]
    Mapping(String),
    /// The host has refused a call.
    #[error("the host refused a call: {0}")]
    Host(#[from] io::Error),
}

impl From<Errno> for TemplateError {
    fn from(errno: Errno) -> Self {
        Self::Host(errno.into())
    }
}

/// The frozen guests of this process. They never run again.
pub struct Template {
    processes: Vec<(FrozenProcess, MemoryMap)>,
    files: MemoryFiles,
    /// Its branches and their copies of the guests. None of these has been reaped, so no stranger has its id.
    children: BTreeSet<Pid>,
}

impl Template {
    /// Freezes all guests of this process. Each list has the threads of one guest, the first one first.
    pub(crate) fn of_threads(guests: Vec<Vec<Rc<Tracee>>>) -> Result<Self, TemplateError> {
        let mut files = MemoryFiles::of_supervisor()?;
        let mut processes = Vec::new();
        for threads in guests {
            let process = FrozenProcess::new(threads)?;
            files.adopt_shared_memory(process.first_thread())?;
            processes.push(process);
        }
        // One process may map privately what a later one shares. So all files must be known by now.
        let with_map = |process: FrozenProcess| {
            MemoryMap::read(process.first_thread(), &files).map(|memory| (process, memory))
        };
        let processes = processes.into_iter().map(with_map).collect::<Result<_, _>>()?;
        CorePin::vacate();
        Ok(Self { processes, files, children: BTreeSet::new() })
    }

    /// The memory that it holds, with that of the supervisor.
    pub fn bytes(&self) -> u64 {
        let guests = self.processes.iter().map(|(process, _)| process.first_thread().proportional_bytes());
        guests.sum::<u64>() + self.files.bytes() + sys::peak_resident_bytes()
    }

    /// Forks this process and its guests. In the child, each machine goes on with the copies of its guests.
    ///
    /// # Errors
    /// If this process has a second thread, or the host lacks memory or processes. The caller must then exit.
    pub fn branch(&mut self) -> Result<ForkSide, TemplateError> {
        while let Some(child) = reap_child() {
            self.children.remove(&child);
        }
        let copies = self.processes.iter().map(|(process, _)| process.copy());
        let copies = copies.collect::<nix::Result<Vec<_>>>()?;
        self.children.extend(&copies);
        if let Some(branch) = sys::fork_child()? {
            self.children.insert(branch);
            return Ok(ForkSide::Parent);
        }
        CorePin::occupy();
        let files = self.files.replace_by_copies()?;
        for ((process, memory), copy) in self.processes.iter().zip(copies) {
            process.attach(copy)?;
            memory.restore(process.first_thread(), &files)?;
            process.revive()?;
        }
        files.seal()?;
        Ok(ForkSide::Child)
    }

    /// Ends its guests and its branches.
    pub fn close(self) {
        // A branch whose guest computes would not notice that its search has left.
        // A copy stays stopped for ever if its branch has died before it could attach.
        for child in &self.children {
            let _ = kill(*child, Signal::SIGKILL);
        }
        for (process, _) in &self.processes {
            process.kill();
        }
        await_children();
    }
}

/// Frees the children of this process that have ended.
pub fn reap_children() {
    while reap_child().is_some() {}
}

fn reap_child() -> Option<Pid> {
    waitpid(None, Some(WaitPidFlag::WNOHANG)).ok()?.pid()
}

/// Waits until this process has no child.
pub fn await_children() {
    while waitpid(None, None) != Err(Errno::ECHILD) {}
}
