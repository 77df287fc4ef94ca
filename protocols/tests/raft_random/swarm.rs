//! The settings that each run draws anew (swarm testing).

use std::collections::BTreeSet;
use std::time::Duration;

use contract::{Membership, NodeId};
use seedbed_protocols::raft::{ChangeMode, Options, ReadMode, TimerRule};

use crate::random::Random;

#[derive(Clone, Copy)]
pub(crate) enum ScheduleAction {
    Deliver,
    Lose,
    Write,
    Work,
    Flush,
    Propose,
    Read,
    Heartbeat,
    Election,
    Handover,
    Crash,
    Partition,
    Reconnect,
    Campaign,
    Transfer,
    Reconfigure,
    Compact,
}

/// The frequency of each action in one run.
pub(crate) struct ActionMix {
    weights: [(ScheduleAction, usize); 17],
    pub(crate) in_order_percent: usize,
    pub(crate) duplicate_percent: usize,
    pub(crate) downtime_actions: usize,
    /// The maximum time between two actions, in nanoseconds.
    pub(crate) gap_nanos_max: usize,
}

impl ActionMix {
    /// Draws a mix. Operator requests occur only if `with_operator` is set.
    pub(crate) fn draw(random: &mut Random, with_operator: bool) -> Self {
        let mut between = |low: usize, high: usize| random.between(low, high);
        let mut weights = [
            (ScheduleAction::Deliver, between(4000, 7000)),
            (ScheduleAction::Lose, between(0, 600)),
            (ScheduleAction::Write, between(300, 3000)),
            (ScheduleAction::Work, between(500, 3000)),
            (ScheduleAction::Flush, between(50, 400)),
            (ScheduleAction::Propose, between(500, 2000)),
            (ScheduleAction::Read, between(100, 800)),
            (ScheduleAction::Heartbeat, between(100, 600)),
            (ScheduleAction::Election, between(3, 120)),
            (ScheduleAction::Handover, between(3, 30)),
            (ScheduleAction::Crash, between(0, 200)),
            (ScheduleAction::Partition, between(0, 30)),
            (ScheduleAction::Reconnect, between(10, 100)),
            (ScheduleAction::Campaign, between(0, 20)),
            (ScheduleAction::Transfer, between(0, 40)),
            (ScheduleAction::Reconfigure, between(0, 60)),
            (ScheduleAction::Compact, between(0, 60)),
        ];
        if !with_operator {
            weights[13..].iter_mut().for_each(|(_, weight)| *weight = 0);
        }
        Self {
            weights,
            in_order_percent: between(0, 100),
            duplicate_percent: between(0, 15),
            downtime_actions: between(1, 200),
            gap_nanos_max: between(100_000, 20_000_000),
        }
    }

    pub(crate) fn action(&self, random: &mut Random) -> ScheduleAction {
        let total: usize = self.weights.iter().map(|(_, weight)| weight).sum();
        let mut left = random.below(total);
        for (action, weight) in self.weights {
            if left < weight {
                return action;
            }
            left -= weight;
        }
        unreachable!("a draw below the total weight must select an action")
    }
}

pub(crate) fn options(random: &mut Random) -> Options {
    let snapshot_entries = 4 + random.below(16) as u64;
    let lease = random.percent(40);
    Options {
        max_append_entries: 1 + random.below(4),
        max_append_bytes: 30 + random.below(100) as u64,
        max_inflight: 1 + random.below(4),
        max_inflight_bytes: 30 + random.below(200) as u64,
        max_uncommitted: 20,
        max_uncommitted_bytes: 100 + random.below(1000) as u64,
        snapshot_entries,
        keep_entries: random.below(snapshot_entries as usize) as u64,
        pre_vote: lease || random.percent(50),
        check_quorum: lease || random.percent(50),
        timer_rule: if random.percent(50) { TimerRule::GrantedVote } else { TimerRule::HigherTerm },
        reads: if lease { ReadMode::Lease } else { ReadMode::ReadIndex },
        clock_drift_bound: random.below(300_000) as u32,
        membership_change: if random.percent(50) { ChangeMode::Joint } else { ChangeMode::SingleServer },
        ..Options::default()
    }
}

/// A host's clock, which runs fast or slow at a constant rate.
#[derive(Clone, Copy)]
pub(crate) struct DriftingClock {
    /// The clock's rate, in millionths of true time.
    rate: u64,
}

impl DriftingClock {
    pub(crate) fn draw(random: &mut Random, bound: u32) -> Self {
        let bound = u64::from(bound);
        // Favour the slowest and fastest allowed clocks, which put leases most at risk.
        let rate = match random.below(3) {
            0 => 1_000_000 - bound,
            1 => 1_000_000 + bound,
            _ => 1_000_000 - bound + random.next() % (2 * bound + 1),
        };
        Self { rate }
    }

    /// The true time that passes while this clock measures `duration`.
    pub(crate) fn wait(self, duration: Duration) -> Duration {
        let nanos = duration.as_nanos() * 1_000_000 / u128::from(self.rate);
        Duration::from_nanos(nanos as u64)
    }
}

/// Draws a role for each node. The resulting membership may be invalid.
pub(crate) fn membership(random: &mut Random, nodes: u16) -> Membership {
    let mut drawn = Membership::default();
    let witnesses = random.percent(40);
    for node in (1..=nodes).map(NodeId::new) {
        match random.below(100) {
            0..65 => {
                drawn.voters.insert(node);
                if witnesses && random.percent(30) {
                    drawn.witnesses.insert(node);
                }
            }
            65..80 => drop(drawn.learners.insert(node)),
            _ => {}
        }
    }
    drawn
}

/// Draws a valid initial membership with at least two full voters.
pub(crate) fn founders(random: &mut Random, nodes: u16) -> Membership {
    loop {
        let drawn = membership(random, nodes);
        let full_voters: BTreeSet<_> = drawn.voters.difference(&drawn.witnesses).collect();
        if full_voters.len() > 1 {
            return drawn;
        }
    }
}
