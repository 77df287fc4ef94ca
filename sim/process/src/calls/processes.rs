//! Calls that create, replace, end and await threads and processes.

use std::future::pending;
use std::rc::Rc;

use nix::errno::Errno;
use nix::libc;

use super::futex::FutexKey;
use super::{CWD, Call, Exception, Patience, Reply};
use crate::files::Place;
use crate::limits::{Excess, THREADS_MAX};
use crate::process::{Exit, Process};
use crate::signal::Signal;
use crate::thread::Thread;

impl Call<'_> {
    pub(super) async fn clone_thread(&self, arguments: [u64; 6]) -> Reply {
        let [flags, _, parent_word, child_word, ..] = arguments;
        let (kernel, has) = (self.kernel, |flag: i32| flags & flag as u64 != 0);
        // An untraced thread would escape, and only the threads of one process share descriptors here.
        let is_isolating =
            has(libc::CLONE_NEWUSER | libc::CLONE_NEWPID | libc::CLONE_NEWNS | libc::CLONE_NEWNET);
        if is_isolating
            || has(libc::CLONE_UNTRACED | libc::CLONE_PIDFD)
            || has(libc::CLONE_FILES) != has(libc::CLONE_THREAD)
        {
            return Err(Exception::Unsupported(Some("namespaces or unusual sharing")));
        }
        if kernel.threads.borrow().len() >= THREADS_MAX {
            kernel.halt(Excess::Threads(THREADS_MAX as u64));
            return Err(Errno::EAGAIN.into());
        }
        let (tracee, id, parent) =
            (self.tracee.clone_thread(arguments)?, kernel.next_id(), &self.thread.process);
        let process = match has(libc::CLONE_THREAD) {
            true => Rc::clone(parent),
            false => Rc::new(Process::new(id, parent.id, parent.state.borrow().clone())),
        };
        let child = Thread::start(kernel, id, process, tracee);
        child.clear_at_exit.set(if has(libc::CLONE_CHILD_CLEARTID) { child_word } else { 0 });
        // The real kernel has written the real id into these words.
        if has(libc::CLONE_PARENT_SETTID) {
            self.tracee.write(parent_word, &id.to_le_bytes())?;
        }
        if has(libc::CLONE_CHILD_SETTID) {
            child.tracee.write(child_word, &id.to_le_bytes())?;
        }
        if has(libc::CLONE_VFORK) {
            let child = &child.process;
            kernel
                .changes
                .until(|| (child.has_new_image.get() || child.exit.get().is_some()).then_some(()))
                .await;
        }
        Ok(id as u64)
    }

    pub(super) async fn exec(&self, path: u64, arguments: u64, environment: u64) -> Reply {
        let (kernel, process, mut path) = (self.kernel, &self.thread.process, self.path(CWD, path)?);
        kernel.files.metadata(&path, true, self.thread).await?;
        match kernel.files.place(&path) {
            Place::Host(_) => {}
            Place::Synthetic(_) => {
                path = kernel.files.read_link(&path, self.thread).await?.to_string_lossy().into_owned()
            }
            Place::Volume(..) => return Err(Errno::EACCES.into()),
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
        self.tracee.exec(&path, arguments, environment, kernel.random_bytes())?;
        kernel.observe_image(self.tracee);
        self.close_all(|_, descriptor| descriptor.closes_on_exec);
        let mut state = process.state.borrow_mut();
        state.actions.values_mut().for_each(|action| *action = action.after_exec());
        state.mappings.clear();
        self.thread.clear_at_exit.set(0);
        process.has_new_image.set(true);
        kernel.changes.announce();
        Ok(0)
    }

    pub(super) async fn exit_thread(&self, status: u64) -> Reply {
        let (kernel, thread) = (self.kernel, self.thread);
        let others = kernel.threads_of(&thread.process).into_iter().filter(|other| other.id != thread.id);
        if others.into_iter().all(|other| other.is_zombie.get()) {
            return self.exit_process(status);
        }
        let address = thread.clear_at_exit.get();
        let _ = self.put_zeros(address, 4);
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

    pub(super) fn exit_process(&self, status: u64) -> Reply {
        self.kernel.end_process(&self.thread.process, Exit::Status(status as u8));
        Ok(0)
    }

    /// Whether the first argument of `kill` or `wait4` selects a process.
    pub(super) fn selects(&self, selector: i32, process: &Process) -> bool {
        let group = |process: &Process| process.state.borrow().group;
        match selector {
            1.. => process.id == selector,
            0 => group(process) == group(&self.thread.process),
            -1 => process.id != self.thread.process.id,
            _ => group(process) == selector.wrapping_neg(),
        }
    }

    pub(super) async fn wait_for_child(&self, selector: u64, status: u64, options: u64, usage: u64) -> Reply {
        let Some((id, exit)) = self.ended_child(selector as i32, options as i32).await? else { return Ok(0) };
        self.put(status, &exit.wait_status().to_le_bytes())?;
        self.put_zeros(usage, size_of::<libc::rusage>()).map(|_| id as u64)
    }

    /// `waitid`. Go waits with it.
    pub(super) async fn wait_for_record(&self, kind: u64, id: u64, record: u64, options: u64) -> Reply {
        let selector = match kind as libc::idtype_t {
            libc::P_ALL => -1,
            libc::P_PID => id as i32,
            libc::P_PGID => (id as i32).wrapping_neg(),
            _ => return Err(Errno::EINVAL.into()),
        };
        let ended = self.ended_child(selector, options as i32).await?;
        self.put(record, &ended.map_or([0; _], |(id, exit)| Signal::of_child(id, exit).record()))
    }

    /// Waits for a child to end, and reaps it. Returns `None` if the call must not wait.
    async fn ended_child(&self, selector: i32, options: i32) -> Result<Option<(i32, Exit)>, Exception> {
        let processes = &self.kernel.processes;
        let reap = || {
            let is_child =
                |it: &&Rc<Process>| it.parent.get() == self.thread.process.id && self.selects(selector, it);
            let children = Vec::from_iter(processes.borrow().values().filter(is_child).cloned());
            let ended = children.iter().find_map(|child| Some((child.id, child.exit.get()?)));
            let ended = ended.ok_or(if children.is_empty() { Errno::ECHILD } else { Errno::EAGAIN });
            ended.inspect(|(id, _)| {
                drop((options & libc::WNOWAIT == 0).then(|| processes.borrow_mut().remove(id)))
            })
        };
        match self.blocking(Patience::of(options & libc::WNOHANG == 0), reap).await {
            Err(Exception::Error(Errno::EAGAIN)) => Ok(None),
            reaped => reaped.map(Some),
        }
    }

    pub(super) fn set_tid_address(&self, address: u64) -> Reply {
        self.thread.clear_at_exit.set(address);
        Ok(self.thread.id as u64)
    }

    /// A process by its id. 0 means the caller.
    fn named_process(&self, id: u64) -> nix::Result<Rc<Process>> {
        self.kernel
            .process(if id as i32 == 0 { self.thread.process.id } else { id as i32 })
            .ok_or(Errno::ESRCH)
    }

    /// Sessions are not modelled: a process's group stands for its session.
    pub(super) fn group_of(&self, process: u64) -> Reply {
        Ok(self.named_process(process)?.state.borrow().group as u64)
    }

    pub(super) fn set_group(&self, process: u64, group: u64) -> Reply {
        let process = self.named_process(process)?;
        let group = if group as i32 == 0 { process.id } else { group as i32 };
        process.state.borrow_mut().group = group;
        Ok(group as u64)
    }

    /// Lets the other threads run for a moment.
    pub(super) async fn yield_now(&self) -> Reply {
        self.kernel.delay(2_000..8_000).await;
        Ok(0)
    }
}
