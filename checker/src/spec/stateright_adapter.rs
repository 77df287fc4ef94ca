//! Converts between this crate's models and stateright's reference objects, in both directions.

use std::fmt::Display;
use std::hash::Hash;

use stateright::semantics::SequentialSpec;

use super::{DeterministicModel, Keys, Spec, Whole};
use crate::models::consensus::Consensus;
use crate::models::counter::Counter;
use crate::models::kv::Kv;
use crate::models::lock::Lock;
use crate::models::log::Log;
use crate::models::queue::Queue;
use crate::models::register::Register;
use crate::models::set::Set;

/// A [`Spec`] from a reference object of stateright. The object is not divided into keys.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub struct FromSequential<S>(pub S);

impl<S> Spec for FromSequential<S>
where
    S: SequentialSpec + Clone + PartialEq + Hash,
    S::Op: Display + PartialEq + Hash,
    S::Ret: Display,
{
    type Op = S::Op;
    type Ret = S::Ret;
    type Key = Whole;

    fn step(&self, op: &S::Op, ret: Option<&S::Ret>) -> Option<Self> {
        step(&self.0, op, ret).map(Self)
    }

    fn keys(_op: &S::Op) -> Keys<&Whole> {
        Keys::One(&Whole)
    }
}

/// [`Spec::step`] for a reference object of stateright.
pub fn step<S: SequentialSpec + Clone>(object: &S, op: &S::Op, ret: Option<&S::Ret>) -> Option<S> {
    // `is_valid_step` may change the object even when it rejects the answer, so call it on a copy.
    let mut after = object.clone();
    let accepted = match ret {
        Some(ret) => after.is_valid_step(op, ret),
        None => {
            after.invoke(op);
            true
        }
    };
    accepted.then_some(after)
}

/// Makes deterministic models usable as reference objects of stateright.
macro_rules! reference_objects {
    ($($model:ty),*) => {$(
        impl SequentialSpec for $model {
            type Op = <Self as Spec>::Op;
            type Ret = <Self as Spec>::Ret;

            fn invoke(&mut self, op: &<Self as Spec>::Op) -> <Self as Spec>::Ret {
                DeterministicModel::invoke(self, op)
            }

            fn is_valid_step(&mut self, op: &<Self as Spec>::Op, ret: &<Self as Spec>::Ret) -> bool {
                DeterministicModel::is_valid_step(self, op, ret)
            }
        }
    )*};
}

reference_objects!(Consensus, Counter, Kv, Lock, Log, Queue, Register, Set);
