//! Verifies a known order instead of searching for one.
//!
//! A simulator knows the order in which a service applied its operations. If that order explains the history, the
//! history is linearizable and no search is needed.

use contract::{History, OpId};

use crate::parts::{Malformed, Operation, operations};
use crate::spec::{Keys, Spec};

/// A shorter order has too few keys for their sequence to matter.
const SORTED_FROM: usize = 50_000;

/// Whether `order` is a linearization. It must contain every answered operation once, and each operation of unknown
/// outcome at most once. It must respect real time. The object, starting in `initial`, must give every answer. Takes
/// time linear in the history.
///
/// `false` does not mean that there is no other order.
///
/// # Errors
/// [`Malformed`] if no clients can have produced the history.
pub fn witness<S: Spec>(
    history: &History<S::Op, S::Ret>,
    initial: &S,
    order: &[OpId],
) -> Result<bool, Malformed> {
    let mut left: Vec<Option<Operation<'_, S::Op, S::Ret>>> =
        (0..history.operations()).map(|_| None).collect();
    for operation in operations(history)? {
        let index = operation.id.0 as usize;
        left[index] = Some(operation);
    }
    let (mut steps, mut latest_call) = (Vec::with_capacity(order.len()), 0);
    for id in order {
        let Some(operation) = left.get_mut(id.0 as usize).and_then(Option::take) else { return Ok(false) };
        latest_call = latest_call.max(operation.call);
        if operation.end < latest_call {
            return Ok(false);
        }
        steps.push((operation.op, operation.ret));
    }
    let key = |op| if let Keys::One(key) = S::keys(op) { Some(key) } else { None };
    if steps.len() >= SORTED_FROM && steps.iter().all(|(op, _)| key(*op).is_some()) {
        // Operations on different keys commute. In the order of the keys, a sorted state grows only at its end.
        steps.sort_by_key(|(op, _)| key(*op));
    }
    let mut state = initial.clone();
    let is_complete = left.iter().flatten().all(|operation| !operation.is_answered());
    Ok(is_complete && steps.into_iter().all(|(op, ret)| state.advance(op, ret)))
}

#[cfg(test)]
mod tests {
    use contract::kv::{Op, Ret};
    use contract::{Bytes, ClientId, Outcome, Time};

    use super::*;
    use crate::models::Kv;

    #[test]
    fn long_order_keeps_the_sequence_within_each_key() {
        let holds = |last_read: &str| {
            let (mut history, mut order) = (History::default(), Vec::new());
            let key = |number: usize| Bytes::from((number % 1000).to_string().into_bytes());
            let put =
                |number: usize| Op::Put { key: key(number), value: number.to_string().into_bytes().into() };
            let read = (Op::Get { key: key(0) }, Ret::Value(Some(last_read.into())));
            for (op, ret) in (0..=SORTED_FROM).map(|number| (put(number), Ret::Done)).chain([read]) {
                order.push(history.invoke(Time::ZERO, ClientId(1), op));
                history.complete(Time::ZERO, ClientId(1), order[order.len() - 1], Outcome::Ok(ret));
            }
            witness(&history, &Kv::default(), &order).expect("the history should be well-formed")
        };
        assert!(holds(&SORTED_FROM.to_string()) && !holds("0"));
    }
}
