//! How the records of a history become a model's states, operations and answers.

use serde_json::Value;

use super::{Expected, Recorded};
use crate::spec::Spec;

/// The parsers of [`Recorded`] as values, so that objects without that trait can have them too.
pub(crate) struct RecordParser<S: Spec> {
    pub(crate) initial: fn(&Value) -> Result<S, Expected>,
    pub(crate) op: fn(&str, &Value, &Value) -> Result<S::Op, Expected>,
    pub(crate) ret: fn(&S::Op, &Value) -> Result<S::Ret, Expected>,
}

impl<S: Recorded> RecordParser<S> {
    pub(crate) fn of_model() -> Self {
        Self { initial: S::initial, op: S::op, ret: S::ret }
    }
}
