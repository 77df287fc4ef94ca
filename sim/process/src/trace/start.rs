//! New guests: the first process of a command, clones, and the image after `exec`.

use std::io;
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

use super::page::{PAGE_ADDRESS, SharedPage, VDSO_AT};
use super::tracee::{SYSCALL_BYTES, Tracee, path_for_guests};
use super::{sys, vdso};
use crate::abi::{Ptr, TimeStruct as _, TimerSetting, Timespec};

/// The user and the group of every guest. Some servers refuse to run as root.
pub(crate) const USER_ID: u64 = 1000;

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

/// `struct sigevent` of `include/uapi/asm-generic/siginfo.h`.
#[derive(Clone, Copy, Pod, Zeroable)]
#[repr(C)]
struct SignalEvent {
    value: u64,
    signal: i32,
    method: i32,
    rest: [u8; 48],
}
const _: () = assert!(size_of::<SignalEvent>() == size_of::<libc::sigevent>());

/// An entry of the auxiliary vector, as `create_elf_tables` in `fs/binfmt_elf.c` writes it.
#[derive(Clone, Copy, Pod, Zeroable)]
#[repr(C)]
struct AuxiliaryValue {
    kind: u64,
    value: u64,
}

impl Tracee {
    /// Starts a command, and leaves it stopped before its first instruction. `random` becomes its `AT_RANDOM`.
    pub(crate) fn spawn(
        mut command: Command,
        filter: &[sock_filter],
        page: Rc<SharedPage>,
        random: [u8; 16],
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
            ptrace::setoptions(process, options).and_then(|()| this.prepare_image(random, Some(filter)));
        if prepared.is_err() {
            this.kill_process();
            this.reap();
        }
        Ok(prepared.map(|()| this)?)
    }

    /// Runs `execve`. `path` is a path of the host.
    pub(crate) fn exec(
        &self,
        path: &str,
        arguments: u64,
        environment: u64,
        random: [u8; 16],
    ) -> nix::Result<()> {
        let path = self.page.stage(&[path.as_bytes(), &[0]].concat());
        self.call(Sysno::execve, [path, arguments, environment, 0, 0, 0])?;
        self.prepare_image(random, None).inspect_err(|_| self.kill_process())
    }

    /// Replaces the path of a new image on its stack. The kernel puts it there for `AT_EXECFN`, and as the argument of a
    /// script's interpreter (execve(2)).
    pub(crate) fn rename_program(&self, real: &str, shown: &str) -> nix::Result<()> {
        assert_eq!(real.len(), shown.len(), "a program's path must be replaced in place");
        if real == shown {
            return Ok(());
        }
        let start = self.registers.get().rsp;
        let stack = self.regions().into_iter().find(|region| region.addresses.contains(&start));
        let bytes = self.read(start, (stack.ok_or(Errno::ESRCH)?.addresses.end - start) as usize)?;
        for (address, text) in (start..).zip(bytes.windows(real.len())) {
            if text == real.as_bytes() {
                self.write(address, shown.as_bytes())?;
            }
        }
        Ok(())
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
    fn prepare_image(&self, random: [u8; 16], filter: Option<&[sock_filter]>) -> nix::Result<()> {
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
        self.replace_auxiliary_values(entry.rsp, random)?;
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
        let path = path_for_guests(&self.page.file);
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
        let event =
            SignalEvent { signal: libc::SIGSTOP, method: libc::SIGEV_SIGNAL, ..SignalEvent::zeroed() };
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
    fn replace_auxiliary_values(&self, stack: u64, random: [u8; 16]) -> nix::Result<()> {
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
                libc::AT_RANDOM => self.write(value, &random)?,
                libc::AT_SYSINFO_EHDR => replace(PAGE_ADDRESS + VDSO_AT)?,
                libc::AT_UID | libc::AT_EUID | libc::AT_GID | libc::AT_EGID => replace(USER_ID)?,
                _ => {}
            }
        }
        Ok(())
    }
}
