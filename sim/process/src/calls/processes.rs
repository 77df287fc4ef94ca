//! Calls that create, replace, end and await threads and processes.

use std::future::pending;
use std::rc::Rc;

use bytemuck::Zeroable as _;
use nix::errno::Errno;
use nix::libc;

use super::arguments::{Flags, PathAt, Pid, Selector};
use super::futex::FutexKey;
use super::{Call, Exception, Patience, Reply};
use crate::abi::{Ptr, SignalRecord};
use crate::files::Place;
use crate::gap::Feature;
use crate::limits::{Excess, THREADS_MAX};
use crate::process::{Exit, Process};
use crate::signal::Signal;
use crate::thread::Thread;

impl Call<'_> {
    pub(super) async fn clone_thread(
        &self,
        flags: Flags,
        stack: Ptr<u8>,
        parent_word: Ptr<i32>,
        child_word: Ptr<i32>,
        tls: Ptr<u8>,
    ) -> Reply {
        let kernel = self.kernel;
        // An untraced thread would escape, and only the threads of one process share descriptors here.
        let is_isolating =
            flags.has(libc::CLONE_NEWUSER | libc::CLONE_NEWPID | libc::CLONE_NEWNS | libc::CLONE_NEWNET);
        if is_isolating
            || flags.has(libc::CLONE_UNTRACED | libc::CLONE_PIDFD)
            || flags.has(libc::CLONE_FILES) != flags.has(libc::CLONE_THREAD)
        {
            return Err(Exception::Unsupported(Some("namespaces or unusual sharing")));
        }
        if kernel.threads.borrow().len() >= THREADS_MAX {
            kernel.halt(Excess::Threads(THREADS_MAX as u64));
            return Err(Errno::EAGAIN.into());
        }
        let arguments =
            [flags.register(), stack.address, parent_word.address, child_word.address, tls.address, 0];
        let tracee = self.tracee.clone_thread(arguments)?;
        let id = kernel.next_id();
        let parent = &self.thread.process;
        let process = match flags.has(libc::CLONE_THREAD) {
            true => Rc::clone(parent),
            false => Rc::new(parent.fork(id)),
        };
        let child = Thread::start(kernel, id, process, tracee);
        child.clear_at_exit.set(if flags.has(libc::CLONE_CHILD_CLEARTID) { child_word.address } else { 0 });
        // The real kernel has written the real id into these words.
        if flags.has(libc::CLONE_PARENT_SETTID) {
            self.tracee.store(parent_word, id)?;
        }
        if flags.has(libc::CLONE_CHILD_SETTID) {
            child.tracee.store(child_word, id)?;
        }
        if flags.has(libc::CLONE_VFORK) {
            let child = &child.process;
            kernel
                .changes
                .until(|| (child.has_new_image.get() || child.exit.get().is_some()).then_some(()))
                .await;
        }
        Ok(id as u64)
    }

    pub(super) async fn fork(&self, flags: Flags) -> Reply {
        self.clone_thread(Flags(flags.0 | libc::SIGCHLD), Ptr::NULL, Ptr::NULL, Ptr::NULL, Ptr::NULL).await
    }

    pub(super) async fn exec(
        &self,
        path: PathAt,
        arguments: Ptr<Ptr<u8>>,
        environment: Ptr<Ptr<u8>>,
    ) -> Reply {
        let kernel = self.kernel;
        let process = &self.thread.process;
        let mut path = self.path(path)?;
        kernel.files.metadata(&path, true, self.thread).await?;
        match kernel.files.place(&path) {
            Place::Host(_) => {}
            Place::Synthetic(_) => {
                path = kernel.files.read_link(&path, self.thread).await?.to_string_lossy().into_owned()
            }
            Place::Volume(..) => return Err(Exception::Lacks(Feature::ProgramOnVolume, Errno::EACCES)),
        }
        // Another thread would take over the id of the first, which the supervisor cannot follow.
        if self.thread.id != process.id {
            return Err(Exception::Unsupported(Some("from a later thread")));
        }
        // The real `execve` would wait until the supervisor has reaped the other threads.
        for other in kernel.threads_of(process).iter().skip(1) {
            other.tracee.exit();
            kernel.forget(other);
        }
        let real = kernel.files.prepare_exec(&path);
        self.tracee.exec(&real, arguments.address, environment.address, kernel.random_bytes())?;
        self.tracee.rename_program(&real, &path)?;
        kernel.observe_image(self.tracee);
        self.close_all(|_, descriptor| descriptor.closes_on_exec);
        let mut state = process.state.borrow_mut();
        state.actions.values_mut().for_each(|action| *action = action.after_exec());
        process.traps.take();
        self.thread.clear_at_exit.set(0);
        process.has_new_image.set(true);
        kernel.changes.announce();
        Ok(0)
    }

    pub(super) async fn exit_thread(&self, status: i32) -> Reply {
        let kernel = self.kernel;
        let thread = self.thread;
        let others = kernel.threads_of(&thread.process).into_iter().filter(|other| other.id != thread.id);
        if others.into_iter().all(|other| other.is_zombie.get()) {
            return self.exit_process(status);
        }
        let address = thread.clear_at_exit.get();
        let _ = self.put(Ptr::new(address), 0_i32);
        kernel.futexes.wake(FutexKey { process: thread.process.id, address, is_shared: false }, 1, u32::MAX);
        // The real kernel reports the end of a process's first thread only with the last, so that thread just stays.
        if thread.id == thread.process.id {
            thread.is_zombie.set(true);
            return pending().await;
        }
        thread.tracee.exit();
        kernel.forget(thread);
        Ok(0)
    }

    pub(super) fn exit_process(&self, status: i32) -> Reply {
        self.kernel.end_process(&self.thread.process, Exit::Status(status as u8));
        Ok(0)
    }

    /// Whether the first argument of `kill` or `wait4` selects a process.
    pub(super) fn selects(&self, Selector(selector): Selector, process: &Process) -> bool {
        let group = |process: &Process| process.state.borrow().group;
        match selector {
            1.. => process.id == selector,
            0 => group(process) == group(&self.thread.process),
            -1 => process.id != self.thread.process.id,
            _ => group(process) == selector.wrapping_neg(),
        }
    }

    pub(super) async fn wait_for_child(
        &self,
        selector: Selector,
        status: Ptr<i32>,
        options: Flags,
        usage: Ptr<libc::rusage>,
    ) -> Reply {
        let Some((id, exit)) = self.ended_child(selector, options).await? else { return Ok(0) };
        self.put(status, exit.wait_status())?;
        self.put_zeros(usage).map(|_| id as u64)
    }

    /// `waitid`. Go waits with it.
    pub(super) async fn wait_for_record(
        &self,
        kind: libc::idtype_t,
        id: Pid,
        record: Ptr<SignalRecord>,
        options: Flags,
    ) -> Reply {
        let selector = match kind {
            libc::P_ALL => -1,
            libc::P_PID => id.0,
            libc::P_PGID => id.0.wrapping_neg(),
            _ => return Err(Errno::EINVAL.into()),
        };
        let ended = self.ended_child(Selector(selector), options).await?;
        self.put(
            record,
            ended.map_or(SignalRecord::zeroed(), |(id, exit)| Signal::of_child(id, exit).record()),
        )
    }

    /// Waits for a child to end, and reaps it. Returns `None` if the call must not wait.
    async fn ended_child(
        &self,
        selector: Selector,
        options: Flags,
    ) -> Result<Option<(i32, Exit)>, Exception> {
        let processes = &self.kernel.processes;
        let reap = || {
            let is_child =
                |it: &&Rc<Process>| it.parent.get() == self.thread.process.id && self.selects(selector, it);
            let children = Vec::from_iter(processes.borrow().values().filter(is_child).cloned());
            let ended = children.iter().find_map(|child| Some((child.id, child.exit.get()?)));
            let ended = ended.ok_or(if children.is_empty() { Errno::ECHILD } else { Errno::EAGAIN });
            ended.inspect(|(id, _)| {
                if !options.has(libc::WNOWAIT) {
                    processes.borrow_mut().remove(id);
                }
            })
        };
        match self.blocking(Patience::of(!options.has(libc::WNOHANG)), reap).await {
            Err(Exception::Error(Errno::EAGAIN)) => Ok(None),
            reaped => reaped.map(Some),
        }
    }

    pub(super) fn set_tid_address(&self, word: Ptr<i32>) -> Reply {
        self.thread.clear_at_exit.set(word.address);
        Ok(self.thread.id as u64)
    }

    /// A process by its id.
    fn named_process(&self, id: Pid) -> nix::Result<Rc<Process>> {
        self.kernel.process(if id == Pid::CALLER { self.thread.process.id } else { id.0 }).ok_or(Errno::ESRCH)
    }

    /// Sessions are not modelled: a process's group stands for its session.
    pub(super) fn group_of(&self, process: Pid) -> Reply {
        Ok(self.named_process(process)?.state.borrow().group as u64)
    }

    pub(super) fn set_group(&self, process: Pid, group: Pid) -> Reply {
        let process = self.named_process(process)?;
        let group = if group.0 == 0 { process.id } else { group.0 };
        process.state.borrow_mut().group = group;
        Ok(group as u64)
    }

    /// Lets the other threads run for a moment.
    pub(super) async fn yield_now(&self) -> Reply {
        self.kernel.delay(2_000..8_000).await;
        Ok(0)
    }
}
