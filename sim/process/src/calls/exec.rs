//! `execve` and `execveat`.

use std::ffi::OsString;
use std::os::unix::ffi::OsStrExt;
use std::path::Path;
use std::rc::Rc;

use nix::libc;

use super::arguments::{Fd, Flags, PathAt};
use super::{Call, Reply};
use crate::abi::Ptr;
use crate::executable::Executable;
use crate::observer::{Observation, STOP_FAULTS};
use crate::process::{Exit, TimerKey};
use crate::thread::Thread;

/// An observer gets only the start of a longer argument.
const ARGUMENT_BYTES_MAX: usize = 256;
const OPTIONS_MAX: usize = 8;

impl Call<'_> {
    pub(super) fn exec(
        &self,
        path: PathAt,
        arguments: Ptr<u64>,
        environment: Ptr<u64>,
        flags: Flags,
    ) -> Reply {
        let kernel = self.kernel;
        let entry = self.resolve_strictly(path, flags)?;
        if entry.path() == Path::new(STOP_FAULTS) {
            // This stands in for the program, which so needs no shell or library of the image.
            (kernel.observer)(Observation::QuietRequest(&self.argument(arguments, 1).unwrap_or_default()));
            return self.exit_process(0);
        }
        let mut executable = self.caller().executable(entry, &self.path_of_program(path)?)?;
        let variable = |name: &str| self.tracee.variable(environment, name);
        self.caller().equip(&mut executable, || self.tracee.words(arguments), variable);
        self.thread.process.operand.replace(Some(self.operand(arguments).unwrap_or_default()));
        let mask = self.tracee.blocked_signals();
        let first = self.end_other_threads();
        let started =
            first.tracee.exec(&executable.image(self.thread.random.bytes()), arguments, environment);
        if first.id == self.thread.id {
            started?;
            self.begin_image(self.thread, executable);
            return Ok(0);
        }
        // The caller has become the first thread, as on Linux. It can no longer take an error.
        if started.is_err() {
            kernel.end_process(&first.process, Exit::Signal(libc::SIGKILL));
            return Ok(0);
        }
        kernel.forget(&first);
        let successor = Thread::start(
            kernel,
            first.id,
            Rc::clone(&first.process),
            Rc::clone(&first.tracee),
            self.thread.random.fork(),
        );
        successor.scheduling.replace(self.thread.scheduling.borrow().clone());
        successor.tracee.set_blocked_signals(mask)?;
        self.begin_image(&successor, executable);
        Ok(0)
    }

    /// Reads an argument for an observer, so that it is no part of the call.
    fn argument(&self, arguments: Ptr<u64>, index: usize) -> Option<String> {
        let address: u64 = self.tracee.load(arguments.field(index * size_of::<u64>())).ok()?;
        let bytes = (address != 0).then(|| self.tracee.read_some(address, ARGUMENT_BYTES_MAX))?;
        Some(String::from_utf8_lossy(bytes.split(|byte| *byte == 0).next()?).into_owned())
    }

    /// The first argument that is no option.
    fn operand(&self, arguments: Ptr<u64>) -> Option<String> {
        let words = (0..OPTIONS_MAX).map_while(|index| self.argument(arguments, index));
        words.skip(1).find(|word| !word.starts_with('-'))
    }

    /// The path that the interpreter of a script gets (execveat(2)).
    fn path_of_program(&self, path: PathAt) -> nix::Result<OsString> {
        let text = self.text(path.text)?;
        if path.folder == Fd::CWD || text.as_bytes().starts_with(b"/") {
            return Ok(text);
        }
        let mut shown = OsString::from(format!("/dev/fd/{}", path.folder.0));
        if !text.is_empty() {
            shown.push("/");
            shown.push(text);
        }
        Ok(shown)
    }

    /// Ends all threads but the first, and returns that. A later one would take over the id of the first in the real
    /// `execve`, which the supervisor cannot follow. So the first makes the call, in the memory that all share.
    fn end_other_threads(&self) -> Rc<Thread> {
        let mut threads = self.kernel.threads_of(&self.thread.process);
        let first = threads.remove(0);
        for other in threads {
            self.kernel.release_thread(&other);
            other.tracee.exit();
            self.kernel.forget(&other);
        }
        self.kernel.futexes.release_robust(&first);
        if first.id != self.thread.id {
            first.tracee.borrow_instruction();
        }
        first
    }

    /// Resets what execve(2) does not preserve.
    fn begin_image(&self, thread: &Thread, executable: Executable) {
        let process = &thread.process;
        self.kernel.replace_queries(&thread.tracee, 0..u64::MAX);
        self.close_all(|_, descriptor| descriptor.closes_on_exec);
        thread.set_name(executable.name());
        thread.clear_at_exit.set(0);
        let mut state = process.state.borrow_mut();
        state.program = executable.entry;
        state.credentials = executable.credentials;
        for action in state.actions.values_mut() {
            *action = action.after_exec();
        }
        process.traps.take();
        process.space.take();
        process.space().borrow_mut().runtime = executable.runtime;
        process.aio_contexts.take();
        process.timers.borrow_mut().retain(|key, _| matches!(key, TimerKey::Interval(_)));
        process.exit_signal.set(libc::SIGCHLD);
        process.has_new_image.set(true);
        self.kernel.changes.announce();
    }
}
