//! Checks the sizes of a machine: its cores, its memory and its page cache.

use std::time::Duration;

use sim::config::Machine;

use super::check::{at_least, check_latency, within};
use super::decode::WithSpan;
use super::diagnostic::ProblemList;
use super::scalar::{ByteSize, Multiplier};
use super::sections::{Cpu, Disk, File};
use crate::registry;

pub(super) fn check_guest_size(cpu: &Cpu, problems: &mut ProblemList) {
    if let Some(cores) = &cpu.cores {
        within(cores, 1..=256, "a Linux program's machine has 1 to 256 cores", problems);
    }
    if let Some(memory) = &cpu.memory {
        let allowed = ByteSize(64 << 20)..=ByteSize(1 << 40);
        within(memory, allowed, "a Linux program's machine has 64MiB to 1024GiB of memory", problems);
    }
}

pub(super) fn check_page_cache(disk: &Disk, problems: &mut ProblemList) {
    if let Some(extent) = &disk.extent {
        at_least(extent, ByteSize(4 << 10), "an extent holds at least 4KiB", problems);
    }
    match (&disk.page_cache, &disk.read_ahead) {
        (Some(size), _) => at_least(size, ByteSize(64 << 10), "a page cache holds at least 64KiB", problems),
        (None, Some(ahead)) => {
            let message = "`read-ahead` has no effect while the page cache holds everything";
            problems.add_with_help::<()>(ahead.span.clone(), message, "give `page-cache`, too");
        }
        (None, None) => {}
    }
}

pub(super) fn check_machine(file: &File, problems: &mut ProblemList) {
    let Some(WithSpan { value: given, span }) = &file.machine else { return };
    if registry::is_program(file.cluster.protocol.text) {
        let help = "remove [machine]; [cpu] gives a program's messages a cost";
        problems.add_with_help::<()>(span.clone(), "only protocols can share a machine", help);
    }
    at_least(&given.cores, 1, "a machine has at least one core", problems);
    let of_cpu =
        [&given.per_switch, &given.per_packet, &given.per_entry, &given.per_flush, &given.per_file_kib];
    for cost in of_cpu.into_iter().chain([&given.per_flushed_kib]) {
        within(cost, Duration::ZERO..=Machine::COST_MAX, "a machine's cost is at most 1s", problems);
    }
    within(
        &given.slowdown,
        Multiplier(1.0)..=Multiplier(Machine::SLOWDOWN_MAX),
        "a slowdown is from 1 to 100",
        problems,
    );
    given.wake_up.iter().for_each(|latency| check_latency(latency, problems));
}
