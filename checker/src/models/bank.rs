//! Bank accounts with transfers, which keep the total constant.

use std::fmt;

use serde_json::Value;

use super::answer::Datum;
use super::{Expected, Recorded, bank_sums};
use crate::parts::Part;
use crate::spec::{Decided, Keys, Spec, Whole};

/// The balances of the accounts.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub struct Bank {
    /// Whether the balances are absolute. Otherwise they are net transfers, because no read has revealed them yet.
    is_known: bool,
    /// In the order of the accounts.
    balances: Vec<(Datum, i64)>,
}

/// An operation.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum Op {
    /// The balances of all accounts.
    Read,
    /// Moves money.
    Transfer {
        /// The account that it comes from.
        from: Datum,
        /// The account that it goes to.
        to: Datum,
        /// How much.
        amount: i64,
    },
}

/// The answer to an operation.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum Ret {
    /// The balances, sorted by account. `None` for an account without a balance.
    Balances(Vec<(Datum, Option<i64>)>),
    /// The money was moved.
    Done,
    /// No money was moved.
    Refused,
}

impl Bank {
    fn add(&mut self, account: &Datum, amount: i64) -> Option<()> {
        match self.balances.binary_search_by(|(known, _)| known.cmp(account)) {
            Ok(at) => self.balances[at].1 = self.balances[at].1.checked_add(amount)?,
            Err(_) if self.is_known => return None,
            Err(at) => self.balances.insert(at, (account.clone(), amount)),
        }
        Some(())
    }

    /// The balances, if they are known.
    pub(super) fn known(&self) -> Option<&[(Datum, i64)]> {
        self.is_known.then_some(&self.balances)
    }
}

impl Spec for Bank {
    type Op = Op;
    type Ret = Ret;
    type Key = Whole;

    fn step(&self, op: &Op, ret: Option<&Ret>) -> Option<Self> {
        match (op, ret) {
            (Op::Read, None) | (Op::Transfer { .. }, Some(Ret::Refused)) => Some(self.clone()),
            (Op::Read, Some(Ret::Balances(seen))) => {
                let balance = |(account, balance): &(Datum, Option<i64>)| {
                    Some((account.clone(), balance.filter(|balance| *balance >= 0)?))
                };
                let balances: Vec<(Datum, i64)> = seen.iter().map(balance).collect::<Option<_>>()?;
                let is_account = |(account, _): &(Datum, i64)| {
                    balances.binary_search_by(|(known, _)| known.cmp(account)).is_ok()
                };
                let fits = if self.is_known {
                    balances == self.balances
                } else {
                    self.balances.iter().all(is_account)
                };
                fits.then_some(Self { is_known: true, balances })
            }
            (Op::Transfer { from, to, amount }, None | Some(Ret::Done)) => {
                let mut after = self.clone();
                let moved = after.add(from, amount.checked_neg()?).and_then(|()| after.add(to, *amount));
                // If the transfer cannot be applied, a reported success is a contradiction, whereas an unknown outcome
                // just leaves the state unchanged.
                if moved.is_none() { ret.is_none().then(|| self.clone()) } else { Some(after) }
            }
            _ => None,
        }
    }

    fn keys(_op: &Op) -> Keys<&Whole> {
        Keys::One(&Whole)
    }

    /// The first read fixes the balances, so an answered read can change the state.
    fn is_read(op: &Op, ret: Option<&Ret>) -> bool {
        matches!((op, ret), (Op::Read, None) | (Op::Transfer { .. }, Some(Ret::Refused)))
    }

    fn effort(&self, _op: &Op, _ret: Option<&Ret>) -> usize {
        self.balances.len()
    }

    fn bytes_beyond(&self, _before: &Self) -> usize {
        64 + self.balances.len() * size_of::<(Datum, i64)>()
    }

    fn decided(part: &Part<'_, Self>, initial: &Self) -> Option<Decided> {
        bank_sums::decided(part, initial, |ret| ret)
    }
}

impl Recorded for Bank {
    fn initial(value: &Value) -> Result<Self, Expected> {
        if value.is_null() {
            return Ok(Self::default());
        }
        let known = |(account, balance): (Datum, Option<i64>)| {
            balance.map(|balance| (account, balance)).ok_or_else(|| Expected::instead("balances", value))
        };
        Ok(Self {
            is_known: true,
            balances: balances(value)?.into_iter().map(known).collect::<Result<_, _>>()?,
        })
    }

    fn op(f: &str, _key: &Value, value: &Value) -> Result<Op, Expected> {
        let field = |name| value.get(name).unwrap_or(&Value::Null);
        match f {
            "read" => Ok(Op::Read),
            "transfer" => match field("amount").as_i64() {
                Some(amount) => {
                    Ok(Op::Transfer { from: account(field("from"))?, to: account(field("to"))?, amount })
                }
                None => Err(Expected::instead("a map with from, to and amount", value)),
            },
            _ => Err(Expected::operation("transfer, read", f)),
        }
    }

    fn ret(op: &Op, value: &Value) -> Result<Ret, Expected> {
        match (op, value) {
            (Op::Read, value) => balances(value).map(Ret::Balances),
            (Op::Transfer { .. }, Value::Bool(false)) => Ok(Ret::Refused),
            (Op::Transfer { .. }, _) => Ok(Ret::Done),
        }
    }
}

/// A map of accounts to balances, or a list of pairs.
fn balances(value: &Value) -> Result<Vec<(Datum, Option<i64>)>, Expected> {
    let wrong = || Expected::instead("a map of accounts to balances", value);
    let balance = |value: &Value| {
        if value.is_null() { Ok(None) } else { value.as_i64().map(Some).ok_or_else(wrong) }
    };
    let pair = |pair: &Value| match pair.as_array().map(Vec::as_slice) {
        Some([name, value]) => Ok((account(name)?, balance(value)?)),
        _ => Err(wrong()),
    };
    let mut balances: Vec<(Datum, Option<i64>)> = match value {
        Value::Object(pairs) => {
            let named = |(name, value): (&String, &Value)| Ok((numbered(name), balance(value)?));
            pairs.iter().map(named).collect::<Result<_, Expected>>()?
        }
        Value::Array(pairs) => pairs.iter().map(pair).collect::<Result<_, _>>()?,
        _ => return Err(wrong()),
    };
    balances.sort();
    Ok(balances)
}

/// Parses an account name. JSON keys are strings, so a numeric string counts as a number.
fn account(name: &Value) -> Result<Datum, Expected> {
    match name.as_str() {
        Some(text) => Ok(numbered(text)),
        None => Datum::read(name).map_err(|_| Expected::instead("an account", name)),
    }
}

fn numbered(text: &str) -> Datum {
    text.parse().map_or_else(|_| Datum::from(text), Datum::Int)
}

impl fmt::Display for Bank {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if !self.is_known {
            f.write_str("at first nobody knows what, and then ")?;
        }
        listed(f, self.balances.iter().map(|(account, balance)| (account, Some(*balance))))
    }
}

fn listed<'a>(
    f: &mut fmt::Formatter<'_>,
    balances: impl Iterator<Item = (&'a Datum, Option<i64>)>,
) -> fmt::Result {
    f.write_str("{")?;
    for (index, (account, balance)) in balances.enumerate() {
        write!(f, "{}{account}: ", if index > 0 { ", " } else { "" })?;
        match balance {
            Some(balance) => write!(f, "{balance}")?,
            None => f.write_str("nothing")?,
        }
    }
    f.write_str("}")
}

impl fmt::Display for Op {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Read => f.write_str("read"),
            Self::Transfer { from, to, amount } => write!(f, "transfer({amount} from {from} to {to})"),
        }
    }
}

impl fmt::Display for Ret {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Balances(balances) => {
                listed(f, balances.iter().map(|(account, balance)| (account, *balance)))
            }
            Self::Done => f.write_str("done"),
            Self::Refused => f.write_str("refused"),
        }
    }
}
