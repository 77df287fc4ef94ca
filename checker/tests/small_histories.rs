//! Generates small key-value histories. Half of them have one changed answer.

use contract::kv::{Op, Ret};
use contract::{Bytes, EventKind, History, Outcome};
use seedbed_checker::generate::{self, Draw, Flaw, Mix, Values, Workload};

/// Values that begin with, end in and contain each other.
pub(crate) const VALUES: &[&str] = &["a", "b", "ab", ""];

/// The `seed`th small history; every second one is given a wrong answer, which may still fit.
pub(crate) fn small(seed: u64) -> History<Op, Ret> {
    let mut draw = Draw(seed ^ 0x5eed);
    let mut weight = |max: u32| draw.below(max + 1);
    let workload = Workload {
        clients: 3,
        operations: 4 + weight(4),
        keys: 1 + weight(1),
        mix: Mix {
            get: 1 + weight(3),
            put: weight(3),
            append: weight(3),
            delete: weight(1),
            cas: weight(3),
            scan: weight(1),
            decide: weight(1),
        },
        values: Values::Few(&VALUES[..2 + weight(2) as usize]),
        unknown_per_mille: weight(500),
        flaw: Flaw::None,
    };
    let history = generate::kv(&workload, seed);
    if seed.is_multiple_of(2) { history } else { with_a_wrong_answer(&history, &mut draw) }
}

/// The `seed`th small history of one register in which most values have one writer.
pub(crate) fn small_register(seed: u64) -> History<Op, Ret> {
    let mut draw = Draw(seed ^ 0x0ce1);
    let mut weight = |max: u32| draw.below(max + 1);
    let appends = weight(2);
    let workload = Workload {
        clients: 2 + weight(2) as u16,
        operations: 4 + weight(4),
        keys: 1,
        mix: Mix {
            get: 1 + weight(4),
            put: weight(3),
            append: if appends == 0 { weight(3) } else { 0 },
            delete: u32::from(weight(7) == 0),
            cas: weight(3),
            scan: 0,
            decide: u32::from(weight(7) == 0),
        },
        values: Values::Unique { bytes_min: 1 },
        unknown_per_mille: weight(500),
        flaw: Flaw::None,
    };
    let history = generate::kv(&workload, seed);
    if seed.is_multiple_of(2) { history } else { with_another_value(&history, &mut draw) }
}

/// Replaces one observed answer by something else that was read or written.
fn with_another_value(history: &History<Op, Ret>, draw: &mut Draw) -> History<Op, Ret> {
    let mut known: Vec<Option<Bytes>> = vec![None];
    for event in history.events() {
        match &event.kind {
            EventKind::Invoke(Op::Put { value, .. } | Op::Append { value, .. } | Op::Cas { value, .. }) => {
                known.push(Some(value.clone()));
            }
            EventKind::Return(Outcome::Ok(Ret::Value(value))) => known.push(value.clone()),
            _ => {}
        }
    }
    let one = |draw: &mut Draw| known[draw.below(known.len() as u32) as usize].clone();
    let mut wrong = one(draw);
    if draw.below(4) == 0 {
        let both: Vec<Bytes> = [wrong, one(draw)].into_iter().flatten().collect();
        wrong = Some(both.iter().flat_map(|value| value.to_vec()).collect::<Vec<u8>>().into());
    }
    with_answers(history, draw, |ret, _| match ret {
        Ret::Swapped(swapped) => *swapped = !*swapped,
        _ => *ret = Ret::Value(wrong.clone()),
    })
}

/// Replaces one observed answer by another one.
pub(crate) fn with_a_wrong_answer(history: &History<Op, Ret>, draw: &mut Draw) -> History<Op, Ret> {
    let value = |draw: &mut Draw| -> Option<Bytes> {
        let values = ["a", "b", "ab", "", "aba", "bb"];
        values.get(draw.below(values.len() as u32 + 1) as usize).map(|text| (*text).into())
    };
    with_answers(history, draw, |ret, draw| match ret {
        Ret::Swapped(swapped) => *swapped = !*swapped,
        Ret::Pairs(pairs) => {
            let keys = ["k0", "k1"].into_iter();
            *pairs = keys.filter_map(|key| Some((key.into(), value(draw)?))).collect();
        }
        _ => *ret = Ret::Value(value(draw)),
    })
}

/// Changes one observed answer.
fn with_answers(
    history: &History<Op, Ret>,
    draw: &mut Draw,
    mut change: impl FnMut(&mut Ret, &mut Draw),
) -> History<Op, Ret> {
    let is_observed = |kind: &EventKind<Op, Ret>| {
        matches!(kind, EventKind::Return(Outcome::Ok(Ret::Value(_) | Ret::Swapped(_) | Ret::Pairs(_))))
    };
    let observed = history.events().iter().filter(|event| is_observed(&event.kind)).count();
    let wrong = draw.below(observed.max(1) as u32) as usize;
    let mut seen = 0;
    let mut changed = History::default();
    for event in history.events() {
        let mut kind = event.kind.clone();
        if let EventKind::Return(Outcome::Ok(ret)) = &mut kind
            && is_observed(&event.kind)
        {
            if seen == wrong {
                change(ret, draw);
            }
            seen += 1;
        }
        match kind {
            EventKind::Invoke(op) => assert_eq!(changed.invoke(event.time, event.client, op), event.op),
            EventKind::Return(outcome) => changed.complete(event.time, event.client, event.op, outcome),
        }
    }
    changed
}
