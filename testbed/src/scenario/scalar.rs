//! The leaves of a scenario: numbers, durations, sizes, and draws of them.

use std::borrow::Cow;
use std::ops::Deref;
use std::time::Duration;

use rand::Rng;
use schemars::{JsonSchema, Schema, SchemaGenerator, json_schema};
use toml::de::DeValue;

use super::decode::{Decode, TableFields, TomlValue, WithSpan, mismatch};
use super::diagnostic::{ProblemList, suggest};
use super::sql::Isolation;
use crate::plan::{CommitMode, Word};
use crate::plan::{Draw, Drawable, nano};
use crate::units::{self, UnitError};

/// A leaf value that can be drawn.
pub(super) trait ScalarValue: Drawable + Decode {
    /// Its schema name.
    const NAME: &'static str;
    /// Its JSON schema.
    fn schema() -> Schema;
}

/// A share of a whole, 0 to 1.
#[derive(Clone, Copy, Debug, PartialEq, PartialOrd, serde::Serialize, serde::Deserialize)]
pub(crate) struct Proportion(pub(crate) f64);

/// A rate per second, above 0.
#[derive(Clone, Copy, Debug, PartialEq, PartialOrd)]
pub(crate) struct RatePerSecond(pub(crate) f64);

/// A relative weight, 0 or more.
#[derive(Clone, Copy, Debug, PartialEq, PartialOrd)]
pub(crate) struct RelativeWeight(pub(crate) f64);

/// A multiplier, above 0.
#[derive(Clone, Copy, Debug, PartialEq, PartialOrd)]
pub(crate) struct Multiplier(pub(crate) f64);

/// Parts per million, positive or negative.
#[derive(Clone, Copy, Debug, PartialEq, PartialOrd)]
pub(crate) struct ClockDriftPpm(pub(crate) f64);

/// Bits per second, held as bytes per second.
#[derive(Clone, Copy, Debug, PartialEq, PartialOrd)]
pub(crate) struct BitRate(pub(crate) u64);

/// A number of bytes.
#[derive(Clone, Copy, Debug, PartialEq, PartialOrd)]
pub(crate) struct ByteSize(pub(crate) u64);

macro_rules! fraction {
    ($name:ident, $schema_name:literal, $holds:expr, $law:literal, $schema:tt) => {
        impl Drawable for $name {
            fn between(min: Self, max: Self, rng: &mut impl Rng) -> Self {
                Self(f64::between(min.0, max.0, rng))
            }
        }

        impl Decode for $name {
            fn decode(node: &TomlValue<'_>, problems: &mut ProblemList) -> Option<Self> {
                let value = number(node, problems)?;
                let holds: fn(f64) -> bool = $holds;
                if !holds(value) {
                    return problems.add(node.span(), format!(concat!("{} is not ", $law), value));
                }
                Some(Self(nano(value)))
            }
        }

        impl ScalarValue for $name {
            const NAME: &'static str = $schema_name;

            fn schema() -> Schema {
                json_schema!($schema)
            }
        }
    };
}

fraction!(Proportion, "Share", |x| (0.0..=1.0).contains(&x), "a share: 0 to 1", {
    "type": "number", "minimum": 0, "maximum": 1
});
fraction!(RatePerSecond, "Rate", |x| x > 0.0 && x <= 1e6, "a rate: more than 0, at most 1000000 per second", {
    "type": "number", "exclusiveMinimum": 0, "maximum": 1_000_000
});
fraction!(RelativeWeight, "Weight", |x| (0.0..=1e6).contains(&x), "a weight: 0 to 1000000", {
    "type": "number", "minimum": 0, "maximum": 1_000_000
});

fraction!(Multiplier, "Factor", |x| x > 0.0 && x <= 1e6, "a factor: more than 0, at most 1000000", {
    "type": "number", "exclusiveMinimum": 0, "maximum": 1_000_000
});
fraction!(ClockDriftPpm, "Drift", |x| (-1e5..=1e5).contains(&x), "a drift: -100000 to 100000 parts per million", {
    "type": "number", "minimum": -100_000, "maximum": 100_000
});

fn number(node: &TomlValue<'_>, problems: &mut ProblemList) -> Option<f64> {
    let text = match node.get_ref() {
        DeValue::Integer(integer) if integer.radix() == 10 => integer.as_str(),
        DeValue::Float(float) => float.as_str(),
        _ => return mismatch(node, "a number", problems),
    };
    let value = text.parse().ok().filter(|value: &f64| value.is_finite());
    value.or_else(|| problems.add(node.span(), format!("{text} is not a finite number")))
}

macro_rules! whole {
    ($($type:ident $name:literal)*) => {$(
        impl Decode for $type {
            fn decode(node: &TomlValue<'_>, problems: &mut ProblemList) -> Option<Self> {
                let DeValue::Integer(integer) = node.get_ref() else {
                    return mismatch(node, "a whole number", problems);
                };
                let (text, max) = (integer.as_str(), Self::MAX);
                Self::from_str_radix(text, integer.radix())
                    .ok()
                    .or_else(|| problems.add(node.span(), format!("{text} is out of range: 0 to {max}")))
            }
        }

        impl ScalarValue for $type {
            const NAME: &'static str = $name;

            fn schema() -> Schema {
                json_schema!({"type": "integer", "minimum": 0, "maximum": Self::MAX})
            }
        }
    )*};
}

whole!(u16 "U16" u32 "U32" u64 "U64");

fn quantity<T>(
    node: &TomlValue<'_>,
    (what, example): (&str, &str),
    parse: impl Fn(&str) -> Result<T, UnitError>,
    problems: &mut ProblemList,
) -> Option<T> {
    let parsed = match node.get_ref() {
        DeValue::String(text) => parse(text),
        // Parse a bare number as text, so that `5` gets the same missing-unit error as `"5"`.
        DeValue::Integer(number) => parse(number.as_str()),
        DeValue::Float(number) => parse(number.as_str()),
        _ => return mismatch(node, &format!("{what} such as \"{example}\""), problems),
    };
    let noted = |error: UnitError| {
        let help = error.help().unwrap_or_else(|| format!("write {what} such as \"{example}\""));
        problems.add_with_help::<()>(node.span(), error.to_string(), help);
    };
    parsed.map_err(noted).ok()
}

impl Decode for Duration {
    fn decode(node: &TomlValue<'_>, problems: &mut ProblemList) -> Option<Self> {
        quantity(node, ("a duration", "50ms"), units::parse_duration, problems)
    }
}

impl ScalarValue for Duration {
    const NAME: &'static str = "Duration";

    fn schema() -> Schema {
        json_schema!({
            "type": "string",
            "pattern": r"^\s*[0-9][0-9_]*(\.[0-9_]+)?\s*(ns|us|µs|ms|s|m|h)\s*$",
            "examples": ["50ms", "2s"],
        })
    }
}

impl Decode for ByteSize {
    fn decode(node: &TomlValue<'_>, problems: &mut ProblemList) -> Option<Self> {
        quantity(node, ("a size", "64KiB"), units::parse_bytes, problems).map(Self)
    }
}

impl Drawable for ByteSize {
    fn between(min: Self, max: Self, rng: &mut impl Rng) -> Self {
        Self(u64::between(min.0, max.0, rng))
    }
}

impl ScalarValue for ByteSize {
    const NAME: &'static str = "Size";

    fn schema() -> Schema {
        json_schema!({
            "type": "string",
            "pattern": r"^\s*[0-9][0-9_]*(\.[0-9_]+)?\s*(B|KiB|MiB|GiB|kB|MB|GB)\s*$",
            "examples": ["64KiB"],
        })
    }
}

impl Decode for BitRate {
    fn decode(node: &TomlValue<'_>, problems: &mut ProblemList) -> Option<Self> {
        quantity(node, ("a bandwidth", "50Mbit"), units::parse_bit_rate, problems).map(Self)
    }
}

impl Drawable for BitRate {
    fn between(min: Self, max: Self, rng: &mut impl Rng) -> Self {
        Self(u64::between(min.0, max.0, rng))
    }
}

impl ScalarValue for BitRate {
    const NAME: &'static str = "BitRate";

    fn schema() -> Schema {
        json_schema!({
            "type": "string",
            "pattern": r"^\s*[0-9][0-9_]*(\.[0-9_]+)?\s*(bit|kbit|Mbit|Gbit)\s*$",
            "examples": ["50Mbit"],
        })
    }
}

impl Decode for Word {
    fn decode(node: &TomlValue<'_>, problems: &mut ProblemList) -> Option<Self> {
        let DeValue::String(text) = node.get_ref() else {
            return mismatch(node, "a word", problems);
        };
        Self::ALL.into_iter().find(|word| word.name() == text).or_else(|| {
            let help = suggest(text, Self::ALL.map(Self::name));
            problems.add_with_help(node.span(), format!("`{text}` is not a known value"), help)
        })
    }
}

impl ScalarValue for Word {
    const NAME: &'static str = "Word";

    fn schema() -> Schema {
        json_schema!({"type": "string", "enum": Self::ALL.map(Self::name)})
    }
}

/// Enums whose variants a scenario names.
macro_rules! choices {
    ($($choice:ident, $what:literal;)*) => {$(
        impl Decode for $choice {
            fn decode(node: &TomlValue<'_>, problems: &mut ProblemList) -> Option<Self> {
                let DeValue::String(text) = node.get_ref() else { return mismatch(node, $what, problems) };
                let found = Self::ALL.iter().find(|(name, _)| name == text);
                found.map(|(_, choice)| *choice).or_else(|| {
                    let help = suggest(text, Self::ALL.map(|(name, _)| name));
                    problems.add_with_help(node.span(), format!("`{text}` is not {}", $what), help)
                })
            }
        }

        impl ScalarValue for $choice {
            const NAME: &'static str = stringify!($choice);

            fn schema() -> Schema {
                json_schema!({"type": "string", "enum": Self::ALL.map(|(name, _)| name)})
            }
        }
    )*};
}

choices! {
    CommitMode, "a commit mode";
    Isolation, "an isolation";
}

impl Decode for bool {
    fn decode(node: &TomlValue<'_>, problems: &mut ProblemList) -> Option<Self> {
        match node.get_ref() {
            DeValue::Boolean(value) => Some(*value),
            _ => mismatch(node, "true or false", problems),
        }
    }
}

const DRAW_KEYS: &[&str] = &["min", "max", "one_of"];

/// Whether a table is meant as a draw.
pub(super) fn looks_drawn(node: &TomlValue<'_>) -> bool {
    let table = node.get_ref().as_table();
    table.is_some_and(|table| table.keys().any(|key| DRAW_KEYS.contains(&&**key.get_ref())))
}

/// A draw decoded from a scenario.
#[derive(Clone, Debug)]
pub(crate) struct RandomizableField<T>(pub(crate) Draw<T>);

impl<T> Deref for RandomizableField<T> {
    type Target = Draw<T>;

    fn deref(&self) -> &Draw<T> {
        &self.0
    }
}

impl<T: ScalarValue> Decode for RandomizableField<T> {
    fn decode(node: &TomlValue<'_>, problems: &mut ProblemList) -> Option<Self> {
        let Some(table) = node.get_ref().as_table() else {
            return T::decode(node, problems).map(|value| Self(Draw::Fixed(value)));
        };
        let fields = TableFields::of(node, DRAW_KEYS, problems)?;
        match (fields.get("min"), fields.get("max"), fields.get("one_of"), table.len()) {
            (Some(min), Some(max), None, 2) => {
                let (min, max) = (T::decode(min, problems), T::decode(max, problems));
                let (min, max) = (min?, max?);
                if min > max {
                    return problems.add(node.span(), "the draw's `min` is above its `max`");
                }
                Some(Self(Draw::Range { min, max }))
            }
            (None, None, Some(list), 1) => {
                let choices = Vec::<T>::decode(list, problems)?;
                if choices.is_empty() {
                    return problems.add(list.span(), "a draw needs something to choose from");
                }
                Some(Self(Draw::OneOf(choices)))
            }
            _ => {
                let message = "a draw is either { min = a, max = b } or { one_of = [a, b, …] }";
                problems.add(node.span(), message)
            }
        }
    }
}

impl<T: ScalarValue> JsonSchema for RandomizableField<T> {
    fn schema_name() -> Cow<'static, str> {
        format!("Draw{}", T::NAME).into()
    }

    fn json_schema(_: &mut SchemaGenerator) -> Schema {
        draw_schema(&T::schema())
    }
}

/// It is not generic, so it is compiled once.
fn draw_schema(scalar: &Schema) -> Schema {
    json_schema!({
        "description": "A value, or a random draw made per seed.",
        "anyOf": [
            scalar,
            {
                "type": "object",
                "properties": {"min": scalar, "max": scalar},
                "required": ["min", "max"],
                "additionalProperties": false,
            },
            {
                "type": "object",
                "properties": {"one_of": {"type": "array", "items": scalar, "minItems": 1}},
                "required": ["one_of"],
                "additionalProperties": false,
            },
        ],
    })
}

impl<T: JsonSchema> JsonSchema for WithSpan<T> {
    fn schema_name() -> Cow<'static, str> {
        T::schema_name()
    }

    fn inline_schema() -> bool {
        T::inline_schema()
    }

    fn json_schema(generator: &mut SchemaGenerator) -> Schema {
        T::json_schema(generator)
    }
}
