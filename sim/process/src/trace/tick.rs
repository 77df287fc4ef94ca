//! Rations the polls of a run by the host's coarse clock.

use nix::time::ClockId;

/// Lets `poll` run at most once in each tick of the host's kernel, which lasts 1 to 10 ms.
///
/// A poll that reads the precise clock costs several stops of a guest. The coarse clock needs no `RDTSC`
/// (`do_coarse` in `lib/vdso/gettimeofday.c`).
pub fn once_a_tick<T>(mut poll: impl FnMut() -> Option<T>) -> impl FnMut() -> Option<T> {
    let mut latest = None;
    move || {
        let tick = ClockId::CLOCK_MONOTONIC_COARSE.now().ok();
        if tick.is_some() && tick == latest {
            return None;
        }
        latest = tick;
        poll()
    }
}
