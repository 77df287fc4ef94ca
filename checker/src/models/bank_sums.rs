//! Finds balances that are wrong in any order of transfers.

use contract::OpId;

use super::answer::Datum;
use super::bank::{Bank, Ret};
use crate::explain::{describe, format_time};
use crate::parts::{Operation, Part};
use crate::spec::{Decided, Reason, Spec};

/// The accounts and the total balance that every read must show, taken from the initial state or the first read.
struct ExpectedTotals {
    /// The read that showed them. `None` if they come from the initial state.
    by: Option<(OpId, String)>,
    total: i128,
    accounts: Vec<Datum>,
}

/// [`Spec::decided`] for a bank. It only refutes. `ret` converts an answer to the bank's type.
pub(super) fn decided<S: Spec>(
    part: &Part<'_, S>,
    initial: &Bank,
    ret: impl for<'a> Fn(&'a S::Ret) -> &'a Ret,
) -> Option<Decided> {
    let accounts = |balances: &[(Datum, i64)]| balances.iter().map(|(account, _)| account.clone()).collect();
    let mut known = initial.known().map(|balances| ExpectedTotals {
        by: None,
        total: total(balances),
        accounts: accounts(balances),
    });
    for (failing, operation) in part.operations[..part.answered].iter().enumerate() {
        let Some(Ret::Balances(seen)) = operation.ret.map(&ret) else { continue };
        let wrong = match (whole(seen), &known) {
            (Err(wrong), _) => Some((wrong, None)),
            (Ok(balances), Some(known)) => known.contradicts(&balances),
            (Ok(balances), None) => {
                let Operation { id, client, returned, .. } = operation;
                let by = Some((*id, format!("{client} had been told at {}", format_time(*returned))));
                known = Some(ExpectedTotals { by, total: total(&balances), accounts: accounts(&balances) });
                None
            }
        };
        if let Some(((kind, because), named)) = wrong {
            let sentence = format!("{}, but {because}", describe(&operation.shown()));
            let reason = Reason { kind: kind.to_owned(), sentence, named: named.into_iter().collect() };
            return Some(Decided::Refuted { failing, placed: Vec::new(), reason: Some(reason) });
        }
    }
    None
}

/// A violation's label and description.
type BalanceViolation = (&'static str, String);

/// The balances, if every account has one that is not below zero.
fn whole(seen: &[(Datum, Option<i64>)]) -> Result<Vec<(Datum, i64)>, BalanceViolation> {
    let balance = |(account, balance): &(Datum, Option<i64>)| match balance {
        None => Err(("no-balance", format!("account {account} must have a balance"))),
        Some(balance) if *balance < 0 => {
            Err(("negative", format!("account {account} must not be below zero")))
        }
        Some(balance) => Ok((account.clone(), *balance)),
    };
    seen.iter().map(balance).collect()
}

/// Whether balances are of the same accounts as known ones and have the same total.
pub(super) fn agree(known: &[(Datum, i64)], seen: &[(Datum, Option<i64>)]) -> bool {
    let names =
        |balances: &[(Datum, i64)]| balances.iter().map(|(account, _)| account.clone()).collect::<Vec<_>>();
    whole(seen).is_ok_and(|seen| names(&seen) == names(known) && total(&seen) == total(known))
}

fn total(balances: &[(Datum, i64)]) -> i128 {
    balances.iter().map(|(_, balance)| i128::from(*balance)).sum()
}

impl ExpectedTotals {
    fn contradicts(&self, balances: &[(Datum, i64)]) -> Option<(BalanceViolation, Option<OpId>)> {
        let (named, since) = match &self.by {
            Some((id, since)) => (Some(*id), since.as_str()),
            None => (None, "there were at the start"),
        };
        if !balances.iter().map(|(account, _)| account).eq(&self.accounts) {
            return Some((("other-accounts", format!("these are not the accounts that {since}")), named));
        }
        let found = total(balances);
        let because = format!("that is {found} together, and not the {} that {since}", self.total);
        (found != self.total).then_some((("wrong-total", because), named))
    }
}
