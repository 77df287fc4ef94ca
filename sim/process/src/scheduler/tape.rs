//! Records the stalls of a run on a [`StallTape`], or repeats them from one.
//!
//! A slice ends in at most one stall, after a known number of passes of its instruction. So one debug register can repeat every stall,
//! and the code stays as it is.

use std::cell::OnceCell;
use std::sync::LazyLock;

use sim::code::{StallTape, TapedStall};

use crate::arch::stubs::CALL;
use crate::probe::with_program;
use crate::trace::Tracee;

/// All machines of a run share one tape. A machine without a tape draws its stalls, and records nothing.
#[derive(Default)]
pub(crate) struct TapeDeck(OnceCell<StallTape>);

impl TapeDeck {
    pub(crate) fn insert(&self, tape: StallTape) {
        self.0.get_or_init(|| tape);
    }

    pub(super) fn is_playing(&self) -> bool {
        self.0.get().is_some_and(|tape| tape.state().is_playing)
    }

    pub(crate) fn note_breakpoints(&self) {
        if let Some(tape) = self.0.get() {
            tape.state().has_breakpoints = true;
        }
    }

    /// Counts a slice. If a stall is to end it, this sets the thread's debug register and returns the stall.
    pub(super) fn begin_slice(&self, tracee: &Tracee) -> Option<TapedStall> {
        let mut state = self.0.get()?.state();
        state.slices += 1;
        let stall = *state.stalls.get(&state.slices)?;
        if !has_debug_registers() || tracee.set_debug_register(stall.address).is_err() {
            state.lacks_register = true;
            return None;
        }
        Some(stall)
    }

    /// A stall has ended the current slice.
    pub(super) fn record(&self, stall: TapedStall) {
        if let Some(tape) = self.0.get() {
            let mut state = tape.state();
            let slice = state.slices;
            state.stalls.insert(slice, stall);
        }
    }
}

/// An emulator may accept an address, and never trap there. Each true race would then seem to be the fault of breakpoints.
fn has_debug_registers() -> bool {
    static WORKS: LazyLock<bool> =
        LazyLock::new(|| with_program(&CALL, |tracee, _| tracee.traps_at_register()).unwrap_or(false));
    *WORKS
}
