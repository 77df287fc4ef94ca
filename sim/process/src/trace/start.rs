//! New guests: the first process of a command, clones, and the image after `exec`.

use std::io;
use std::os::unix::process::CommandExt;
use std::process::{Command, Stdio};
use std::rc::Rc;
use std::time::Duration;

use nix::libc::{self, user_regs_struct};
use nix::sys::ptrace::{self, Options};
use nix::unistd::Pid;
use syscalls::Sysno;

use super::page::{PAGE_ADDRESS, SharedPage, VDSO_AT};
use super::tracee::{SYSCALL_BYTES, Tracee, path_for_guests};
use super::{sys, vdso};

/// The user and the group of every guest. Some servers refuse to run as root.
pub(crate) const USER_ID: u64 = 1000;

/// It is short enough that a guest cannot take much memory in between.
pub(crate) const WATCHDOG_PERIOD: Duration = Duration::from_millis(20);

/// The calls that need no stop. They change only the caller's memory, and their results repeat.
const UNTRACED: [Sysno; 9] = [
    Sysno::brk,
    Sysno::munmap,
    Sysno::mremap,
    Sysno::mprotect,
    Sysno::madvise,
    Sysno::rt_sigreturn,
    Sysno::sigaltstack,
    Sysno::set_robust_list,
    Sysno::arch_prctl,
];

/// From `asm/prctl.h`.
const ARCH_SET_CPUID: u64 = 0x1012;

/// The seccomp filter, in the format of seccomp(2). It stops at all but [`UNTRACED`] calls and anonymous mappings.
fn filter() -> Vec<u8> {
    const LOAD: u16 = 0x20;
    const IF_EQUAL: u16 = 0x15;
    const IF_SET: u16 = 0x45;
    const RETURN: u16 = 0x06;
    const AUDIT_ARCH_X86_64: u32 = 0xc000_003e;
    // The offsets are those of `seccomp_data`. Calls of 32 bits have other numbers, so they must not pass.
    let mut steps = vec![(LOAD, 0, 0, 4), (IF_EQUAL, 1, 0, AUDIT_ARCH_X86_64)];
    steps.extend([(RETURN, 0, 0, libc::SECCOMP_RET_ERRNO | libc::ENOSYS as u32), (LOAD, 0, 0, 0)]);
    for (index, call) in UNTRACED.iter().enumerate() {
        steps.push((IF_EQUAL, (UNTRACED.len() - index + 3) as u8, 0, call.id() as u32));
    }
    steps.extend([(IF_EQUAL, 0, 2, Sysno::mmap.id() as u32), (LOAD, 0, 0, 16 + 3 * 8)]);
    steps.push((IF_SET, 1, 0, libc::MAP_ANONYMOUS as u32));
    steps.extend([(RETURN, 0, 0, libc::SECCOMP_RET_TRACE), (RETURN, 0, 0, libc::SECCOMP_RET_ALLOW)]);
    let encode = |(code, yes, no, value): (u16, u8, u8, u32)| {
        [&code.to_le_bytes()[..], &[yes, no], &value.to_le_bytes()].concat()
    };
    steps.into_iter().flat_map(encode).collect()
}

impl Tracee {
    /// Starts a command, and leaves it stopped before its first instruction. `random` becomes its `AT_RANDOM`.
    pub(crate) fn spawn(mut command: Command, page: Rc<SharedPage>, random: [u8; 16]) -> io::Result<Self> {
        // A group of its own keeps the terminal's signals away.
        command
            .current_dir("/")
            .process_group(0)
            .stdin(Stdio::null())
            .stdout(Stdio::null())
            .stderr(Stdio::null());
        sys::start_traced(&mut command);
        let process = Pid::from_raw(command.spawn()?.id() as i32);
        let this = Self::adopt(process, process, page)?;
        let options = Options::PTRACE_O_EXITKILL
            | Options::PTRACE_O_TRACESYSGOOD
            | Options::PTRACE_O_TRACESECCOMP
            | Options::PTRACE_O_TRACECLONE
            | Options::PTRACE_O_TRACEFORK
            | Options::PTRACE_O_TRACEEXEC;
        let prepared = ptrace::setoptions(process, options).and_then(|()| this.prepare_image(random, true));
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
        self.prepare_image(random, false).inspect_err(|_| self.kill_process())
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
    fn prepare_image(&self, random: [u8; 16], is_first: bool) -> nix::Result<()> {
        let entry = ptrace::getregs(self.thread)?;
        // The image has made no call yet, so it borrows the instruction for ours.
        let code = entry.rip as ptrace::AddressType;
        let original = ptrace::read(self.thread, code)?;
        ptrace::write(self.thread, code, 0x050f)?;
        self.registers.set(user_regs_struct { rip: entry.rip + SYSCALL_BYTES, ..entry });
        self.map_page(entry.rsp)?;
        if is_first {
            let filter = filter();
            let header = [filter.len() as u64 / 8, self.page.stage(&[]) + 16].map(u64::to_le_bytes);
            let program = self.page.stage(&[header.as_flattened(), &filter].concat());
            self.call(Sysno::seccomp, [libc::SECCOMP_SET_MODE_FILTER.into(), 0, program, 0, 0, 0])?;
        }
        // Some processors cannot fault on CPUID. Their guests may then use RDRAND, and a run may not repeat.
        let _ = self.call(Sysno::arch_prctl, [ARCH_SET_CPUID, 0, 0, 0, 0, 0]);
        self.start_watchdog()?;
        ptrace::write(self.thread, code, original)?;
        self.registers.set(entry);
        self.replace_auxiliary_values(entry.rsp, random)?;
        self.finish(0)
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
            let (protection, flags) =
                ((libc::PROT_READ | protection) as u64, (sharing | libc::MAP_FIXED) as u64);
            self.call(Sysno::mmap, [PAGE_ADDRESS + offset, len, protection, flags, file, offset])?;
        }
        self.call(Sysno::close, [file, 0, 0, 0, 0, 0]).map(drop)
    }

    /// Stops the process after each [`WATCHDOG_PERIOD`] of its CPU time. No guest can block SIGSTOP, and `run` drops it.
    fn start_watchdog(&self) -> nix::Result<()> {
        let event =
            self.page.stage([0, libc::SIGSTOP as u64, 0, 0, 0, 0, 0, 0].map(u64::to_le_bytes).as_flattened());
        let id_at = event + 64;
        self.call(Sysno::timer_create, [libc::CLOCK_PROCESS_CPUTIME_ID as u64, event, id_at, 0, 0, 0])?;
        let (id, nanos) = (self.read_int(id_at)?, WATCHDOG_PERIOD.subsec_nanos().into());
        let period = self.page.stage([0, nanos, 0, nanos].map(u64::to_le_bytes).as_flattened());
        self.call(Sysno::timer_settime, [id as u64, 0, period, 0, 0, 0]).map(drop)
    }

    /// The initial stack holds the count of arguments, the arguments, the environment and then the auxiliary vector
    /// (System V ABI for AMD64, figure 3.9).
    fn replace_auxiliary_values(&self, stack: u64, random: [u8; 16]) -> nix::Result<()> {
        let [arguments] = self.read_words(stack)?;
        let mut at = stack + 8 * (arguments + 2);
        while self.read_words(at)? != [0] {
            at += 8;
        }
        for at in (at + 8..).step_by(16) {
            match self.read_words(at)? {
                [libc::AT_NULL, _] => break,
                [libc::AT_RANDOM, address] => self.write(address, &random)?,
                [libc::AT_SYSINFO_EHDR, _] => self.write_words(at + 8, &[PAGE_ADDRESS + VDSO_AT])?,
                [libc::AT_UID | libc::AT_EUID | libc::AT_GID | libc::AT_EGID, _] => {
                    self.write_words(at + 8, &[USER_ID])?
                }
                _ => {}
            }
        }
        Ok(())
    }
}
