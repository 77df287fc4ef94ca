//! Key-value operations as commands of [`MultiService`](protocols::multi::MultiService), which real servers run.
//!
//! Each command has two steps. The first is the operation, and the history's checker judges its answer. The second
//! looks at the same keys, and must see the effect of the first.

use contract::Bytes;
use contract::kv::{Op, Ret};
use protocols::multi::{Multi, Outcome, Step, Stepped};

pub(crate) fn command(op: Op) -> Multi {
    let probe = match &op {
        Op::Scan { from, .. } => Step::Keys { from: from.clone(), limit: 1 },
        Op::Get { key }
        | Op::Put { key, .. }
        | Op::Append { key, .. }
        | Op::Delete { key }
        | Op::Cas { key, .. }
        | Op::Decide { key, .. } => Step::Length(key.clone()),
    };
    Multi(vec![Step::Kv(op), probe])
}

/// The answer to the operation. `None` if the command exceeded a limit, and so had no effect.
pub(crate) fn answer(op: &Op, outcome: Outcome) -> Option<Ret> {
    let Outcome::Done(steps) = outcome else { return None };
    let Ok([Stepped::Kv(ret), probed]) = <[Stepped; 2]>::try_from(steps) else {
        panic!("the answer to {op} does not have the two steps of its command")
    };
    let length = |value: Option<&Bytes>| Some(Stepped::Length(value.map(|value| value.len() as u64)));
    let expected = match (op, &ret) {
        (Op::Put { value, .. }, _) | (Op::Cas { value, .. }, Ret::Swapped(true)) => length(Some(value)),
        (Op::Delete { .. }, _) => length(None),
        (_, Ret::Value(value)) => length(value.as_ref()),
        (_, Ret::Pairs(pairs)) => pairs.first().map(|(key, _)| Stepped::Keys(vec![key.clone()])),
        _ => None,
    };
    assert!(expected.is_none_or(|expected| expected == probed), "the step after {op} saw {probed}");
    Some(ret)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    #[should_panic(expected = "the step after")]
    fn step_that_misses_the_write_before_it_fails_the_run() {
        let put = Op::Put { key: "k".into(), value: "value".into() };
        answer(&put, Outcome::Done(vec![Stepped::Kv(Ret::Done), Stepped::Length(None)]));
    }
}
