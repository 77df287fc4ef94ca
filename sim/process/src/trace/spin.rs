//! Recognises a thread that waits in a loop without system calls, as in a spin lock.
//!
//! A timer interrupts the thread at an arbitrary instruction, which must not affect the run. But if one turn of a loop
//! changes neither registers nor memory, all turns are alike. The thread then stops at a fixed place in the loop.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use nix::errno::Errno;

use super::stores::StoreLog;
use super::{Stop, Tracee};
use crate::arch::registers::{ComputedRegisters, Registers, float_registers};

/// The most instructions in one turn.
const TURN_MAX: usize = 300;
/// The instructions that are sampled in a loop whose turns differ. Each takes about 10 µs.
const SAMPLE_STEPS: usize = 100_000;

/// The result of stepping a thread.
enum Turn {
    /// The registers after each instruction. The last are those from before the first.
    Closed(Vec<ComputedRegisters>),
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
        let floats = float_registers(self.id())?;
        let mut stores = StoreLog::default();
        let turn = match self.turn(|registers| stores.note_next_step(self, registers))? {
            Turn::Closed(turn) if float_registers(self.id())? == floats && stores.is_restored(self) => turn,
            Turn::Stopped(stop) => return Ok(Some(stop)),
            _ => return Ok(None),
        };
        let (last, place) = (0..).zip(&turn).min_by_key(|(_, registers)| *registers).ok_or(Errno::EINVAL)?;
        for _ in 0..=last {
            self.run_instruction()?;
        }
        self.registers.set(Registers::of(self.id())?);
        Ok(Some(Stop::Spin(place[0])))
    }

    /// Gives a parked thread one more turn. Returns `None` if it has left the loop.
    pub(crate) fn retry(&self) -> nix::Result<Option<Stop>> {
        Ok(match self.turn(|_| ())? {
            Turn::Closed(_) => Some(Stop::Spin(self.registers.get().address())),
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
            let registers = Registers::of(self.id())?;
            // The stack grows downwards.
            *visits.entry((Reverse(registers.stack()), registers.address())).or_insert(0) += 1;
            if self.run_instruction()?.is_some() {
                break;
            }
        }
        Ok(visits.into_iter().filter(|(_, count)| *count > 1).map(|((_, address), _)| address).collect())
    }

    /// Steps the thread until its registers repeat. `before_step` gets those before each instruction.
    fn turn(&self, mut before_step: impl FnMut(&Registers)) -> nix::Result<Turn> {
        let mut registers = Registers::of(self.id())?;
        let start = registers.computed();
        let mut turn = Vec::new();
        while turn.len() < TURN_MAX {
            before_step(&registers);
            if let Some(stop) = self.run_instruction()? {
                return Ok(Turn::Stopped(stop));
            }
            registers = Registers::of(self.id())?;
            turn.push(registers.computed());
            if turn.last() == Some(&start) {
                return Ok(Turn::Closed(turn));
            }
        }
        Ok(Turn::Open)
    }
}
