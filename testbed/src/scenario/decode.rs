//! Decodes a TOML tree with spans into typed values, and collects all errors.
//!
//! A decoder returns `None` after reporting a problem. Its caller continues with the other fields and fails at the end.
//! Serde is not used, because it stops at the first error and cannot distinguish a misspelt draw from a misspelt
//! number.

use std::borrow::Cow;

use schemars::{JsonSchema, Schema, SchemaGenerator, json_schema};
use toml::Spanned;
use toml::de::{DeTable, DeValue};

use super::diagnostic::{ProblemList, Span, suggest};
use super::set;

/// A TOML value with its span.
pub(super) type TomlValue<'i> = Spanned<DeValue<'i>>;

/// A type that can be read from a TOML value.
pub(super) trait Decode: Sized {
    /// Reads the value, or reports a problem and returns `None`.
    fn decode(node: &TomlValue<'_>, problems: &mut ProblemList) -> Option<Self>;

    /// The value of a missing key, if the key is optional.
    fn absent() -> Option<Self> {
        None
    }
}

/// A value with its span, for checks across fields.
#[derive(Clone, Debug)]
pub(crate) struct WithSpan<T> {
    /// The value.
    pub(crate) value: T,
    /// The span of the value, or of the enclosing table for a default.
    pub(crate) span: Span,
}

impl<T: Decode> Decode for WithSpan<T> {
    fn decode(node: &TomlValue<'_>, problems: &mut ProblemList) -> Option<Self> {
        Some(Self { value: T::decode(node, problems)?, span: node.span() })
    }
}

impl<T: Decode> Decode for Option<T> {
    fn decode(node: &TomlValue<'_>, problems: &mut ProblemList) -> Option<Self> {
        T::decode(node, problems).map(Some)
    }

    fn absent() -> Option<Self> {
        Some(None)
    }
}

impl<T: Decode> Decode for Vec<T> {
    fn decode(node: &TomlValue<'_>, problems: &mut ProblemList) -> Option<Self> {
        let Some(items) = node.get_ref().as_array() else {
            if node.get_ref().is_table() {
                let help = "several tables of one name are written with two brackets, as in [[fault]]";
                return problems.add_with_help(node.span(), "expected a list, found a table", help);
            }
            return mismatch(node, "a list", problems);
        };
        let decoded: Vec<Option<T>> = items.iter().map(|item| T::decode(item, problems)).collect();
        decoded.into_iter().collect()
    }
}

impl Decode for String {
    fn decode(node: &TomlValue<'_>, problems: &mut ProblemList) -> Option<Self> {
        match node.get_ref() {
            DeValue::String(text) => Some(text.clone().into_owned()),
            _ => mismatch(node, "a string", problems),
        }
    }
}

/// A string, or a list of strings.
#[derive(Clone, Debug)]
pub(crate) struct OneOrMany(pub(crate) Vec<WithSpan<String>>);

impl Decode for OneOrMany {
    fn decode(node: &TomlValue<'_>, problems: &mut ProblemList) -> Option<Self> {
        match node.get_ref() {
            DeValue::Array(_) => Vec::decode(node, problems).map(Self),
            _ => WithSpan::decode(node, problems).map(|one| Self(vec![one])),
        }
    }
}

impl JsonSchema for OneOrMany {
    fn schema_name() -> Cow<'static, str> {
        "Texts".into()
    }

    fn json_schema(_: &mut SchemaGenerator) -> Schema {
        json_schema!({"anyOf": [{"type": "string"}, {"type": "array", "items": {"type": "string"}}]})
    }
}

/// A table whose keys the user chooses.
#[derive(Clone, Debug)]
pub(crate) struct TextTable<T>(pub(crate) Vec<(WithSpan<String>, T)>);

impl<T: Decode> Decode for TextTable<T> {
    fn decode(node: &TomlValue<'_>, problems: &mut ProblemList) -> Option<Self> {
        let Some(table) = node.get_ref().as_table() else { return mismatch(node, "a table", problems) };
        let entries = Vec::from_iter(table.iter().map(|(key, value)| {
            Some((
                WithSpan { value: key.get_ref().to_string(), span: key.span() },
                T::decode(value, problems)?,
            ))
        }));
        entries.into_iter().collect::<Option<_>>().map(Self)
    }
}

impl<T: JsonSchema> JsonSchema for TextTable<T> {
    fn schema_name() -> Cow<'static, str> {
        "Table".into()
    }

    fn inline_schema() -> bool {
        true
    }

    fn json_schema(generator: &mut SchemaGenerator) -> Schema {
        json_schema!({"type": "object", "additionalProperties": generator.subschema_for::<T>()})
    }
}

/// Reports a type mismatch.
pub(super) fn mismatch<T>(node: &TomlValue<'_>, expected: &str, problems: &mut ProblemList) -> Option<T> {
    problems.add(node.span(), mismatched(node, expected))
}

fn mismatched(node: &TomlValue<'_>, expected: &str) -> String {
    let found = match node.get_ref().type_str() {
        "integer" => "an integer",
        "array" => "a list",
        "string" => "a string",
        "float" => "a number with a fraction",
        "boolean" => "true or false",
        "datetime" => "a date",
        _ => "a table",
    };
    format!("expected {expected}, found {found}")
}

/// The fields of a table whose keys are known.
pub(super) struct TableFields<'a, 'i> {
    table: &'a DeTable<'i>,
    span: Span,
}

impl<'a, 'i> TableFields<'a, 'i> {
    /// The table at `node`. Reports keys that are not `known`.
    pub(super) fn of(
        node: &'a TomlValue<'i>,
        known: &[&'static str],
        problems: &mut ProblemList,
    ) -> Option<Self> {
        let Some(table) = node.get_ref().as_table() else {
            return mismatch(node, "a table", problems);
        };
        for key in table.keys().filter(|key| !known.contains(&key.get_ref().as_ref())) {
            let name = key.get_ref();
            let help = suggest(name, known.iter().copied());
            problems.add_with_help::<()>(key.span(), format!("unknown key `{name}`"), help);
        }
        Some(Self { table, span: node.span() })
    }

    /// The node for `key`.
    pub(super) fn get(&self, key: &str) -> Option<&'a TomlValue<'i>> {
        self.table.iter().find(|(name, _)| name.get_ref() == key).map(|(_, node)| node)
    }

    /// Decodes the value of `key`, or `default` if the key is missing.
    pub(super) fn read<T: Decode>(
        &self,
        key: &str,
        default: Option<&'static str>,
        problems: &mut ProblemList,
    ) -> Option<T> {
        match self.given(key, default) {
            Some(node) => T::decode(&node, problems),
            None => T::absent().or_else(|| problems.add(self.span.clone(), format!("`{key}` is missing"))),
        }
    }

    /// Decodes some of the keys as a table of their own.
    pub(super) fn part<T: Decode>(&self, keys: &[&str], problems: &mut ProblemList) -> Option<T> {
        let wanted = self.table.iter().filter(|(key, _)| keys.contains(&key.get_ref().as_ref()));
        let table = wanted.map(|(key, value)| (key.clone(), value.clone())).collect();
        T::decode(&Spanned::new(self.span.clone(), DeValue::Table(table)), problems)
    }

    /// The node for `key`, or `default` with the table's span.
    fn given(&self, key: &str, default: Option<&'static str>) -> Option<Cow<'a, TomlValue<'i>>> {
        let default = || default.map(|text| set::respan(set::default(text), &|_| self.span.clone()));
        self.get(key).map(Cow::Borrowed).or_else(|| default().map(Cow::Owned))
    }
}

/// Declares a scenario table with its keys, types and defaults. Generates the struct, its decoder and its schema. A key
/// is optional if it has a default or is an `Option`. The type after `..` supplies further keys.
macro_rules! section {
    ($($(#[$meta:meta])* $name:ident {
        $($(#[$field_meta:meta])* $key:literal $field:ident: $type:ty $(= $default:tt)?,)*
        $(..$more:ident: $more_type:ty)?
    })*) => {$(
        $(#[$meta])*
        #[derive(Clone, Debug, schemars::JsonSchema)]
        #[schemars(deny_unknown_fields)]
        pub(crate) struct $name {
            $(
                $(#[$field_meta])*
                #[schemars(rename = $key)]
                $(#[schemars(extend("default" = crate::scenario::set::json($default)))])?
                pub(crate) $field: $type,
            )*
            $(#[schemars(flatten)] pub(crate) $more: $more_type,)?
        }

        impl $name {
            /// Its own keys.
            pub(crate) const KEYS: &[&str] = &[$($key),*];
        }

        impl crate::scenario::decode::Decode for $name {
            fn decode(
                node: &crate::scenario::decode::TomlValue<'_>,
                problems: &mut crate::scenario::diagnostic::ProblemList,
            ) -> Option<Self> {
                let known = Self::KEYS.iter().copied()$(.chain(<$more_type>::keys()))?.collect::<Vec<_>>();
                let fields = crate::scenario::decode::TableFields::of(node, &known, problems)?;
                $(let $field = fields.read($key, None$(.or(Some($default)))?, problems);)*
                $(let $more = <$more_type>::read(&fields, problems);)?
                Some(Self { $($field: $field?,)* $($more: $more?)? })
            }
        }
    )*};
}

pub(super) use section;
