//! The protocol's own options: a table whose keys only the protocol knows.
//!
//! A subtable named after a protocol applies only to that protocol, so one scenario can serve several: `options = {
//! heartbeat-interval = "50ms", raft = { pre-vote = true } }`.

use std::borrow::Cow;

use rand::Rng;
use schemars::{JsonSchema, Schema, SchemaGenerator, json_schema};
use serde::Deserialize;
use toml::de::{DeString, DeTable, DeValue, ValueDeserializer};
use toml::{Spanned, Value};

use super::decode::{Decode, TomlValue, WithSpan, mismatch};
use super::diagnostic::{ProblemList, suggest};
use crate::plan::Drawable;
use crate::spec::SystemSpec;
use crate::{registry, units};

/// A table for the protocol, with draws not yet made.
#[derive(Clone, Debug)]
pub(crate) struct ProtocolOptions(pub(crate) WithSpan<Value>);

impl Decode for ProtocolOptions {
    fn decode(node: &TomlValue<'_>, problems: &mut ProblemList) -> Option<Self> {
        if !node.get_ref().is_table() {
            return mismatch(node, "a table", problems);
        }
        match Value::deserialize(ValueDeserializer::from(node.clone())) {
            Ok(value) => Some(Self(WithSpan { value, span: node.span() })),
            Err(error) => problems.add(error.span().unwrap_or(node.span()), error.message()),
        }
    }
}

impl JsonSchema for ProtocolOptions {
    fn schema_name() -> Cow<'static, str> {
        "Options".into()
    }

    fn json_schema(_: &mut SchemaGenerator) -> Schema {
        json_schema!({"description": "The protocol's own options.", "type": "object"})
    }
}

impl ProtocolOptions {
    /// Whether the options contain no draws.
    pub(super) fn is_fixed(&self) -> bool {
        fn fixed(value: &Value) -> bool {
            match value {
                Value::Table(table) => !is_draw(table) && table.values().all(fixed),
                Value::Array(items) => items.iter().all(fixed),
                _ => true,
            }
        }
        fixed(&self.0.value)
    }

    /// The table of a protocol with its draws made; `stream` gives the numbers for the draw at a path.
    pub(crate) fn draw<R: Rng>(&self, protocol: &str, stream: &impl Fn(&str) -> R) -> serde_json::Value {
        let mut own = self.0.value.clone();
        if let Value::Table(table) = &mut own {
            let tables: Vec<_> =
                registry::protocols().iter().filter_map(|p| table.remove_entry(p.name)).collect();
            for (name, options) in tables {
                if let (true, Value::Table(options)) = (name == protocol, options) {
                    table.extend(options);
                }
            }
        }
        serde_json::to_value(drawn(&own, "cluster.options", stream))
            .expect("TOML options always convert to JSON")
    }
}

/// Validates the options for the selected protocol, and for each protocol that has a subtable.
pub(super) fn check(
    protocol: &str,
    later_versions: &[String],
    node: &TomlValue<'_>,
    problems: &mut ProblemList,
) {
    let table = node.get_ref().as_table().expect("decoding verified that the options are a table");
    let names = registry::protocols();
    let is_protocol = |key: &str| names.iter().any(|known| known.name == key);
    let own = |key: &str| table.iter().find(|(known, _)| known.get_ref() == key).map(|(_, options)| options);
    for known in names.iter().filter(|known| known.name == protocol || own(known.name).is_some()) {
        let common = table.iter().filter(|(key, _)| !is_protocol(key.get_ref()));
        let mut merged: DeTable<'_> = common.map(|(key, value)| (key.clone(), value.clone())).collect();
        if let Some(DeValue::Table(options)) = own(known.name).map(Spanned::get_ref) {
            merged.extend(options.iter().map(|(key, value)| (key.clone(), value.clone())));
        }
        let later_versions = if known.name == protocol { later_versions } else { &[] };
        check_one(known.name, later_versions, &Spanned::new(node.span(), DeValue::Table(merged)), problems);
    }
}

fn check_one(protocol: &str, later_versions: &[String], node: &TomlValue<'_>, problems: &mut ProblemList) {
    let error_of = |node: &TomlValue<'_>| {
        let options = serde_json::Value::deserialize(ValueDeserializer::from(node.clone())).ok()?;
        let mut system = SystemSpec::new(protocol, options);
        system.later_versions = later_versions.to_vec();
        registry::check_system(&system, None).err()
    };
    let Some(message) = error_of(node) else { return };
    let table = node.get_ref().as_table().expect("decoding verified that the options are a table");
    if let Some((field, known)) = unknown_field(&message) {
        let key = table.keys().find(|key| key.get_ref() == field);
        let span = key.map_or(node.span(), Spanned::span);
        problems.add_with_help::<()>(
            span,
            format!("unknown option `{field}` of {protocol}"),
            suggest(field, known),
        );
        return;
    }
    // The protocol's error has no position. So blame an option that causes it alone, or else one that it needs.
    let has_same_error = |options: Vec<(&Spanned<DeString<'_>>, &TomlValue<'_>)>| {
        let options = options.into_iter().map(|(key, value)| (key.clone(), value.clone())).collect();
        error_of(&Spanned::new(node.span(), DeValue::Table(options))).is_some_and(|error| error == message)
    };
    let alone = table.iter().find(|option| has_same_error(vec![*option]));
    let others = |key| table.iter().filter(|(other, _)| *other != key).collect();
    let culprit = alone.or_else(|| table.iter().find(|(key, _)| !has_same_error(others(*key))));
    problems.add::<()>(culprit.map_or(node.span(), |(_, value)| value.span()), message);
}

/// Extracts the unknown field and the expected fields from a serde error.
fn unknown_field(message: &str) -> Option<(&str, Vec<&str>)> {
    let quoted: Vec<&str> = message.strip_prefix("unknown field ")?.split('`').skip(1).step_by(2).collect();
    let (field, known) = quoted.split_first()?;
    Some((field, known.to_vec()))
}

/// Whether a table is `{ min, max }` of one type, or a non-empty `{ one_of }`.
fn is_draw(table: &toml::Table) -> bool {
    match (table.get("min"), table.get("max"), table.get("one_of"), table.len()) {
        (Some(min), Some(max), None, 2) => min.same_type(max),
        (None, None, Some(Value::Array(choices)), 1) => !choices.is_empty(),
        _ => false,
    }
}

fn drawn<R: Rng>(value: &Value, path: &str, stream: &impl Fn(&str) -> R) -> Value {
    match value {
        Value::Table(table) if is_draw(table) => choose(table, &mut stream(path)).unwrap_or(value.clone()),
        Value::Table(table) => {
            let one = |(key, value): (&String, &Value)| {
                (key.clone(), drawn(value, &format!("{path}.{key}"), stream))
            };
            Value::Table(table.iter().map(one).collect())
        }
        Value::Array(items) => {
            let one = |(index, value): (usize, &Value)| drawn(value, &format!("{path}.{index}"), stream);
            Value::Array(items.iter().enumerate().map(one).collect())
        }
        scalar => scalar.clone(),
    }
}

/// Makes a draw. Returns `None` unless the bounds are numbers or durations. The protocol then gets the table unchanged.
fn choose(table: &toml::Table, rng: &mut impl Rng) -> Option<Value> {
    if let Some(choices) = table.get("one_of").and_then(Value::as_array) {
        return Some(choices[rng.random_range(0..choices.len())].clone());
    }
    match (table.get("min")?, table.get("max")?) {
        (Value::Integer(min), Value::Integer(max)) if min <= max => {
            Some(Value::Integer(rng.random_range(*min..=*max)))
        }
        (Value::Float(min), Value::Float(max)) if min <= max => {
            Some(Value::Float(f64::between(*min, *max, rng)))
        }
        (Value::String(min), Value::String(max)) => {
            let (min, max) = (units::parse_duration(min).ok()?, units::parse_duration(max).ok()?);
            (min <= max)
                .then(|| Value::String(units::format_duration(std::time::Duration::between(min, max, rng))))
        }
        _ => None,
    }
}
