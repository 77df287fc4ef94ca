//! Leases (dissertation §6.4.1): reads that need no message but rely on clocks.
//!
//! A follower is loyal for the minimum election timeout after it hears its leader (`election.rs`). So once a quorum has
//! answered a round of heartbeats, no other replica can be elected for that time, counted from when the round was
//! *sent*. The leader arms a timer with the round, and the lease lasts until it fires. The lease is shorter than
//! loyalty by the most that two clocks within the drift bound can diverge. A paused host fires overdue timers before it
//! delivers anything, so an expired lease serves no read.
//!
//! - A restarted voter has forgotten its leader, so it starts out loyal for the minimum election timeout.
//! - Appointing a successor overrides loyalty, and that message may be delayed arbitrarily. So the leader holds no
//!   lease for the rest of its term.
//!
//! Two timers suffice: one for the current lease, and one for the round that renews it.

use contract::{Effect, Effects};

use super::{Raft, RoleState, Timer, bugs};
use crate::quorum::quorum_value;

#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub(super) struct Lease {
    rounds: [LeaseRound; 2],
    /// A successor was appointed in this term.
    given_up: bool,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
enum LeaseRound {
    #[default]
    None,
    /// The heartbeats of this round have been sent.
    Asked(u64),
    /// A quorum has answered, so the leader holds a lease until this round's timer fires.
    Held,
}

impl Lease {
    pub(super) fn is_held(&self) -> bool {
        assert!(
            !self.given_up || self.rounds == [LeaseRound::None; 2],
            "a leader must hold no lease after appointing a successor"
        );
        self.rounds.contains(&LeaseRound::Held)
    }

    /// The earliest round that an answer could confirm.
    fn awaited_round(&self) -> Option<u64> {
        match self.rounds {
            [LeaseRound::Asked(one), LeaseRound::Asked(other)] => Some(one.min(other)),
            [LeaseRound::Asked(round), _] | [_, LeaseRound::Asked(round)] => Some(round),
            _ => None,
        }
    }

    pub(super) fn give_up(&mut self, fx: &mut Effects<Raft>) {
        self.cancel_timers(fx);
        (self.rounds, self.given_up) = ([LeaseRound::None; 2], true);
    }

    pub(super) fn cancel_timers(&self, fx: &mut Effects<Raft>) {
        for (slot, round) in (0..).zip(self.rounds) {
            if round != LeaseRound::None {
                fx.push(Effect::CancelTimer(Timer::Lease(slot)));
            }
        }
    }

    /// A quorum has echoed `round`. The latest lease that this grants replaces the earlier ones.
    fn confirm(&mut self, round: u64, fx: &mut Effects<Raft>) {
        let latest = self.rounds.iter().filter_map(|asked| match asked {
            LeaseRound::Asked(asked) if *asked <= round => Some(*asked),
            _ => None,
        });
        let Some(latest) = latest.max() else { return };
        for (slot, held) in (0..).zip(&mut self.rounds) {
            match *held {
                // A quorum has confirmed this heartbeat round, so the leader holds a lease. The round's timer keeps
                // running, because the lease counts from when the heartbeats were sent.
                LeaseRound::Asked(asked) if asked == latest => *held = LeaseRound::Held,
                // A newer round still waits for its quorum.
                LeaseRound::Asked(asked) if asked > latest => {}
                LeaseRound::None => {}
                // This round is older than the confirmed one and would expire first, so drop it and cancel its timer.
                LeaseRound::Asked(_) | LeaseRound::Held => {
                    *held = LeaseRound::None;
                    fx.push(Effect::CancelTimer(Timer::Lease(slot)));
                }
            }
        }
    }
}

impl Raft {
    /// Starts a lease round before heartbeats are sent, so that their answers can renew the lease.
    pub(super) fn begin_lease_round(&mut self, fx: &mut Effects<Self>) {
        let Some(duration) = self.cluster.options.lease() else { return };
        let duration = bugs::lease_duration(self, duration);
        let RoleState::Leader(leading) = &mut self.role else {
            panic!("begin_lease_round called on a non-leader")
        };
        let free = leading.lease.rounds.iter().position(|round| *round == LeaseRound::None);
        // Each lease round needs one of the two lease timers. Start no round if both are in use, or if this leader gave
        // up its lease for a leadership transfer.
        if let Some(slot) = free.filter(|_| !leading.lease.given_up) {
            leading.lease.rounds[slot] = LeaseRound::Asked(leading.reads.next_round());
            fx.push(Effect::SetTimer { timer: Timer::Lease(slot as u8), within: duration..=duration });
        }
    }

    /// A lease ran out, or a round was not answered in time.
    pub(super) fn on_lease_timer(&mut self, slot: u8) {
        if let RoleState::Leader(leading) = &mut self.role {
            leading.lease.rounds[usize::from(slot)] = LeaseRound::None;
        }
    }

    /// Serves reads and renews the lease, for the rounds that a quorum has echoed.
    pub(super) fn confirm_rounds(&mut self, fx: &mut Effects<Self>) {
        let RoleState::Leader(leading) = &mut self.role else { return };
        let awaited = match (leading.reads.awaited_round(), leading.lease.awaited_round()) {
            (Some(read), Some(lease)) => read.min(lease),
            (Some(round), None) | (None, Some(round)) => round,
            // No read or lease renewal is waiting for confirmation, so skip the quorum computation.
            (None, None) => return,
        };
        let (me, membership) = (self.cluster.me, self.log.membership());
        let round = leading.reads.round;
        // Find the latest heartbeat round that a quorum has answered. An answer also confirms all earlier rounds, and
        // the leader counts as having answered every round.
        let echo = |voter| if voter == me { round } else { leading.peer(voter).round };
        // Most answers leave too few echoes to confirm anything. Rounds count from 1, so 0 confirms none.
        let may_confirm = leading.may_have_quorum(membership, |peer| peer.round >= awaited);
        let echoed = if may_confirm { quorum_value(membership, echo) } else { 0 };
        assert!(echoed <= round, "a quorum acknowledged a heartbeat round that was never sent");
        leading.lease.confirm(echoed, fx);
        self.finish_reads(echoed, fx);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn confirm(rounds: [LeaseRound; 2], echoed: u64) -> ([LeaseRound; 2], Vec<Timer>) {
        let (mut lease, mut fx) = (Lease { rounds, given_up: false }, Effects::default());
        lease.confirm(echoed, &mut fx);
        let cancelled = fx.drain().map(|effect| match effect {
            Effect::CancelTimer(timer) => timer,
            other => panic!("expected only timer cancellations, got {other:?}"),
        });
        (lease.rounds, cancelled.collect())
    }

    #[test]
    fn awaited_round_is_the_earliest_whose_echo_changes_the_lease() {
        use LeaseRound::{Asked, Held, None};
        let states = [None, Held, Asked(1), Asked(2), Asked(3)];
        for rounds in states.into_iter().flat_map(|one| states.map(|other| [one, other])) {
            let earliest = (0..=3).find(|echoed| confirm(rounds, *echoed).0 != rounds);
            assert_eq!(Lease { rounds, given_up: false }.awaited_round(), earliest, "{rounds:?}");
        }
    }

    #[test]
    fn lease_comes_from_the_latest_heartbeat_round_a_quorum_confirmed() {
        use LeaseRound::{Asked, Held, None};
        assert_eq!(confirm([Asked(1), None], 1), ([Held, None], vec![]));
        assert_eq!(
            confirm([Held, Asked(2)], 1),
            ([Held, Asked(2)], vec![]),
            "an acknowledgement of round 1 should not confirm round 2"
        );
        assert_eq!(confirm([Held, Asked(2)], 2), ([None, Held], vec![Timer::Lease(0)]));
        assert_eq!(
            confirm([Held, Asked(2)], 5),
            ([None, Held], vec![Timer::Lease(0)]),
            "an acknowledgement of round 5 should also confirm round 2"
        );
        assert_eq!(confirm([Asked(3), Asked(2)], 3), ([Held, None], vec![Timer::Lease(1)]));
        assert_eq!(confirm([Asked(3), Asked(2)], 2), ([Asked(3), Held], vec![]));
    }
}
