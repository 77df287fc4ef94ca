//! Nodes that stop by themselves.
//!
//! A node stops on a disk error. The nemesis reboots it after a delay, unless it is written off or has read corrupt data.
//! The reboot drops the page cache, which may hold unwritten data after a failed fsync. A stop or a corruption that no
//! disk fault explains is a finding.

use std::ops::RangeInclusive;
use std::time::Duration;

use contract::{NodeId, Time};
use rand::Rng;
use sim::rng::Purpose;

use super::context::FaultContext;
use super::fault_limit::FaultLimiter;
use super::{Stop, Wake};
use crate::observe;

/// How long an operator takes to reboot a node.
const REBOOT_AFTER_MS: RangeInclusive<u64> = 100..=1_500;

#[derive(Default)]
pub(super) struct Reboots {
    pub(super) count: u64,
    /// When a disk fault last stopped a node.
    pub(super) last_stop: Time,
    /// The first stop that no disk fault explains.
    pub(super) unexplained: Option<(NodeId, Stop)>,
}

impl Reboots {
    /// Takes a node down that has stopped. Returns false instead if no fault explains the stop.
    pub(super) fn on_stop(
        &mut self,
        node: NodeId,
        stop: Stop,
        limiter: &FaultLimiter,
        context: &mut FaultContext<'_>,
    ) -> bool {
        if !limiter.explains(node, stop.corrupt) {
            self.unexplained.get_or_insert((node, stop));
            return false;
        }
        self.last_stop = context.now();
        let stays_down = limiter.is_written_off(node) || stop.corrupt;
        let then = if stays_down { "it stays down" } else { "it is rebooted" };
        observe::prompt(&context.recorder, context.now(), node, || format!("stops by itself: {}", stop.why));
        context.system.calendar().note(&format!("{node} stopped by itself, {then}: {}", stop.why));
        context.crash(node);
        if !stays_down {
            self.count += 1;
            let mut draws = context.keys.stream(Purpose::new("reboot"), self.count);
            let after = Duration::from_millis(draws.random_range(REBOOT_AFTER_MS));
            context.wake_at(context.now() + after, Wake::Restart(node));
        }
        true
    }
}
