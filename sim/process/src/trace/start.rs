//! New guests: the first process of a command, clones, and the image after `exec`.

use std::ffi::{OsStr, OsString};
use std::fs::File;
use std::io;
use std::os::unix::ffi::{OsStrExt, OsStringExt};
use std::os::unix::process::CommandExt;
use std::process::{Command, Stdio};
use std::rc::Rc;
use std::time::Duration;

use bytemuck::{Pod, Zeroable, bytes_of};
use nix::errno::Errno;
use nix::libc::{self, user_regs_struct};
use nix::sys::ptrace::{self, Options};
use nix::unistd::Pid;
use seccompiler::sock_filter;
use syscalls::Sysno;

use super::page::{PAGE_ADDRESS, SCRATCH_BYTES, SharedPage, VDSO_AT};
use super::tracee::{SYSCALL_BYTES, Tracee, path_for_guests};
use super::{sys, vdso};
use crate::abi::{Ptr, SignalEvent, TimeStruct as _, TimerSetting, Timespec};
use crate::credentials::USER_ID;

/// The stack limit decides where the kernel puts mappings, so it must not depend on the user's shell.
pub(crate) const STACK_BYTES: u64 = 8 << 20;

/// It is short enough that a guest cannot take much memory in between.
pub(crate) const WATCHDOG_PERIOD: Duration = Duration::from_millis(20);

/// From `asm/prctl.h`.
const ARCH_SET_CPUID: u64 = 0x1012;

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

/// An entry of the auxiliary vector, as `create_elf_tables` in `fs/binfmt_elf.c` writes it.
#[derive(Clone, Copy, Pod, Zeroable)]
#[repr(C)]
struct AuxiliaryValue {
    kind: u64,
    value: u64,
}

/// A binary that is about to run.
pub(crate) struct Image<'a> {
    pub(crate) file: &'a File,
    /// Its `AT_EXECFN`.
    pub(crate) path: &'a OsStr,
    /// The words that replace the first argument, if there are any.
    pub(crate) prefix: &'a [OsString],
    /// Its `AT_RANDOM`.
    pub(crate) random: [u8; 16],
}

impl Image<'_> {
    /// The kernel copies a program's path onto the new stack, so its length must not depend on the host.
    fn path_bytes(&self) -> usize {
        /// No path of a descriptor in `/proc` is longer.
        const REAL_BYTES_MAX: usize = 32;
        self.path.len().max(REAL_BYTES_MAX)
    }

    /// The path by which the real kernel finds it. Slashes pad it.
    fn real_path(&self) -> OsString {
        format!("{:/>1$}", path_for_guests(self.file), self.path_bytes()).into()
    }

    /// A command that runs it, without further arguments.
    pub(crate) fn command(&self) -> Command {
        let mut command = Command::new(self.real_path());
        match self.prefix.split_first() {
            Some((first, rest)) => command.arg0(first).args(rest),
            None => command.arg0(self.path),
        };
        command
    }
}

impl Tracee {
    /// Starts the [command](Image::command) of an image, and leaves it stopped before its first instruction.
    pub(crate) fn spawn(
        mut command: Command,
        image: &Image<'_>,
        filter: &[sock_filter],
        page: Rc<SharedPage>,
    ) -> io::Result<Self> {
        // A group of its own keeps the terminal's signals away.
        command.process_group(0).stdin(Stdio::null()).stdout(Stdio::null()).stderr(Stdio::null());
        sys::start_traced(&mut command);
        let process = Pid::from_raw(command.spawn()?.id() as i32);
        let this = Self::adopt(process, process, page)?;
        let options = Options::PTRACE_O_EXITKILL
            | Options::PTRACE_O_TRACESYSGOOD
            | Options::PTRACE_O_TRACESECCOMP
            | Options::PTRACE_O_TRACECLONE
            | Options::PTRACE_O_TRACEFORK
            | Options::PTRACE_O_TRACEEXEC;
        let prepared =
            ptrace::setoptions(process, options).and_then(|()| this.prepare_image(image, Some(filter)));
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
        environment: u64,
    ) -> nix::Result<()> {
        let start = self.page.stage(&[]);
        let mut staged = image.real_path().into_vec();
        staged.push(0);
        if !image.prefix.is_empty() {
            let mut addresses = Vec::new();
            for word in image.prefix {
                addresses.push(start + staged.len() as u64);
                staged.extend(word.as_bytes());
                staged.push(0);
            }
            addresses.extend(self.addresses(arguments)?.into_iter().skip(1));
            addresses.push(0);
            arguments = Ptr::new(start + staged.len() as u64);
            staged.extend(bytemuck::cast_slice(&addresses));
        }
        if staged.len() > SCRATCH_BYTES {
            return Err(Errno::E2BIG);
        }
        self.call(Sysno::execve, [self.page.stage(&staged), arguments.address, environment, 0, 0, 0])?;
        self.prepare_image(image, None).inspect_err(|_| self.kill_process())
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
            Self::adopt(if is_thread { self.process } else { thread }, thread, Rc::clone(&self.page))?;
        // The child has inherited the arguments of the injected call, but relies on those of the guest's own.
        let user_regs_struct { rsp, fs_base, .. } = child.registers.get();
        child.registers.set(user_regs_struct { rsp, fs_base, ..self.registers.get() });
        if !is_thread {
            child.start_watchdog()?;
        }
        child.finish(0).map(|()| child)
    }

    /// Gives a fresh image the shared page, our vDSO and repeatable auxiliary values.
    /// Only the first image needs the seccomp filter. Later ones inherit it.
    fn prepare_image(&self, image: &Image<'_>, filter: Option<&[sock_filter]>) -> nix::Result<()> {
        let entry = ptrace::getregs(self.thread)?;
        // The image has made no call yet, so it borrows the instruction for ours.
        let code = entry.rip as ptrace::AddressType;
        let original = ptrace::read(self.thread, code)?;
        ptrace::write(self.thread, code, 0x050f)?;
        self.registers.set(user_regs_struct { rip: entry.rip + SYSCALL_BYTES, ..entry });
        self.map_page(entry.rsp)?;
        if let Some(filter) = filter {
            self.install_filter(filter)?;
        }
        // Some processors cannot fault on CPUID. Their guests may then use RDRAND, and a run may not repeat.
        let _ = self.call(Sysno::arch_prctl, [ARCH_SET_CPUID, 0, 0, 0, 0, 0]);
        self.start_watchdog()?;
        ptrace::write(self.thread, code, original)?;
        self.registers.set(entry);
        self.replace_auxiliary_values(entry.rsp, image)?;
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
    fn start_watchdog(&self) -> nix::Result<()> {
        let event = SignalEvent::new(libc::SIGSTOP, 0);
        let event_at = self.page.stage(bytes_of(&event));
        let id_at = event_at + size_of::<SignalEvent>() as u64;
        self.call(Sysno::timer_create, [libc::CLOCK_PROCESS_CPUTIME_ID as u64, event_at, id_at, 0, 0, 0])?;
        let id: i32 = self.load(Ptr::new(id_at))?;
        let period = Timespec::from_nanos(WATCHDOG_PERIOD.as_nanos() as u64);
        let setting_at = self.page.stage(bytes_of(&TimerSetting { period, value: period }));
        self.call(Sysno::timer_settime, [id as u64, 0, setting_at, 0, 0, 0]).map(drop)
    }

    /// The initial stack holds the count of arguments, the arguments, the environment and then the auxiliary vector
    /// (System V ABI for AMD64, figure 3.9).
    fn replace_auxiliary_values(&self, stack: u64, image: &Image<'_>) -> nix::Result<()> {
        let arguments: u64 = self.load(Ptr::new(stack))?;
        let mut at = stack + 8 * (arguments + 2);
        while self.load(Ptr::<u64>::new(at))? != 0 {
            at += 8;
        }
        for entry in (at + 8..).step_by(size_of::<AuxiliaryValue>()).map(Ptr::new) {
            let AuxiliaryValue { kind, value } = self.load(entry)?;
            let replace = |value| self.store(entry, AuxiliaryValue { kind, value });
            match kind {
                libc::AT_NULL => break,
                libc::AT_RANDOM => self.write(value, &image.random)?,
                libc::AT_EXECFN => {
                    let mut path = image.path.as_bytes().to_vec();
                    path.resize(image.path_bytes(), 0);
                    self.write(value, &path)?;
                }
                libc::AT_SYSINFO_EHDR => replace(PAGE_ADDRESS + VDSO_AT)?,
                libc::AT_UID | libc::AT_EUID | libc::AT_GID | libc::AT_EGID => replace(USER_ID.into())?,
                _ => {}
            }
        }
        Ok(())
    }
}
