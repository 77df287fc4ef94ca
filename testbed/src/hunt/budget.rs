//! Divides a hunt's events among the kinds of trials.
//!
//! No kind finds everything. Each keeps a minimum share, and the rest goes to those that reach new states most
//! cheaply. Linux programs show few states, so their shares are fixed.
//!
//! While a usual claim seems to fail, all trials are whole runs. Only those can prove or refute the failure.

use serde::{Deserialize, Serialize};

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) enum TrialKind {
    /// A whole run, as in a sweep. Only it checks expectations, budgets and usual claims.
    Whole,
    /// A branch with the full load. Bugs of engines and transactions need many operations.
    Long,
    /// A brief branch with few operations. Bugs of elections and recovery need many attempts.
    Short,
    /// A strike at a point of Linux programs, or a survey of the points.
    Strike,
    /// A run that strikes many such points, as it comes to them.
    Tour,
    /// A trial that holds threads of Linux programs.
    Places,
}

impl TrialKind {
    pub(super) const ALL: [Self; 6] =
        [Self::Whole, Self::Long, Self::Short, Self::Strike, Self::Tour, Self::Places];
}

/// A weight for each kind, in the order of [`TrialKind::ALL`].
pub(super) type Shares = [f64; TrialKind::ALL.len()];

/// The least share of the events for whole runs, long branches and short branches. Linux programs have other shares.
const MINIMUM_SHARES: Shares = [0.35, 0.15, 0.15, 0.0, 0.0, 0.0];
/// Drawing a trial and starting its cluster take about as long as so many events.
const START_EVENTS: f64 = 1000.0;
/// The weight of earlier rounds, against the latest one.
const MEMORY: f64 = 0.9;

/// The recent past of one kind. It begins as if one trial of no events had found one state.
#[derive(Clone, Copy)]
struct Account {
    trials: f64,
    events: f64,
    new_states: f64,
    /// The events that it has had less than its share.
    credit: f64,
}

#[derive(Clone)]
pub(super) struct TrialBudget {
    accounts: [Account; TrialKind::ALL.len()],
    pub(super) fixed_shares: Option<Shares>,
}

impl Default for TrialBudget {
    fn default() -> Self {
        let account = Account { trials: 1.0, events: START_EVENTS, new_states: 1.0, credit: 0.0 };
        Self { accounts: [account; _], fixed_shares: None }
    }
}

impl TrialBudget {
    fn shares(&self) -> Shares {
        if let Some(shares) = self.fixed_shares {
            return shares;
        }
        let yields: Shares = std::array::from_fn(|index| {
            let Account { new_states, events, .. } = self.accounts[index];
            if MINIMUM_SHARES[index] > 0.0 { new_states / events } else { 0.0 }
        });
        let open = 1.0 - MINIMUM_SHARES.iter().sum::<f64>();
        let total = yields.iter().sum::<f64>().max(f64::MIN_POSITIVE);
        std::array::from_fn(|index| MINIMUM_SHARES[index] + open * yields[index] / total)
    }

    /// Starts the accounts afresh, after a first whole run and a survey. A strike takes about half of their events.
    pub(super) fn restart(&mut self, events_of_run: u64) {
        for (account, kind) in self.accounts.iter_mut().zip(TrialKind::ALL) {
            let is_brief = matches!(kind, TrialKind::Strike | TrialKind::Short);
            let events = START_EVENTS + events_of_run as f64 * if is_brief { 0.5 } else { 1.0 };
            *account = Account { trials: 1.0, events, credit: 0.0, ..*account };
        }
    }

    /// Counts a trial that has ended.
    pub(super) fn add(&mut self, kind: TrialKind, events: u64, new_states: usize) {
        let events = events as f64 + START_EVENTS;
        let account = &mut self.accounts[kind as usize];
        account.trials += 1.0;
        account.events += events;
        account.new_states += new_states as f64;
        self.charge(kind as usize, events);
    }

    fn charge(&mut self, index: usize, events: f64) {
        let shares = self.shares();
        let total: f64 = shares.iter().sum();
        self.accounts
            .iter_mut()
            .zip(shares)
            .for_each(|(account, share)| account.credit += events * share / total);
        self.accounts[index].credit -= events;
    }

    /// The kinds of the next round's trials. Each goes to the kind with the most credit.
    pub(super) fn next_round(&mut self, trials: u64) -> Vec<TrialKind> {
        for account in &mut self.accounts {
            account.trials *= MEMORY;
            account.events *= MEMORY;
            account.new_states *= MEMORY;
        }
        let mut forecast = self.clone();
        let shares = self.shares();
        let next = |_| {
            let credit = |index: usize| forecast.accounts[index].credit;
            let index = (1..shares.len())
                .filter(|it| shares[*it] > 0.0)
                .fold(0, |best, it| if credit(it) > credit(best) { it } else { best });
            let Account { events, trials, .. } = forecast.accounts[index];
            forecast.charge(index, events / trials);
            TrialKind::ALL[index]
        };
        (0..trials).map(next).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The share of the events that each kind gets, if only one finds new states.
    fn spent(finder: TrialKind) -> [u64; 3] {
        let (mut budget, mut spent) = (TrialBudget::default(), [0; 3]);
        for _ in 0..400 {
            for kind in budget.next_round(32) {
                let events = [39_000, 19_000, 1_000][kind as usize];
                spent[kind as usize] += events + START_EVENTS as u64;
                budget.add(kind, events, if kind == finder { 10 } else { 0 });
            }
        }
        spent.map(|events| (100.0 * events as f64 / spent.iter().sum::<u64>() as f64).round() as u64)
    }

    #[test]
    fn kind_that_finds_states_gets_all_but_the_minimum_shares() {
        assert_eq!(spent(TrialKind::Short), [35, 15, 50]);
        assert_eq!(spent(TrialKind::Long), [35, 50, 15]);
        assert_eq!(spent(TrialKind::Whole), [70, 15, 15]);
    }
}
