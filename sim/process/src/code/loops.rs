//! Busy loops: a thread waits for another one, makes no system call, and changes something in each turn.
//!
//! Only the watchdog can notice such a loop. By then the thread has made an arbitrary number of turns, so the run cannot
//! go on repeatably. The machine [reports](Observation::EndlessLoop) an instruction of the loop, and halts. Its owner may
//! then start the run again with that [`BusyLoop`]. There the thread pauses after a fixed number of turns.

use std::collections::BTreeSet;

use program::time::Instant;
use sim::code::BusyLoop;

use super::CodeWatch;
use super::files::{CodeFiles, Point};
use crate::kernel::Kernel;
use crate::observer::Observation;
use crate::thread::Thread;

/// A thread pauses after this many turns without a system call. Each turn costs two stops.
pub(super) const TURNS_MAX: u32 = 8;

#[derive(Default)]
pub(super) struct LoopWatch {
    /// Each with the number of the machine's files that it has seen.
    loops: Vec<(BusyLoop, usize)>,
    points: BTreeSet<Point>,
}

impl CodeWatch {
    pub(crate) fn add_loop(&mut self, busy: BusyLoop) {
        self.loops.loops.push((busy, 0));
    }
}

impl LoopWatch {
    pub(super) fn is_empty(&self) -> bool {
        self.loops.is_empty()
    }

    pub(super) fn wants(&self, point: Point) -> bool {
        self.points.contains(&point)
    }

    pub(super) fn request_points(&mut self, files: &mut CodeFiles) {
        for (BusyLoop { place, from, .. }, seen) in &mut self.loops {
            if Instant::now().since_start() < *from {
                continue;
            }
            for file in *seen..files.len() {
                // A replay may name a file that has changed since.
                if files[file].path == place.file && files[file].binary.has_instruction(place.address) {
                    self.points.insert(Point { file, address: place.address });
                    files.request(Point { file, address: place.address });
                }
            }
            *seen = files.len();
        }
    }
}

impl Kernel {
    /// Reports the first of a loop's addresses that lies in a known function. Code that a guest has generated has none.
    pub(crate) fn report_loop(&self, thread: &Thread, addresses: &[u64], may_yield: bool) {
        let files = &mut self.code.borrow_mut().files;
        let space = thread.process.space();
        let mut space = space.borrow_mut();
        space.refresh(&thread.tracee, |region| files.identify(self, region));
        let mut points = addresses.iter().filter_map(|address| space.point_at(*address));
        let Some(point) = points.find(|point| files[point.file].binary.function_at(point.address).is_some())
        else {
            return;
        };
        let site = files.site(point);
        let busy = BusyLoop::new(files.place(point), site.function(), Instant::now().since_start());
        (self.observer)(Observation::EndlessLoop {
            thread: thread.id,
            site: &site,
            remedy: may_yield.then_some(&busy),
        });
    }
}
