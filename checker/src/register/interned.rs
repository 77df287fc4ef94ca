//! A register whose contents are interned as numbers, which makes searches fast.

use std::fmt;

use contract::{ClientId, OpId, Time};

use crate::division::HistoryPartSummary;
use crate::linearizability::{ResumableSearch, Search};
use crate::parts::{Interval, NEVER, Operation, Part};
use crate::register::reads_from::{INITIAL, InternedOp};
use crate::search::just_in_time::JustInTimeSearch;
use crate::spec::{Content, Helpers, Keys, RegisterOp, Spec, Whole};

/// A register whose value is represented by its interned number.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(crate) struct InternedRegister(pub(crate) u32);

/// Marks an operation as answered. The operation itself holds the answer.
#[derive(Clone, Copy, Debug)]
pub(crate) struct AnswerMarker;

impl fmt::Display for AnswerMarker {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("answered")
    }
}

impl fmt::Display for InternedOp {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Debug::fmt(self, f)
    }
}

impl InternedRegister {
    pub(crate) const START: Self = Self(INITIAL);

    /// A depth-first search of a part. This function is not generic, so that crates with their own models do not
    /// compile that search again.
    pub(crate) fn search<'p>(part: &'p Part<'_, Self>) -> Box<dyn ResumableSearch + 'p> {
        Box::new(Search::new(part, &Self::START))
    }

    /// Like [`InternedRegister::search`], with just-in-time linearization.
    pub(crate) fn just_in_time<'p>(part: &'p Part<'_, Self>) -> Box<dyn ResumableSearch + 'p> {
        Box::new(JustInTimeSearch::from_start(part, &Self::START))
    }

    /// Converts a part to register operations, if possible.
    pub(crate) fn outlined<'o, S: Spec>(outline: &'o HistoryPartSummary<'_, S>) -> Option<Part<'o, Self>> {
        let register = outline.register.as_ref().filter(|register| register.is_closed())?;
        Some(Self::part(outline.intervals.iter().zip(&register.operations)))
    }

    /// Builds a part from operations. The answered ones must come first.
    pub(crate) fn part<'o>(
        operations: impl Iterator<Item = (&'o Interval, &'o InternedOp)>,
    ) -> Part<'o, Self> {
        let operation = |(interval, op): (&Interval, &'o InternedOp)| Operation {
            id: OpId(0),
            client: ClientId(0),
            op,
            ret: (interval.end != NEVER).then_some(&AnswerMarker),
            invoked: Time::ZERO,
            returned: Time::ZERO,
            call: interval.call,
            end: interval.end,
        };
        let operations: Vec<Operation<'_, InternedOp, AnswerMarker>> = operations.map(operation).collect();
        let answered = operations.partition_point(Operation::is_answered);
        Part::new(vec![Whole], operations, answered)
    }
}

impl Spec for InternedRegister {
    type Op = InternedOp;
    type Ret = AnswerMarker;
    type Key = Whole;

    fn step(&self, op: &InternedOp, ret: Option<&AnswerMarker>) -> Option<Self> {
        match *op {
            InternedOp::Read(value) => (self.0 == value).then_some(*self),
            InternedOp::Write(value) => Some(Self(value)),
            InternedOp::Swap { old, new } if self.0 == old => Some(Self(new)),
            InternedOp::Swap { .. } => ret.is_none().then_some(*self),
            InternedOp::Refused(old) => (self.0 != old).then_some(*self),
            InternedOp::Append(_) => unreachable!("registers with appends are never interned"),
        }
    }

    fn keys(_op: &InternedOp) -> Keys<&Whole> {
        Keys::One(&Whole)
    }

    fn is_read(op: &InternedOp, _ret: Option<&AnswerMarker>) -> bool {
        matches!(op, InternedOp::Read(_) | InternedOp::Refused(_))
    }

    fn register_op<'a>(op: &'a InternedOp, _ret: Option<&'a AnswerMarker>) -> Option<RegisterOp<'a>> {
        let content = |value: u32| Content::Number(i64::from(value));
        Some(match *op {
            InternedOp::Read(value) => RegisterOp::Read(content(value)),
            InternedOp::Write(value) => RegisterOp::Write(content(value)),
            InternedOp::Swap { old, new } => RegisterOp::Swap { old: content(old), new: content(new) },
            InternedOp::Refused(old) => RegisterOp::Refused { old: content(old) },
            InternedOp::Append(_) => return None,
        })
    }

    fn register(&self, _key: &Whole) -> Option<Content<'_>> {
        Some(Content::Number(i64::from(self.0)))
    }

    fn bytes_beyond(&self, _before: &Self) -> usize {
        16
    }

    /// The argument in `kv_helpers` applies here too.
    fn helpers(part: &Part<'_, Self>, target: usize) -> Helpers {
        let mut helpers = Helpers::default();
        match *part.operations[target].op {
            InternedOp::Read(value) | InternedOp::Swap { old: value, .. } => {
                helpers.each = towards(part, value)
            }
            InternedOp::Refused(_) => {
                let unknown = part.answered..part.operations.len();
                (helpers.alike, helpers.each) = unknown.partition(|write| part.is_blind(*write));
            }
            InternedOp::Write(_) | InternedOp::Append(_) => {}
        }
        helpers
    }

    fn blind(part: &Part<'_, Self>) -> Vec<bool> {
        let observed = |operation: &Operation<'_, InternedOp, AnswerMarker>| match *operation.op {
            InternedOp::Read(value) | InternedOp::Refused(value) | InternedOp::Swap { old: value, .. } => {
                Some(value)
            }
            InternedOp::Write(_) | InternedOp::Append(_) => None,
        };
        let mut observed: Vec<u32> = part.operations.iter().filter_map(observed).collect();
        observed.sort_unstable();
        let is_blind = |operation: &Operation<'_, InternedOp, AnswerMarker>| match *operation.op {
            InternedOp::Write(value) => observed.binary_search(&value).is_err(),
            _ => false,
        };
        part.operations[part.answered..].iter().map(is_blind).collect()
    }
}

/// The operations of unknown outcome that can be part of a run after which the register has the content
/// `goal`.
fn towards(part: &Part<'_, InternedRegister>, goal: u32) -> Vec<usize> {
    let mut goals = vec![goal];
    let mut rest: Vec<usize> = (part.answered..part.operations.len()).collect();
    let mut found = Vec::new();
    loop {
        let before = found.len();
        rest.retain(|write| {
            let leads = match part.operations[*write].op {
                InternedOp::Write(value) | InternedOp::Swap { new: value, .. } => goals.contains(value),
                _ => false,
            };
            if leads {
                found.push(*write);
            }
            !leads
        });
        if found.len() == before {
            return found;
        }
        for write in &found[before..] {
            if let InternedOp::Swap { old, .. } = part.operations[*write].op {
                goals.push(*old);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use contract::kv::{Op, Ret};
    use contract::{ClientId, History, Outcome, Time};

    use super::InternedRegister;
    use crate::division::outlines;
    use crate::models::kv::Kv;
    use crate::register::reads_from::InternedOp;
    use crate::spec::{Content, Spec, Whole};

    fn history(is_appended: bool) -> History<Op, Ret> {
        let mut history = History::default();
        let mut done = |op: Op, outcome| {
            let id = history.invoke(Time(1), ClientId(1), op);
            history.complete(Time(1), ClientId(1), id, outcome);
        };
        let put = |value: &str| Op::Put { key: "k".into(), value: value.into() };
        done(put("a"), Outcome::Unknown);
        done(put("b"), Outcome::Unknown);
        done(Op::Get { key: "k".into() }, Outcome::Ok(Ret::Value(Some("b".into()))));
        if is_appended {
            done(Op::Append { key: "k".into(), value: "c".into() }, Outcome::Unknown);
        }
        history
    }

    /// Also checks that a write of unknown outcome is blind if no operation observed its content.
    #[test]
    fn history_of_a_key_is_treated_as_a_register_unless_it_has_appends() {
        let (initial, history, appended) = (Kv::default(), history(false), history(true));
        let all = outlines(&history, &initial).expect("the history should be well formed");
        let part =
            InternedRegister::outlined(&all[0]).expect("a key without appends should convert to a register");
        assert_eq!((part.operations.len(), part.answered), (3, 1));
        assert_eq!((1..3).map(|index| part.is_blind(index)).collect::<Vec<bool>>(), [true, false]);
        assert_eq!(InternedRegister(7).register(&Whole), Some(Content::Number(7)));
        assert_eq!(
            [InternedOp::Read(1), InternedOp::Refused(1), InternedOp::Write(1)]
                .map(|op| InternedRegister::is_read(&op, None)),
            [true, true, false]
        );
        let all = outlines(&appended, &initial).expect("the history should be well formed");
        assert!(InternedRegister::outlined(&all[0]).is_none(), "a key with appends must not be interned");
    }
}
