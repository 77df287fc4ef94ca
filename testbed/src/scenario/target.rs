//! Decodes the targets of faults.

use std::borrow::Cow;
use std::fmt;

use contract::{ClientId, NodeId};
use schemars::{JsonSchema, Schema, SchemaGenerator, json_schema};
use toml::de::DeValue;

use super::decode::{Decode, TomlValue, WithSpan, mismatch};
use super::diagnostic::{ProblemList, suggest};
use crate::plan::{ClientTarget, Shape, Target};
use crate::report::lasting;

/// A node or a client, by its name or its role.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Endpoint {
    Node(Target),
    Client(ClientTarget),
    /// A service or a replica. It is replaced with its nodes before the fault is checked.
    Named(&'static str),
}

impl Endpoint {
    pub(super) fn parse(text: &str) -> Option<Self> {
        let number = |prefix| text.strip_prefix(prefix)?.parse().ok().filter(|number| *number > 0);
        let role = Self::roles().find(|(name, _)| *name == text).map(|(_, role)| role);
        role.or(number('n').map(|number| Self::Node(Target::Node(NodeId(number)))))
            .or(number('c').map(|number| Self::Client(ClientTarget::Client(ClientId(number)))))
    }

    fn roles() -> impl Iterator<Item = (&'static str, Self)> + Clone {
        let of_clients = ClientTarget::ROLES.map(|(name, role)| (name, Self::Client(role)));
        Target::ROLES.map(|(name, role)| (name, Self::Node(role))).into_iter().chain(of_clients)
    }

    pub(super) fn node(self) -> Option<Target> {
        if let Self::Node(target) = self { Some(target) } else { None }
    }

    pub(super) fn client(self) -> Option<ClientTarget> {
        if let Self::Client(target) = self { Some(target) } else { None }
    }
}

impl fmt::Display for Endpoint {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Node(target) => target.fmt(f),
            Self::Client(target) => target.fmt(f),
            Self::Named(name) => f.write_str(name),
        }
    }
}

impl Decode for Endpoint {
    fn decode(node: &TomlValue<'_>, problems: &mut ProblemList) -> Option<Self> {
        let DeValue::String(text) = node.get_ref() else {
            return mismatch(node, "a node such as \"n1\" or \"@leader\"", problems);
        };
        let named = || problems.has_named_nodes.then(|| Self::Named(lasting(text)));
        Self::parse(text).or_else(named).or_else(|| {
            let help = suggest(text, ["n1", "c1"].into_iter().chain(Self::roles().map(|(name, _)| name)));
            problems.add_with_help(node.span(), format!("`{text}` names no node or client"), help)
        })
    }
}

impl JsonSchema for Endpoint {
    fn schema_name() -> Cow<'static, str> {
        "Endpoint".into()
    }

    fn json_schema(generator: &mut SchemaGenerator) -> Schema {
        json_schema!({
            "description": "A node or a client, or a role that is resolved when the fault strikes.",
            "anyOf": [
                generator.subschema_for::<TargetSchema>(),
                {"type": "string", "enum": ClientTarget::ROLES.map(|(name, _)| name)},
                {"type": "string", "pattern": "^c[1-9][0-9]*$"},
                {"type": "string", "description": "A service or a replica.", "pattern": "^[a-z][a-z0-9_-]*$"},
            ],
        })
    }
}

impl Decode for Target {
    fn decode(node: &TomlValue<'_>, problems: &mut ProblemList) -> Option<Self> {
        let endpoint = Endpoint::decode(node, problems)?;
        endpoint.node().or_else(|| problems.add(node.span(), format!("`{endpoint}` names no node")))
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
pub(crate) struct TargetList(pub(crate) Vec<WithSpan<Endpoint>>);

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
        let target = generator.subschema_for::<Endpoint>();
        json_schema!({"anyOf": [target, {"type": "array", "minItems": 1, "items": target}]})
    }
}

/// The groups or shape of a partition.
#[derive(Clone, Debug)]
pub(crate) enum PartitionGroups {
    RandomHalves,
    IsolateOne,
    Shape(Shape),
    Listed(Vec<WithSpan<Vec<WithSpan<Endpoint>>>>),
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
        let target = generator.subschema_for::<Endpoint>();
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
