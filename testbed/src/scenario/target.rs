//! Decodes the targets of faults.

use std::borrow::Cow;

use contract::NodeId;
use schemars::{JsonSchema, Schema, SchemaGenerator, json_schema};
use toml::de::DeValue;

use super::decode::{Decode, TomlValue, WithSpan, mismatch};
use super::diagnostic::{ProblemList, suggest};
use crate::plan::{Shape, Target};

impl Decode for Target {
    fn decode(node: &TomlValue<'_>, problems: &mut ProblemList) -> Option<Self> {
        let DeValue::String(text) = node.get_ref() else {
            return mismatch(node, "a node such as \"n1\" or \"@leader\"", problems);
        };
        let role = Target::ROLES.into_iter().find(|(name, _)| name == text).map(|(_, role)| role);
        let number = || text.strip_prefix('n')?.parse().ok().filter(|number| *number > 0);
        role.or_else(|| number().map(|number| Self::Node(NodeId(number)))).or_else(|| {
            let help = suggest(text, ["n1"].into_iter().chain(Target::ROLES.map(|(name, _)| name)));
            problems.add_with_help(node.span(), format!("`{text}` names no node"), help)
        })
    }
}

/// How a [`Target`] is written.
pub(crate) struct TargetSchema;

impl JsonSchema for TargetSchema {
    fn schema_name() -> Cow<'static, str> {
        "Target".into()
    }

    fn json_schema(_: &mut SchemaGenerator) -> Schema {
        json_schema!({
            "description": "A node, or a role that is resolved when the fault strikes.",
            "anyOf": [
                {"type": "string", "enum": Target::ROLES.map(|(name, _)| name)},
                {"type": "string", "pattern": "^n[1-9][0-9]*$"},
            ],
        })
    }
}

/// One or more targets.
#[derive(Clone, Debug)]
pub(crate) struct TargetList(pub(crate) Vec<WithSpan<Target>>);

impl Decode for TargetList {
    fn decode(node: &TomlValue<'_>, problems: &mut ProblemList) -> Option<Self> {
        match node.get_ref() {
            DeValue::Array(_) => Vec::decode(node, problems).map(Self),
            _ => WithSpan::decode(node, problems).map(|one| Self(vec![one])),
        }
    }
}

impl JsonSchema for TargetList {
    fn schema_name() -> Cow<'static, str> {
        "Targets".into()
    }

    fn json_schema(generator: &mut SchemaGenerator) -> Schema {
        let target = generator.subschema_for::<TargetSchema>();
        json_schema!({"anyOf": [target, {"type": "array", "minItems": 1, "items": target}]})
    }
}

/// The groups or shape of a partition.
#[derive(Clone, Debug)]
pub(crate) enum PartitionGroups {
    RandomHalves,
    IsolateOne,
    Shape(Shape),
    Listed(Vec<WithSpan<Vec<WithSpan<Target>>>>),
}

/// The names of the shapes of a partition.
fn shapes() -> Vec<&'static str> {
    ["random-halves", "isolate-one"].into_iter().chain(Shape::ALL.map(|(name, _)| name)).collect()
}

impl Decode for PartitionGroups {
    fn decode(node: &TomlValue<'_>, problems: &mut ProblemList) -> Option<Self> {
        let DeValue::String(shape) = node.get_ref() else {
            return Vec::decode(node, problems).map(Self::Listed);
        };
        match shape.as_ref() {
            "random-halves" => Some(Self::RandomHalves),
            "isolate-one" => Some(Self::IsolateOne),
            name => {
                let known = Shape::ALL.into_iter().find(|(known, _)| *known == name);
                known.map(|(_, shape)| Self::Shape(shape)).or_else(|| {
                    let message = format!("unknown shape of a partition `{shape}`");
                    problems.add_with_help(node.span(), message, suggest(shape, shapes()))
                })
            }
        }
    }
}

impl JsonSchema for PartitionGroups {
    fn schema_name() -> Cow<'static, str> {
        "Groups".into()
    }

    fn json_schema(generator: &mut SchemaGenerator) -> Schema {
        let target = generator.subschema_for::<TargetSchema>();
        json_schema!({
            "description": "The groups or shape of a partition.",
            "anyOf": [
                {"type": "string", "enum": shapes()},
                {
                    "type": "array",
                    "minItems": 2,
                    "items": {"type": "array", "minItems": 1, "items": target},
                },
            ],
        })
    }
}
