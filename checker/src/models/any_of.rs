//! Nondeterministic objects.
//!
//! A [`Spec`] has one state after each answer, but a nondeterministic object may have several. The *set* of its
//! possible states is deterministic again (the subset construction for automata, also used by porcupine). An order is
//! valid if the set is not empty at its end.

use std::fmt::{self, Debug, Display};
use std::hash::Hash;

use serde_json::Value;

use super::{Expected, Recorded};
use crate::spec::{Keys, Spec, Whole};

/// One state of a nondeterministic object.
pub trait Choices: Clone + Ord + Hash {
    /// The type of operations.
    type Op: Display + PartialEq + Hash;
    /// The type of answers.
    type Ret: Display;

    /// The possible states after `op` answered `ret` (`None`: any answer). Empty if the answer is impossible.
    fn after(&self, op: &Self::Op, ret: Option<&Self::Ret>) -> Vec<Self>;

    /// Whether an operation with this answer never changes the state.
    fn is_read(_op: &Self::Op, _ret: Option<&Self::Ret>) -> bool {
        false
    }

    /// About how many bytes of memory this state takes.
    fn bytes(&self) -> usize;

    /// The most states that one operation can lead to.
    fn ways(&self) -> usize {
        1
    }

    /// [`Recorded::initial`].
    ///
    /// # Errors
    /// If the value is not a state of the model.
    fn initial(value: &Value) -> Result<Self, Expected>;

    /// [`Recorded::op`].
    ///
    /// # Errors
    /// If the record is not an operation of the model.
    fn op(f: &str, key: &Value, value: &Value) -> Result<Self::Op, Expected>;

    /// [`Recorded::ret`].
    ///
    /// # Errors
    /// If the value is not an answer to the operation.
    fn ret(op: &Self::Op, value: &Value) -> Result<Self::Ret, Expected>;
}

/// The possible states of a nondeterministic object: sorted, distinct and never empty.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct AnyOf<S: Ord>(Vec<S>);

impl<S: Choices> AnyOf<S> {
    /// The object in one certain state.
    pub fn certain(state: S) -> Self {
        Self(vec![state])
    }

    /// Its state, if that is certain.
    pub(super) fn only(&self) -> Option<&S> {
        self.0.first().filter(|_| self.0.len() == 1)
    }
}

impl<S: Choices> Spec for AnyOf<S> {
    type Op = S::Op;
    type Ret = S::Ret;
    type Key = Whole;

    fn step(&self, op: &S::Op, ret: Option<&S::Ret>) -> Option<Self> {
        let mut after: Vec<S> = self.0.iter().flat_map(|state| state.after(op, ret)).collect();
        after.sort_unstable();
        after.dedup();
        (!after.is_empty()).then_some(Self(after))
    }

    fn keys(_op: &S::Op) -> Keys<&Whole> {
        Keys::One(&Whole)
    }

    /// An answered read can narrow the set of states, so it does not count as a pure read.
    fn is_read(op: &S::Op, ret: Option<&S::Ret>) -> bool {
        ret.is_none() && S::is_read(op, ret)
    }

    /// Each state is copied, once per successor if the answer is unknown.
    fn effort(&self, _op: &S::Op, ret: Option<&S::Ret>) -> usize {
        let copied = |state: &S| state.bytes() / 32 * if ret.is_none() { state.ways() } else { 1 };
        self.0.iter().map(copied).sum::<usize>() - 2
    }

    fn bytes_beyond(&self, _before: &Self) -> usize {
        64 + self.0.iter().map(Choices::bytes).sum::<usize>()
    }
}

impl<S: Choices + Display> Recorded for AnyOf<S> {
    fn initial(value: &Value) -> Result<Self, Expected> {
        S::initial(value).map(Self::certain)
    }

    fn op(f: &str, key: &Value, value: &Value) -> Result<S::Op, Expected> {
        S::op(f, key, value)
    }

    fn ret(op: &S::Op, value: &Value) -> Result<S::Ret, Expected> {
        S::ret(op, value)
    }
}

impl<S: Ord + Display> Display for AnyOf<S> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for (index, state) in self.0.iter().enumerate() {
            write!(f, "{}{state}", if index > 0 { " or " } else { "" })?;
        }
        Ok(())
    }
}
