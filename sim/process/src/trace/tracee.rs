//! One real thread. It is stopped whenever the supervisor is not inside a method of this type.
//!
//! The stops and their order are those of ptrace(2).

use std::cell::{Cell, RefCell};
use std::fs::{self, File};
use std::io::{IoSlice, IoSliceMut};
use std::os::fd::AsRawFd;
use std::rc::Rc;

use bytemuck::Pod;
use nix::errno::Errno;
use nix::libc;
use nix::sys::ptrace;
use nix::sys::uio::{RemoteIoVec, process_vm_readv, process_vm_writev};
use nix::unistd::Pid;

use super::page::SharedPage;
use super::stack::AuxiliaryValue;
use super::sys::{self, Until};
use super::vdso;
use crate::abi::{Limit, Ptr, SignalRecord};
use crate::arch::Sysno;
use crate::arch::breakpoints::BREAKPOINT_CODE;
use crate::arch::registers::Registers;
use crate::arch::{layouts, machine, stubs, traps};

/// The kernel's private error for a `clone` that met a signal (`linux/errno.h`).
const ERESTARTNOINTR: i64 = 513;

/// Why a thread has stopped running.
pub(crate) enum Stop {
    /// It makes this call. The number may be unknown to us.
    Call { number: u64, arguments: [u64; 6] },
    /// An instruction raised this signal.
    Fault(i32),
    /// The watchdog has interrupted it at this address. That depends on the host, so it must not affect the run.
    Watchdog(u64),
    /// It waits in a loop without system calls, and is parked at this address.
    Spin(u64),
}

pub(crate) struct Tracee {
    /// The real ids. A [branch](super::template) of the run has other ones.
    pub(crate) process: Cell<Pid>,
    pub(super) thread: Cell<Pid>,
    pub(super) page: Rc<SharedPage>,
    /// The registers at the thread's own latest stop. Injected calls change the real ones, but not these.
    pub(super) registers: Cell<Registers>,
    /// Those of its image. The real kernel knows only those of the stub.
    pub(super) auxiliary_values: RefCell<Vec<AuxiliaryValue>>,
    /// The thread is stopped before a call, which would run if it resumed. Otherwise it is stopped after one.
    pub(crate) is_at_entry: Cell<bool>,
    /// The signal that is pending in the real kernel, and the record that its handler must see.
    sent_signal: RefCell<Option<(i32, SignalRecord)>>,
    /// The thread is gone, and its number may belong to a stranger.
    is_reaped: Cell<bool>,
}

impl Tracee {
    /// Waits for the first stop of a new thread.
    pub(super) fn adopt(process: Pid, thread: Pid, page: Rc<SharedPage>) -> nix::Result<Self> {
        if !libc::WIFSTOPPED(sys::wait(thread)?) {
            return Err(Errno::ESRCH);
        }
        let registers = Cell::new(Registers::of(thread)?);
        Ok(Self {
            process: Cell::new(process),
            thread: Cell::new(thread),
            page,
            registers,
            auxiliary_values: RefCell::default(),
            is_at_entry: Cell::new(false),
            sent_signal: RefCell::default(),
            is_reaped: Cell::new(false),
        })
    }

    /// The real id of the thread.
    pub(crate) fn id(&self) -> Pid {
        self.thread.get()
    }

    /// See [`SharedPage::stage`].
    pub(crate) fn stage(&self, bytes: &[u8]) -> u64 {
        self.page.stage(bytes)
    }

    /// Resumes the thread until its next stop, and returns the status.
    fn step(&self, until: Until, signal: i32) -> nix::Result<i32> {
        traps::renew();
        sys::resume(self.thread.get(), until, signal)?;
        let status = sys::wait(self.thread.get())?;
        self.is_reaped.set(!libc::WIFSTOPPED(status));
        if self.is_reaped.get() { Err(Errno::ESRCH) } else { Ok(status) }
    }

    /// Runs the guest's code. After a [`Stop::Fault`], `fault` is the signal to deliver, and otherwise 0.
    ///
    /// # Errors
    /// If the thread has ended.
    pub(crate) fn run(&self, fault: i32) -> nix::Result<Stop> {
        Ok(self.run_until(Until::Event, fault)?.expect("only a single instruction ends without a stop"))
    }

    /// Returns `None` after a single instruction.
    pub(crate) fn run_until(&self, until: Until, fault: i32) -> nix::Result<Option<Stop>> {
        let mut deliver = fault;
        loop {
            let status = self.step(until, std::mem::take(&mut deliver))?;
            let signal = libc::WSTOPSIG(status);
            let now = Registers::of(self.id())?;
            if status >> 16 == libc::PTRACE_EVENT_SECCOMP {
                self.registers.set(now);
                self.is_at_entry.set(true);
                let (number, arguments) = now.call();
                return Ok(Some(Stop::Call { number, arguments }));
            }
            self.is_at_entry.set(false);
            let code = ptrace::getsiginfo(self.thread.get())?.si_code;
            if machine::may_be_emulated(signal, code)
                && let Some(after) = machine::emulate(self, now, &self.page)
            {
                after.write(self.id())?;
                continue;
            }
            match signal {
                libc::SIGSTOP if until == Until::Event => return Ok(Some(Stop::Watchdog(now.address()))),
                // A breakpoint and a debug register give these codes, and a single step does not.
                libc::SIGTRAP
                    if until == Until::Instruction
                        && !matches!(code, BREAKPOINT_CODE | libc::TRAP_HWBKPT) =>
                {
                    return Ok(None);
                }
                _ if self.sent_signal() == Some(signal) && code == libc::SI_TKILL => {
                    let (_, record) = self.sent_signal.take().expect("a signal has been sent");
                    sys::set_signal_record(self.thread.get(), &record)?;
                    deliver = signal;
                }
                libc::SIGSEGV | libc::SIGBUS | libc::SIGILL | libc::SIGFPE | libc::SIGTRAP if code > 0 => {
                    return Ok(Some(Stop::Fault(signal)));
                }
                // A signal from outside the simulation would arrive at an arbitrary moment, so it is dropped.
                _ => {}
            }
        }
    }

    /// Makes the real kernel run a call in this thread, and returns its result.
    pub(crate) fn call(&self, number: Sysno, arguments: [u64; 6]) -> nix::Result<u64> {
        loop {
            let mut stops = self.aim(number, arguments)?;
            while stops > 0 {
                // The other stops are events of seccomp, `clone` and `exec`, and signals that `run` would drop too.
                stops -= u8::from(libc::WSTOPSIG(self.step(Until::Call, 0)?) == libc::SIGTRAP | 0x80);
            }
            match Registers::of(self.id())?.result() as i64 {
                result if result == -ERESTARTNOINTR => {}
                error @ -4095..0 => return Err(Errno::from_raw(-error as i32)),
                result => return Ok(result as u64),
            }
        }
    }

    /// After a [`Stop::Fault`] with SIGSEGV: the address that the instruction could not access.
    pub(crate) fn fault_address(&self) -> nix::Result<u64> {
        sys::fault_address(self.thread.get())
    }

    /// After a [`Stop::Fault`]: the address of the instruction.
    pub(crate) fn instruction_address(&self) -> nix::Result<u64> {
        Ok(Registers::of(self.id())?.address())
    }

    /// Lets `inject` make [calls](Self::call) after a [`Stop::Fault`]. The thread then repeats its instruction.
    pub(crate) fn at_fault<T>(&self, inject: impl FnOnce() -> nix::Result<T>) -> nix::Result<T> {
        let faulted = Registers::of(self.id())?;
        self.registers.set(faulted);
        self.borrow_instruction();
        let result = inject();
        self.registers.set(faulted);
        faulted.write(self.id())?;
        result
    }

    /// Makes injected calls possible wherever the thread has stopped, through an instruction of the vDSO.
    pub(crate) fn borrow_instruction(&self) {
        let after_call = vdso::call_address() + stubs::CALL.len() as u64;
        self.registers.update(|registers| registers.with_address(after_call));
    }

    /// Lets the real kernel run the thread's own call, and stops the thread after it.
    pub(crate) fn complete(&self) -> nix::Result<()> {
        while libc::WSTOPSIG(self.step(Until::Call, 0)?) != libc::SIGTRAP | 0x80 {}
        self.is_at_entry.set(false);
        self.registers.set(Registers::of(self.id())?);
        Ok(())
    }

    /// Sets a soft limit of a real process, which may be another one of the machine.
    pub(crate) fn set_limit(&self, of: &Self, resource: u32, soft: u64) -> nix::Result<()> {
        let process = of.process.get().as_raw() as u64;
        let address = self.page.stage(&[]);
        self.call(Sysno::prlimit64, [process, resource.into(), 0, address, 0, 0])?;
        let Limit { hard, .. } = self.load(Ptr::new(address))?;
        self.page.stage(bytemuck::bytes_of(&Limit { soft: soft.min(hard), hard }));
        self.call(Sysno::prlimit64, [process, resource.into(), address, 0, 0, 0]).map(drop)
    }

    pub(crate) fn set_blocked_signals(&self, mask: u64) -> nix::Result<()> {
        sys::set_blocked_signals(self.thread.get(), mask)
    }

    /// Sets the registers for an injected call. Returns how many stops at calls it takes.
    fn aim(&self, name: Sysno, arguments: [u64; 6]) -> nix::Result<u8> {
        let number =
            layouts::number_of(name).expect("the supervisor injects only calls that the processor has");
        let call = self.registers.get().with_call(number, arguments);
        if self.is_at_entry.replace(false) {
            call.write(self.id()).map(|()| 1)
        } else {
            call.with_call_repeated().write(self.id()).map(|()| 2)
        }
    }

    /// Sets the result of the thread's own call. An error is its negated number.
    pub(crate) fn finish(&self, result: u64) -> nix::Result<()> {
        let registers = self.registers.get().with_result(result);
        if self.is_at_entry.get() {
            // No call was injected, so the other registers are still the thread's own.
            registers.write_result(self.id())
        } else {
            registers.write(self.id())
        }
    }

    /// Makes the thread repeat its call, after the handler of a signal.
    pub(crate) fn repeat(&self) -> nix::Result<()> {
        self.registers.get().with_call_repeated().write(self.id())
    }

    /// Sends a signal. The thread is stopped, so its handler runs exactly when it resumes.
    pub(crate) fn send_signal(&self, signal: i32, record: SignalRecord) -> nix::Result<()> {
        self.sent_signal.replace(Some((signal, record)));
        sys::send_signal(self.process.get(), self.thread.get(), signal)
    }

    /// The signal whose handler runs when the thread resumes.
    pub(crate) fn sent_signal(&self) -> Option<i32> {
        self.sent_signal.borrow().map(|(signal, _)| signal)
    }

    /// The signal mask. Bit 0 is signal 1.
    pub(crate) fn blocked_signals(&self) -> u64 {
        sys::blocked_signals(self.thread.get()).unwrap_or(0)
    }

    /// The signals for which the real kernel has a handler (`SigCgt` in proc_pid_status(5)).
    pub(crate) fn caught_signals(&self) -> Option<u64> {
        let status = std::fs::read(self.proc_entry("status")).ok()?;
        let status = String::from_utf8_lossy(&status);
        let mask = status.lines().find_map(|line| line.strip_prefix("SigCgt:"))?;
        u64::from_str_radix(mask.trim(), 16).ok()
    }

    /// Ends this thread alone. It must not be the first of its process.
    pub(crate) fn exit(&self) {
        self.borrow_instruction();
        // The call never returns, so the thread ends before its last stop.
        let _ = self.call(Sysno::exit, [0; 6]);
        self.reap();
    }

    /// Kills the thread's whole process. Each of its threads must then be [reaped](Self::reap), the first one last.
    pub(crate) fn kill_process(&self) {
        if !self.is_reaped.get() {
            let _ = sys::send_signal(self.process.get(), self.thread.get(), libc::SIGKILL);
        }
    }

    pub(crate) fn reap(&self) {
        while !self.is_reaped.get() {
            self.is_reaped.set(!sys::wait(self.thread.get()).is_ok_and(|status| libc::WIFSTOPPED(status)));
        }
    }

    /// Reads up to the first byte that is not mapped.
    pub(crate) fn read_some(&self, address: u64, len: usize) -> Vec<u8> {
        let mut bytes = vec![0; len];
        let remote = [RemoteIoVec { base: address as usize, len }];
        let read = process_vm_readv(self.thread.get(), &mut [IoSliceMut::new(&mut bytes)], &remote);
        bytes.truncate(read.unwrap_or(0));
        bytes
    }

    pub(crate) fn read(&self, address: u64, len: usize) -> nix::Result<Vec<u8>> {
        Some(self.read_some(address, len)).filter(|bytes| bytes.len() == len).ok_or(Errno::EFAULT)
    }

    pub(crate) fn load<T: Pod>(&self, pointer: Ptr<T>) -> nix::Result<T> {
        Ok(bytemuck::pod_read_unaligned(&self.read(pointer.address, size_of::<T>())?))
    }

    /// Reads an array. The caller must limit a count that the guest has chosen.
    pub(crate) fn load_all<T: Pod>(&self, first: Ptr<T>, count: usize) -> nix::Result<Vec<T>> {
        let bytes = self.read(first.address, count * size_of::<T>())?;
        Ok(bytes.chunks_exact(size_of::<T>()).map(bytemuck::pod_read_unaligned).collect())
    }

    pub(crate) fn write(&self, address: u64, bytes: &[u8]) -> nix::Result<()> {
        let remote = [RemoteIoVec { base: address as usize, len: bytes.len() }];
        match process_vm_writev(self.thread.get(), &[IoSlice::new(bytes)], &remote) {
            Ok(written) if written == bytes.len() => Ok(()),
            _ => Err(Errno::EFAULT),
        }
    }

    pub(crate) fn store<T: Pod>(&self, pointer: Ptr<T>, value: T) -> nix::Result<()> {
        self.write(pointer.address, bytemuck::bytes_of(&value))
    }

    /// Runs `mmap` on one of the supervisor's files. The descriptor in `arguments` is ignored.
    pub(crate) fn map(&self, file: &File, is_writable: bool, mut arguments: [u64; 6]) -> nix::Result<u64> {
        self.with_descriptor(file, is_writable, |descriptor| {
            arguments[4] = descriptor;
            self.mmap(arguments)
        })
    }

    /// Lends the process a real descriptor of one of the supervisor's files.
    pub(super) fn with_descriptor<T>(
        &self,
        file: &File,
        is_writable: bool,
        work: impl FnOnce(u64) -> nix::Result<T>,
    ) -> nix::Result<T> {
        let path = path_for_guests(file) + "\0";
        let descriptor = self.open(self.page.stage(path.as_bytes()), is_writable)?;
        let result = work(descriptor);
        self.call(Sysno::close, [descriptor, 0, 0, 0, 0, 0])?;
        result
    }

    pub(super) fn open(&self, path: u64, is_writable: bool) -> nix::Result<u64> {
        let access = if is_writable { libc::O_RDWR } else { libc::O_RDONLY };
        self.call(Sysno::openat, [libc::AT_FDCWD as u64, path, access as u64, 0, 0, 0])
    }

    /// The memory that its process holds: the second field of proc_pid_statm(5), in pages.
    pub(crate) fn resident_bytes(&self) -> u64 {
        let fields = fs::read_to_string(self.proc_entry("statm")).unwrap_or_default();
        fields.split(' ').nth(1).and_then(|pages| pages.parse().ok()).map_or(0, |pages: u64| pages << 12)
    }

    /// Its share of that memory, if each page is divided among its users (proc_pid_smaps(5)). Reading it is slow.
    pub(crate) fn proportional_bytes(&self) -> u64 {
        let text = fs::read_to_string(self.proc_entry("smaps_rollup")).unwrap_or_default();
        let kibibytes = text
            .lines()
            .find_map(|line| line.strip_prefix("Pss:")?.trim_end_matches("kB").trim().parse().ok());
        kibibytes.map_or_else(|| self.resident_bytes(), |kibibytes: u64| kibibytes << 10)
    }

    /// The path of an entry in the real `/proc` of this thread.
    pub(crate) fn proc_entry(&self, name: &str) -> String {
        format!("/proc/{}/{name}", self.thread.get())
    }
}

/// The path by which a guest can open one of the supervisor's files.
pub(super) fn path_for_guests(file: &File) -> String {
    format!("/proc/{}/fd/{}", std::process::id(), file.as_raw_fd())
}
