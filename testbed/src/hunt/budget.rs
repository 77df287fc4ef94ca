//! Divides a hunt's events among three lengths of trials.
//!
//! No length finds everything. Each keeps a minimum share, and the rest goes to those that reach new states most
//! cheaply.

use serde::{Deserialize, Serialize};

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) enum TrialLength {
    /// A whole run, as in a sweep. Only it checks expectations, budgets and usual claims.
    Whole,
    /// A branch with the full load. Bugs of engines and transactions need many operations.
    Long,
    /// A brief branch with few operations. Bugs of elections and recovery need many attempts.
    Short,
}

/// Each length, in the order of its variants, with its minimum share of the events.
const MINIMUM_SHARES: [(TrialLength, f64); 3] =
    [(TrialLength::Whole, 0.35), (TrialLength::Long, 0.15), (TrialLength::Short, 0.15)];
/// Drawing a trial and starting its cluster take about as long as so many events.
const START_EVENTS: f64 = 1000.0;
/// The weight of earlier rounds, against the latest one.
const MEMORY: f64 = 0.9;

/// The recent past of one length. It begins as if one trial of no events had found one state.
#[derive(Clone, Copy)]
struct Account {
    trials: f64,
    events: f64,
    new_states: f64,
    /// The events that it has had less than its share.
    credit: f64,
}

pub(super) struct TrialBudget {
    accounts: [Account; 3],
}

impl Default for TrialBudget {
    fn default() -> Self {
        Self { accounts: [Account { trials: 1.0, events: START_EVENTS, new_states: 1.0, credit: 0.0 }; 3] }
    }
}

impl TrialBudget {
    fn shares(&self) -> [f64; 3] {
        let yields = self.accounts.map(|account| account.new_states / account.events);
        let open = 1.0 - MINIMUM_SHARES.iter().map(|(_, share)| share).sum::<f64>();
        let total = yields.iter().sum::<f64>().max(f64::MIN_POSITIVE);
        std::array::from_fn(|index| MINIMUM_SHARES[index].1 + open * yields[index] / total)
    }

    /// Counts a trial that has ended.
    pub(super) fn add(&mut self, length: TrialLength, events: u64, new_states: usize) {
        let events = events as f64 + START_EVENTS;
        let account = &mut self.accounts[length as usize];
        account.trials += 1.0;
        account.events += events;
        account.new_states += new_states as f64;
        self.charge(length as usize, events);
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

    /// The lengths of the next round's trials. Each goes to the length with the most credit.
    pub(super) fn next_round(&mut self, trials: u64) -> Vec<TrialLength> {
        for account in &mut self.accounts {
            account.trials *= MEMORY;
            account.events *= MEMORY;
            account.new_states *= MEMORY;
        }
        let mut forecast = Self { accounts: self.accounts };
        let next = |_| {
            let credit = |index: usize| forecast.accounts[index].credit;
            let index = (1..MINIMUM_SHARES.len())
                .fold(0, |best, it| if credit(it) > credit(best) { it } else { best });
            let Account { events, trials, .. } = forecast.accounts[index];
            forecast.charge(index, events / trials);
            MINIMUM_SHARES[index].0
        };
        (0..trials).map(next).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The share of the events that each length gets, if only one finds new states.
    fn spent(finder: TrialLength) -> [u64; 3] {
        let (mut budget, mut spent) = (TrialBudget::default(), [0; 3]);
        for _ in 0..400 {
            for length in budget.next_round(32) {
                let events = [39_000, 19_000, 1_000][length as usize];
                spent[length as usize] += events + START_EVENTS as u64;
                budget.add(length, events, if length == finder { 10 } else { 0 });
            }
        }
        spent.map(|events| (100.0 * events as f64 / spent.iter().sum::<u64>() as f64).round() as u64)
    }

    #[test]
    fn length_that_finds_states_gets_all_but_the_minimum_shares() {
        assert_eq!(spent(TrialLength::Short), [35, 15, 50]);
        assert_eq!(spent(TrialLength::Long), [35, 50, 15]);
        assert_eq!(spent(TrialLength::Whole), [70, 15, 15]);
    }
}
