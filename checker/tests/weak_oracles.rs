//! The definitions of the weaker consistency models, evaluated by brute force.

use std::time::Duration;

use contract::kv::{Op, Ret};
use contract::{Bytes, ClientId, EventKind, History, Outcome, Time};
use seedbed_checker::Consistency;
use seedbed_checker::models::kv::Kv;
use stateright::semantics::SequentialSpec;

/// An operation of a history.
#[derive(Debug)]
struct OracleOperation<'h> {
    client: ClientId,
    op: &'h Op,
    ret: Option<&'h Ret>,
    call: usize,
    end: usize,
    invoked: Time,
    returned: Time,
}

fn seen(history: &History<Op, Ret>) -> Vec<OracleOperation<'_>> {
    let mut all: Vec<OracleOperation<'_>> = Vec::new();
    for (at, event) in history.events().iter().enumerate() {
        match &event.kind {
            EventKind::Invoke(op) => all.push(OracleOperation {
                client: event.client,
                op,
                ret: None,
                call: at,
                end: usize::MAX,
                invoked: event.time,
                returned: Time::FAR,
            }),
            EventKind::Return(Outcome::Ok(ret)) => {
                let seen = &mut all[event.op.0 as usize];
                (seen.ret, seen.end, seen.returned) = (Some(ret), at, event.time);
            }
            EventKind::Return(_) => {}
        }
    }
    all
}

/// Whether the answered operations, with any subset of the others, have a valid order that respects `precedes`.
fn has_an_order(
    store: &Kv,
    left: &[&OracleOperation<'_>],
    precedes: &impl Fn(&OracleOperation<'_>, &OracleOperation<'_>) -> bool,
) -> bool {
    left.iter().all(|operation| operation.ret.is_none())
        || left.iter().enumerate().any(|(at, next)| {
            if left.iter().any(|other| precedes(other, next)) {
                return false;
            }
            let mut after = store.clone();
            let answer = after.invoke(next.op);
            next.ret.is_none_or(|ret| *ret == answer) && {
                let mut rest = left.to_vec();
                rest.remove(at);
                has_an_order(&after, &rest, precedes)
            }
        })
}

pub(crate) fn is_sequential(history: &History<Op, Ret>) -> bool {
    let all = seen(history);
    let precedes = |a: &OracleOperation<'_>, b: &OracleOperation<'_>| {
        a.client == b.client && a.ret.is_some() && a.call < b.call
    };
    has_an_order(&Kv::default(), &all.iter().collect::<Vec<_>>(), &precedes)
}

pub(crate) fn is_stale_bounded(history: &History<Op, Ret>, bound: Duration) -> bool {
    let all = seen(history);
    let precedes = |a: &OracleOperation<'_>, b: &OracleOperation<'_>| match b.op.is_read() && !bound.is_zero()
    {
        true => a.returned != Time::FAR && a.returned + bound < b.invoked,
        false => a.end < b.call,
    };
    has_an_order(&Kv::default(), &all.iter().collect::<Vec<_>>(), &precedes)
}

/// The value that an operation saw of a key, and the value that it wrote. A missing key is `""`.
fn touched<'h>(o: &OracleOperation<'h>, key: &Bytes) -> (Option<Bytes>, Option<&'h Bytes>) {
    match (o.op, o.ret) {
        (Op::Get { key: k }, Some(Ret::Value(value))) if k == key => {
            (Some(value.clone().unwrap_or_default()), None)
        }
        (Op::Scan { .. }, Some(Ret::Pairs(pairs))) => {
            let pair = pairs.iter().find(|(known, _)| known == key);
            (Some(pair.map_or_else(Bytes::empty, |(_, value)| value.clone())), None)
        }
        (Op::Put { key: k, value }, _) if k == key => (None, Some(value)),
        (Op::Cas { key: k, expected, value }, Some(Ret::Swapped(true)) | None) if k == key => {
            (Some(expected.clone().unwrap_or_default()), Some(value))
        }
        _ => (None, None),
    }
}

/// Tries every order of the versions of every key, and every pair of operations.
pub(crate) fn keeps(history: &History<Op, Ret>, guarantee: Consistency) -> bool {
    let all = seen(history);
    ["k0", "k1"].into_iter().all(|key| {
        let key = Bytes::from(key);
        let touches: Vec<_> = all.iter().map(|o| (o, touched(o, &key))).collect();
        let mut versions: Vec<Bytes> = touches.iter().filter_map(|(_, (_, wrote))| wrote.cloned()).collect();
        assert!(versions.len() <= 9);
        let any = |order: &[Bytes]| {
            let rank =
                |value: &Bytes| 1 + order.iter().position(|known| known == value).unwrap_or(usize::MAX - 1);
            let rank = |value: &Bytes| if value.is_empty() { 0 } else { rank(value) };
            let writer = |value: &Bytes| {
                touches.iter().find(|(_, (_, wrote))| *wrote == Some(value)).map(|(o, _)| o.client)
            };
            touches.iter().all(|(a, (saw, wrote))| match (saw, wrote) {
                (Some(saw), Some(wrote)) => {
                    a.ret.is_none() && !observed(&touches, wrote) || rank(saw) < rank(wrote)
                }
                _ => true,
            }) && touches.iter().enumerate().all(|(index, (b, (b_saw, b_wrote)))| {
                touches[..index].iter().all(|(a, (a_saw, a_wrote))| {
                    if a.client != b.client || a.ret.is_none() {
                        return true;
                    }
                    let b_read = b_saw.as_ref().filter(|_| b.ret.is_some());
                    let issued = a_wrote.zip(*b_wrote).is_none_or(|(a, b)| rank(a) < rank(b));
                    let reads = a_saw.as_ref().zip(b_read);
                    issued
                        && match guarantee {
                            Consistency::MonotonicReads => reads.is_none_or(|(a, b)| rank(a) <= rank(b)),
                            Consistency::MonotonicWrites => {
                                reads.is_none_or(|(a, b)| writer(a) != writer(b) || rank(a) <= rank(b))
                            }
                            Consistency::ReadYourWrites => {
                                a_wrote.zip(b_read).is_none_or(|(a, b)| rank(a) <= rank(b))
                            }
                            _ => {
                                a_saw.as_ref().zip(*b_wrote).is_none_or(|(a, b)| rank(a) < rank(b))
                                    && reads.is_none_or(|(a, b)| !had_read(&touches, a, b))
                            }
                        }
                })
            })
        };
        permutations(&mut versions, 0, &any)
    })
}

type KeyEffects<'t, 'h> = Vec<(&'t OracleOperation<'h>, (Option<Bytes>, Option<&'h Bytes>))>;

/// Whether a value must have been there.
fn observed(touches: &KeyEffects<'_, '_>, value: &Bytes) -> bool {
    touches.iter().any(|(o, (saw, wrote))| {
        saw.as_ref() == Some(value)
            && (o.ret.is_some() || wrote.is_some_and(|wrote| observed(touches, wrote)))
    })
}

/// Whether the writer of `value` had read `before`.
fn had_read(touches: &KeyEffects<'_, '_>, value: &Bytes, before: &Bytes) -> bool {
    let Some(at) = touches.iter().position(|(_, (_, wrote))| *wrote == Some(value)) else { return false };
    let writer = touches[at].0.client;
    // Count all earlier reads by the same client, even if an operation of unknown outcome lies between the read and the
    // write.
    touches[..at]
        .iter()
        .any(|(o, (saw, _))| o.client == writer && o.ret.is_some() && saw.as_ref() == Some(before))
}

fn permutations(values: &mut Vec<Bytes>, from: usize, is_right: &impl Fn(&[Bytes]) -> bool) -> bool {
    if from == values.len() {
        return is_right(values);
    }
    (from..values.len()).any(|at| {
        values.swap(from, at);
        let found = permutations(values, from + 1, is_right);
        values.swap(from, at);
        found
    })
}
