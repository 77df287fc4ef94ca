//! The key `preload` of a workload: `true`, `false` or a duration.

use std::borrow::Cow;
use std::time::Duration;

use schemars::{JsonSchema, Schema, SchemaGenerator, json_schema};

use super::decode::{Decode, TomlValue};
use super::diagnostic::ProblemList;
use super::scalar::RandomizableField;

#[derive(Clone, Debug)]
pub(crate) enum Preload {
    Off,
    /// It lasts as long as it needs, and the run's times count from its end.
    StartUp,
    Timed(RandomizableField<Duration>),
}

impl Preload {
    pub(super) fn is_on(&self) -> bool {
        !matches!(self, Self::Off)
    }

    /// The most time that it takes from the run's.
    pub(super) fn longest(&self) -> Duration {
        if let Self::Timed(length) = self { length.max() } else { Duration::ZERO }
    }
}

impl Decode for Preload {
    fn decode(node: &TomlValue<'_>, problems: &mut ProblemList) -> Option<Self> {
        match node.get_ref().as_bool() {
            Some(true) => Some(Self::StartUp),
            Some(false) => Some(Self::Off),
            None => RandomizableField::decode(node, problems).map(Self::Timed),
        }
    }
}

impl JsonSchema for Preload {
    fn schema_name() -> Cow<'static, str> {
        "Preload".into()
    }

    fn inline_schema() -> bool {
        true
    }

    fn json_schema(generator: &mut SchemaGenerator) -> Schema {
        json_schema!({"anyOf": [{"type": "boolean"}, generator.subschema_for::<RandomizableField<Duration>>()]})
    }
}
