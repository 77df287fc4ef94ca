//! Recognises a thread that waits in a loop without system calls, as in a spin lock.
//!
//! A timer interrupts the thread at an arbitrary instruction, which must not affect the run. But if one turn of a loop
//! changes neither registers nor memory, all turns are alike. The thread then stops at a fixed place in the loop.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use nix::errno::Errno;
use nix::libc::user_regs_struct;
use nix::sys::ptrace;

use super::stores::StoreLog;
use super::{Stop, Tracee};

/// The most instructions in one turn.
const TURN_MAX: usize = 300;
/// The flags that instructions compute (Intel's manual, volume 1, §3.4.3.1).
const STATUS_FLAGS: u64 = 0x8d5;
/// The instructions that are sampled in a loop whose turns differ. Each takes about 10 µs.
const SAMPLE_STEPS: usize = 100_000;

/// The instruction pointer, and then the other registers.
type Registers = [u64; 18];

/// The result of stepping a thread.
enum Turn {
    /// The registers after each instruction. The last are those from before the first.
    Closed(Vec<Registers>),
    Open,
    Stopped(Stop),
}

impl Tracee {
    /// Examines a thread that the watchdog has stopped. Returns [`Stop::Spin`] if it waits, or another stop if it reaches one.
    pub(crate) fn park(&self) -> nix::Result<Option<Stop>> {
        // Most threads that compute fail this cheaper test. It also lets a loop make its first stores.
        match self.turn(|_| ())? {
            Turn::Closed(_) => {}
            Turn::Open => return Ok(None),
            Turn::Stopped(stop) => return Ok(Some(stop)),
        }
        let floats = self.float_registers()?;
        let mut stores = StoreLog::default();
        let turn = match self.turn(|registers| stores.note_next_step(self, registers))? {
            Turn::Closed(turn) if self.float_registers()? == floats && stores.is_restored(self) => turn,
            Turn::Stopped(stop) => return Ok(Some(stop)),
            _ => return Ok(None),
        };
        let (last, place) = (0..).zip(&turn).min_by_key(|(_, registers)| *registers).ok_or(Errno::EINVAL)?;
        for _ in 0..=last {
            self.run_instruction()?;
        }
        self.registers.set(ptrace::getregs(self.thread.get())?);
        Ok(Some(Stop::Spin(place[0])))
    }

    /// Gives a parked thread one more turn. Returns `None` if it has left the loop.
    pub(crate) fn retry(&self) -> nix::Result<Option<Stop>> {
        Ok(match self.turn(|_| ())? {
            Turn::Closed(_) => Some(Stop::Spin(self.registers.get().rip)),
            Turn::Open => None,
            Turn::Stopped(stop) => Some(stop),
        })
    }

    /// The instructions that a thread keeps repeating, those of its outermost function first.
    ///
    /// That order does not depend on where the watchdog has stopped the thread, if the sample covers two turns.
    pub(crate) fn repeated_instructions(&self) -> nix::Result<Vec<u64>> {
        let mut visits = BTreeMap::new();
        for _ in 0..SAMPLE_STEPS {
            let registers = ptrace::getregs(self.thread.get())?;
            // The stack grows downwards.
            *visits.entry((Reverse(registers.rsp), registers.rip)).or_insert(0) += 1;
            if self.run_instruction()?.is_some() {
                break;
            }
        }
        Ok(visits.into_iter().filter(|(_, count)| *count > 1).map(|((_, address), _)| address).collect())
    }

    /// Steps the thread until its registers repeat. `before_step` gets those before each instruction.
    fn turn(&self, mut before_step: impl FnMut(&user_regs_struct)) -> nix::Result<Turn> {
        let mut registers = ptrace::getregs(self.thread.get())?;
        let start = compared(&registers);
        let mut turn = Vec::new();
        while turn.len() < TURN_MAX {
            before_step(&registers);
            if let Some(stop) = self.run_instruction()? {
                return Ok(Turn::Stopped(stop));
            }
            registers = ptrace::getregs(self.thread.get())?;
            turn.push(compared(&registers));
            if turn.last() == Some(&start) {
                return Ok(Turn::Closed(turn));
            }
        }
        Ok(Turn::Open)
    }

    fn float_registers(&self) -> nix::Result<([u32; 32], [u32; 64])> {
        let floats = ptrace::getregset::<ptrace::regset::NT_PRFPREG>(self.thread.get())?;
        Ok((floats.st_space, floats.xmm_space))
    }
}

#[rustfmt::skip]
fn compared(it: &user_regs_struct) -> Registers {
    [
        it.rip, it.eflags & STATUS_FLAGS, it.rax, it.rbx, it.rcx, it.rdx, it.rsi, it.rdi, it.rbp, it.rsp,
        it.r8, it.r9, it.r10, it.r11, it.r12, it.r13, it.r14, it.r15,
    ]
}
