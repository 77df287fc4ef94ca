//! Measures the times in which clients wait and none of them gets an answer.

use contract::Time;

use crate::measure::counts::Availability;

/// The present wait of a run.
#[derive(Debug, Default)]
pub(crate) struct OutageClock {
    in_flight: u64,
    /// The start of the current wait in which no client got an answer.
    waiting_since: Time,
}

impl OutageClock {
    /// The number of open operations and transactions.
    pub(crate) fn in_flight(&self) -> u64 {
        self.in_flight
    }

    pub(super) fn invoke(&mut self, now: Time) {
        if self.in_flight == 0 {
            self.waiting_since = now;
        }
        self.in_flight += 1;
    }

    /// A client stops waiting without an answer, which ends no outage.
    pub(super) fn give_up(&mut self) {
        self.in_flight -= 1;
    }

    /// A client learns a definite outcome.
    pub(super) fn respond(&mut self, now: Time) {
        self.in_flight -= 1;
        self.waiting_since = now;
    }

    /// The start of the present wait, if it is long enough for an outage of the fastest system.
    pub(crate) fn since(&self, now: Time) -> Option<Time> {
        (self.in_flight > 0 && now.since(self.waiting_since) > Availability::OUTAGE_MIN)
            .then_some(self.waiting_since)
    }
}
