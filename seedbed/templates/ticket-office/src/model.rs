//! The model of correct answers: each number is larger than all earlier ones. Gaps are allowed.

use std::fmt;

use seedbed::checker::Spec;
use seedbed::checker::spec::{Keys, Whole};

/// The last number issued.
#[derive(Clone, Debug, Default, PartialEq, Hash)]
pub(crate) struct LastNumber(u64);

/// A request for a number.
#[derive(PartialEq, Hash)]
pub(crate) struct TicketRequest;

impl fmt::Display for TicketRequest {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("take")
    }
}

impl Spec for LastNumber {
    type Op = TicketRequest;
    type Ret = u64;
    type Key = Whole;

    fn step(&self, _: &TicketRequest, number: Option<&u64>) -> Option<Self> {
        match number {
            Some(number) => (*number > self.0).then_some(Self(*number)),
            // The request's answer was lost. No client saw a number, so the model's state stays the same.
            None => Some(self.clone()),
        }
    }

    fn keys(_: &TicketRequest) -> Keys<&Whole> {
        Keys::One(&Whole)
    }
}
