//! New guests: the first process of a command, clones, and the image after `exec`.

use std::ffi::OsString;
use std::fs::File;
use std::io;
use std::os::unix::ffi::{OsStrExt, OsStringExt};
use std::os::unix::process::CommandExt;
use std::process::{Command, Stdio};
use std::rc::Rc;
use std::time::Duration;

use bytemuck::{Pod, Zeroable, bytes_of};
use nix::errno::Errno;
use nix::libc;
use nix::sys::ptrace::{self, Options};
use nix::unistd::Pid;
use seccompiler::sock_filter;

use super::image::Image;
use super::page::{PAGE_ADDRESS, SCRATCH_BYTES, SharedPage, VDSO_AT};
use super::tracee::{Tracee, path_for_guests};
use super::{sys, vdso};
use crate::abi::{Ptr, SignalEvent, TimeStruct as _, TimerSetting, Timespec};
use crate::arch::Sysno;
use crate::arch::registers::Registers;
use crate::arch::{machine, stubs};

/// The stack limit decides where the kernel puts mappings, so it must not depend on the user's shell.
pub(crate) const STACK_BYTES: u64 = 8 << 20;

pub(super) const OPTIONS: Options = Options::PTRACE_O_EXITKILL
    .union(Options::PTRACE_O_TRACESYSGOOD)
    .union(Options::PTRACE_O_TRACESECCOMP)
    .union(Options::PTRACE_O_TRACECLONE)
    .union(Options::PTRACE_O_TRACEFORK)
    .union(Options::PTRACE_O_TRACEEXEC);

/// From `include/uapi/linux/binfmts.h`.
const MAX_ARG_STRLEN: usize = 128 << 10;

/// It is short enough that a guest cannot take much memory in between.
pub(crate) const WATCHDOG_PERIOD: Duration = Duration::from_millis(20);

/// `struct sock_fprog` of `include/uapi/linux/filter.h`.
#[derive(Clone, Copy, Pod, Zeroable)]
#[repr(C)]
struct FilterProgram {
    count: u16,
    padding: [u8; 6],
    instructions: Ptr<FilterInstruction>,
}
const _: () = assert!(size_of::<FilterProgram>() == size_of::<libc::sock_fprog>());

/// `struct sock_filter` of `include/uapi/linux/filter.h`.
#[derive(Clone, Copy, Pod, Zeroable)]
#[repr(C)]
struct FilterInstruction {
    code: u16,
    jump_if_true: u8,
    jump_if_false: u8,
    operand: u32,
}
const _: () = assert!(size_of::<FilterInstruction>() == size_of::<libc::sock_filter>());

impl Image<'_> {
    /// The kernel copies a program's path onto the new stack, so its length must not depend on the host.
    pub(super) fn path_bytes(&self) -> usize {
        /// No path of a descriptor in `/proc` is longer.
        const REAL_BYTES_MAX: usize = 32;
        self.path.len().max(REAL_BYTES_MAX)
    }

    /// The path by which the real kernel finds its stub. Slashes pad it.
    fn real_path(&self, stub: &File) -> OsString {
        format!("{:/>1$}", path_for_guests(stub), self.path_bytes()).into()
    }

    /// A command that runs its stub, without further arguments.
    fn command(&self, stub: &File) -> Command {
        let mut command = Command::new(self.real_path(stub));
        match self.prefix.split_first() {
            Some((first, rest)) => command.arg0(first).args(rest),
            None => command.arg0(self.path),
        };
        command
    }
}

impl Tracee {
    /// Starts an image, and leaves it stopped before its first instruction. `equip` adds arguments and variables.
    pub(crate) fn spawn(
        image: &Image<'_>,
        equip: impl FnOnce(&mut Command),
        filter: &[sock_filter],
        page: Rc<SharedPage>,
    ) -> io::Result<Self> {
        machine::check_host()?;
        let stub = image.stub()?;
        let mut command = image.command(&stub);
        equip(command.env_clear().current_dir("/"));
        command.envs(image.variable);
        // A group of its own keeps the terminal's signals away.
        command.process_group(0).stdin(Stdio::null()).stdout(Stdio::null()).stderr(Stdio::null());
        sys::start_traced(&mut command);
        let process = Pid::from_raw(command.spawn()?.id() as i32);
        let this = Self::adopt(process, process, page)?;
        // The process has inherited the signal mask of Seedbed's own parent.
        let prepared = ptrace::setoptions(process, OPTIONS)
            .and_then(|()| this.set_blocked_signals(0))
            .and_then(|()| this.prepare_image(image, Some(filter)));
        if prepared.is_err() {
            this.kill_process();
            this.reap();
        }
        Ok(prepared.map(|()| this)?)
    }

    /// Runs `execve`. The thread must be the only one of its process.
    pub(crate) fn exec(
        &self,
        image: &Image<'_>,
        mut arguments: Ptr<u64>,
        mut environment: Ptr<u64>,
    ) -> nix::Result<()> {
        let start = self.page.stage(&[]);
        let stub = image.stub()?;
        let mut staged = image.real_path(&stub).into_vec();
        staged.push(0);
        let mut stage_list = |first: &[OsString], rest: &[u64]| {
            let mut addresses = Vec::new();
            for word in first {
                addresses.push(start + staged.len() as u64);
                staged.extend(word.as_bytes());
                staged.push(0);
            }
            addresses.extend(rest);
            addresses.push(0);
            let list = Ptr::new(start + staged.len() as u64);
            staged.extend(bytemuck::cast_slice(&addresses));
            list
        };
        if !image.prefix.is_empty() {
            arguments = stage_list(image.prefix, self.addresses(arguments)?.get(1..).unwrap_or_default());
        }
        if let Some((name, value)) = image.variable {
            let mut others = self.addresses(environment)?;
            others.retain(|address| !self.is_variable(*address, name));
            let mut own = OsString::from(format!("{name}="));
            own.push(value);
            environment = stage_list(&[own], &others);
        }
        if staged.len() > SCRATCH_BYTES {
            return Err(Errno::E2BIG);
        }
        let path = self.page.stage(&staged);
        self.call(Sysno::execve, [path, arguments.address, environment.address, 0, 0, 0])?;
        self.prepare_image(image, None).inspect_err(|_| self.kill_process())
    }

    /// Reads the arguments of `execve`. The call itself reports a bad address.
    pub(crate) fn words(&self, list: Ptr<u64>) -> Vec<OsString> {
        self.addresses(list).unwrap_or_default().into_iter().map(|address| self.word(address)).collect()
    }

    /// Reads a variable of `execve`.
    pub(crate) fn variable(&self, list: Ptr<u64>, name: &str) -> Option<OsString> {
        let address = self.addresses(list).ok()?.into_iter().find(|it| self.is_variable(*it, name))?;
        Some(self.word(address + name.len() as u64 + 1))
    }

    fn is_variable(&self, address: u64, name: &str) -> bool {
        self.read_some(address, name.len() + 1).strip_suffix(b"=") == Some(name.as_bytes())
    }

    fn word(&self, address: u64) -> OsString {
        let bytes = self.read_some(address, MAX_ARG_STRLEN);
        OsString::from_vec(bytes.split(|byte| *byte == 0).next().unwrap_or_default().to_vec())
    }

    /// Reads addresses up to a null one.
    fn addresses(&self, first: Ptr<u64>) -> nix::Result<Vec<u64>> {
        let mut addresses = Vec::new();
        while !first.is_null() && addresses.len() < SCRATCH_BYTES / 8 {
            match self.load(first.field(8 * addresses.len()))? {
                0 => break,
                address => addresses.push(address),
            }
        }
        Ok(addresses)
    }

    /// Runs `clone`, and returns the new thread. It is stopped before its first instruction.
    pub(crate) fn clone_thread(&self, mut arguments: [u64; 6]) -> nix::Result<Self> {
        let is_thread = arguments[0] & libc::CLONE_THREAD as u64 != 0;
        // All processes are real children of the supervisor, so no guest gets a real SIGCHLD. The simulation suspends
        // the parent of a `vfork`, because the supervisor cannot wait for two threads.
        arguments[0] &= !(libc::CLONE_VFORK as u64);
        arguments[0] |= if is_thread { 0 } else { libc::CLONE_PARENT as u64 };
        let thread = Pid::from_raw(self.call(Sysno::clone, arguments)? as i32);
        let child =
            Self::adopt(if is_thread { self.process.get() } else { thread }, thread, Rc::clone(&self.page))?;
        // The child has inherited the arguments of the injected call, but relies on those of the guest's own.
        child.registers.update(|inherited| self.registers.get().with_those_of_clone(&inherited));
        child.auxiliary_values.replace(self.auxiliary_values.borrow().clone());
        if !is_thread {
            child.start_watchdog()?;
        }
        child.finish(0).map(|()| child)
    }

    /// Turns a stub that has just started into its image.
    /// Only the first image needs the seccomp filter. Later ones inherit it.
    fn prepare_image(&self, image: &Image<'_>, filter: Option<&[sock_filter]>) -> nix::Result<()> {
        let entry = Registers::of(self.id())?;
        // The stub's instruction makes our calls, until our vDSO is there.
        self.registers.set(entry.with_address(entry.address() + stubs::CALL.len() as u64));
        self.map_page(entry.stack())?;
        self.borrow_instruction();
        self.unmap_real_vdso();
        let placement = self.map_image(image)?;
        machine::hide_host(self)?;
        self.start_watchdog()?;
        if let Some(filter) = filter {
            self.install_filter(filter)?;
        }
        let stack = self.write_stack(entry.stack(), image, &placement)?;
        self.registers.set(entry.with_address(placement.first_instruction).with_stack(stack));
        self.finish(0)
    }

    fn install_filter(&self, filter: &[sock_filter]) -> nix::Result<()> {
        // The instructions follow their header in the scratch area.
        let instructions = Ptr::new(self.page.stage(&[]) + size_of::<FilterProgram>() as u64);
        let header = FilterProgram { count: filter.len() as u16, instructions, ..FilterProgram::zeroed() };
        let mut bytes = bytes_of(&header).to_vec();
        for &sock_filter { code, jt, jf, k } in filter {
            let instruction = FilterInstruction { code, jump_if_true: jt, jump_if_false: jf, operand: k };
            bytes.extend(bytes_of(&instruction));
        }
        let program = self.page.stage(&bytes);
        self.call(Sysno::seccomp, [libc::SECCOMP_SET_MODE_FILTER.into(), 0, program, 0, 0, 0]).map(drop)
    }

    fn map_page(&self, stack: u64) -> nix::Result<()> {
        // The path holds the supervisor's id, so it must not stay in the guest's memory.
        let path = (path_for_guests(&self.page.file) + "\0").into_bytes();
        let below_stack = stack - 256;
        self.write(below_stack, &path)?;
        let file = self.open(below_stack, true)?;
        self.write(below_stack, &vec![0; path.len()])?;
        for (offset, len, protection, sharing) in [
            (0, VDSO_AT, libc::PROT_WRITE, libc::MAP_SHARED),
            (VDSO_AT, vdso::BYTES, libc::PROT_WRITE | libc::PROT_EXEC, libc::MAP_PRIVATE),
        ] {
            let protection = (libc::PROT_READ | protection) as u64;
            let flags = (sharing | libc::MAP_FIXED) as u64;
            self.call(Sysno::mmap, [PAGE_ADDRESS + offset, len, protection, flags, file, offset])?;
        }
        self.call(Sysno::close, [file, 0, 0, 0, 0, 0]).map(drop)
    }

    /// Stops the process after each [`WATCHDOG_PERIOD`] of its CPU time. No guest can block SIGSTOP, and `run` drops it.
    pub(super) fn start_watchdog(&self) -> nix::Result<()> {
        let event = SignalEvent::new(libc::SIGSTOP, 0);
        let event_at = self.page.stage(bytes_of(&event));
        let id_at = event_at + size_of::<SignalEvent>() as u64;
        self.call(Sysno::timer_create, [libc::CLOCK_PROCESS_CPUTIME_ID as u64, event_at, id_at, 0, 0, 0])?;
        let id: i32 = self.load(Ptr::new(id_at))?;
        let period = Timespec::from_nanos(WATCHDOG_PERIOD.as_nanos() as u64);
        let setting_at = self.page.stage(bytes_of(&TimerSetting { period, value: period }));
        self.call(Sysno::timer_settime, [id as u64, 0, setting_at, 0, 0, 0]).map(drop)
    }
}
