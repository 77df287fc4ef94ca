//! Decodes fault conditions, expectations and the situations that a sweep must reach.

use std::borrow::Cow;

use schemars::{JsonSchema, Schema, SchemaGenerator, json_schema};
use toml::de::DeValue;

use super::decode::{Decode, TableFields, TextTable, TomlValue, mismatch};
use super::diagnostic::{ProblemList, Span, suggest};
use super::names::{Situations, ValidatedName};
use super::scalar::Proportion;
use crate::measure::{self, Claim};
use crate::plan::{Event, NoPredicate, Predicate};
use crate::report::lasting;
use crate::usual::UsualClaim;

impl Decode for Predicate {
    fn decode(node: &TomlValue<'_>, problems: &mut ProblemList) -> Option<Self> {
        let DeValue::String(text) = node.get_ref() else {
            return mismatch(node, "a condition such as \"leader-elected\"", problems);
        };
        let noted = |error: NoPredicate| {
            let help = match &error.word {
                Some(word) => {
                    let words = Event::ALL.map(|(_, name, _)| name).into_iter();
                    suggest(word, words.chain(["term", "commit", "last", "leader", "node", "role"]))
                }
                None => "for example `leader-elected`, or `term >= 3 && leader == n1`".to_owned(),
            };
            problems.add_with_help::<()>(node.span(), error.what, help);
        };
        text.parse().map_err(noted).ok()
    }
}

/// How a [`Predicate`] is written.
pub(crate) struct ConditionSchema;

impl JsonSchema for ConditionSchema {
    fn schema_name() -> Cow<'static, str> {
        "Condition".into()
    }

    fn json_schema(_: &mut SchemaGenerator) -> Schema {
        json_schema!({
            "description": "A state of a node: events and comparisons, joined by && and ||.",
            "type": "string",
            "examples": Event::ALL.map(|(_, name, _)| name),
        })
    }
}

impl Decode for Claim {
    fn decode(node: &TomlValue<'_>, problems: &mut ProblemList) -> Option<Self> {
        let DeValue::String(text) = node.get_ref() else {
            return mismatch(node, "a claim such as \"answered == 0\"", problems);
        };
        parse_claim(text, node.span(), problems)
    }
}

fn parse_claim(text: &str, span: Span, problems: &mut ProblemList) -> Option<Claim> {
    let noted = |error: NoPredicate| {
        let help = match &error.word {
            Some(word) => suggest(word, measure::described().map(|(name, _)| name)),
            None => "for example `answered == 0`, or `peer-messages / answered <= 12`".to_owned(),
        };
        problems.add_with_help::<()>(span, error.what, help);
    };
    text.parse().map_err(noted).ok()
}

/// The table `check.usual`.
#[derive(Clone, Debug)]
pub(crate) struct UsualClaims(pub(crate) Vec<UsualClaim>);

impl Decode for UsualClaims {
    fn decode(node: &TomlValue<'_>, problems: &mut ProblemList) -> Option<Self> {
        let TextTable(shares) = TextTable::<Proportion>::decode(node, problems)?;
        let claims = Vec::from_iter(shares.into_iter().map(|(that, share)| {
            Some(UsualClaim::new(parse_claim(&that.value, that.span, problems)?, share.0))
        }));
        claims.into_iter().collect::<Option<_>>().map(Self)
    }
}

/// How a [`Claim`] is written.
pub(crate) struct ClaimSchema;

impl JsonSchema for ClaimSchema {
    fn schema_name() -> Cow<'static, str> {
        "Claim".into()
    }

    fn json_schema(_: &mut SchemaGenerator) -> Schema {
        json_schema!({
            "description": "A measure, or the quotient of two, compared with a number.",
            "type": "string",
            "examples": ["answered == 0", "peer-messages / answered <= 12"],
        })
    }
}

/// A situation that a sweep must reach in at least one seed, or in a share of the seeds.
#[derive(Clone, Debug)]
pub(crate) struct CoverageGoal {
    pub(crate) situation: &'static str,
    pub(crate) share: Proportion,
}

/// The name of a situation. Programs define their own in code.
struct SituationName(&'static str);

impl Decode for SituationName {
    fn decode(node: &TomlValue<'_>, problems: &mut ProblemList) -> Option<Self> {
        match node.get_ref() {
            DeValue::String(text) if problems.programs => Some(Self(lasting(text))),
            _ => ValidatedName::<Situations>::decode(node, problems).map(|name| Self(name.text)),
        }
    }
}

impl Decode for CoverageGoal {
    fn decode(node: &TomlValue<'_>, problems: &mut ProblemList) -> Option<Self> {
        if !node.get_ref().is_table() {
            let SituationName(situation) = SituationName::decode(node, problems)?;
            return Some(Self { situation, share: Proportion(0.0) });
        }
        let fields = TableFields::of(node, &["situation", "share"], problems)?;
        let situation: Option<SituationName> = fields.read("situation", None, problems);
        let share = fields.read("share", Some("0"), problems);
        Some(Self { situation: situation?.0, share: share? })
    }
}

impl JsonSchema for CoverageGoal {
    fn schema_name() -> Cow<'static, str> {
        "Sometimes".into()
    }

    fn json_schema(generator: &mut SchemaGenerator) -> Schema {
        let known = generator.subschema_for::<ValidatedName<Situations>>();
        let name = json_schema!({"anyOf": [known, {"type": "string", "description": "A situation defined by a program."}]});
        json_schema!({
            "anyOf": [
                name,
                {
                    "type": "object",
                    "properties": {
                        "situation": name,
                        "share": {"type": "number", "minimum": 0, "maximum": 1},
                    },
                    "required": ["situation"],
                    "additionalProperties": false,
                },
            ],
        })
    }
}
