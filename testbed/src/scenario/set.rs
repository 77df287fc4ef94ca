//! `--set path=value`: one field of a scenario from the command line.
//!
//! An override is inserted into the tree before decoding, with its own span. The usual decoders therefore find unknown
//! paths and invalid values, and their errors point at the override.
//!
//! A path may be a string or TOML dotted keys, which form nested tables. Both address one field. The value replaces
//! that whole field, even if it is an inline table: a latency or a mix is one value.
//!
//! An inline table for a section, such as `cluster = { nodes = 3 }`, is the exception. Its fields are set one by one,
//! so that a row keeps the fields it does not name. An empty table clears the section.

use std::borrow::Cow;
use std::ops::Range;

use toml::Spanned;
use toml::de::{DeArray, DeTable, DeValue};

use super::decode::TomlValue;
use super::diagnostic::{ProblemList, Span, suggest};
use super::numbered;
use super::sections::Workload;
use crate::limits::{TOML_DEPTH_MAX, check_value_nesting};

/// Puts `text`, whose first byte is at position `base`, into the tree.
pub(super) fn apply<'i>(root: &mut DeTable<'i>, text: &'i str, base: usize, problems: &mut ProblemList) {
    let Some((path, value_text)) = text.split_once('=') else {
        let help = "write it as --set net.loss=0.1";
        problems.add_with_help::<()>(base..base + text.len(), "an override is a path, `=` and a value", help);
        return;
    };
    let mut steps = Vec::new();
    let mut start = base;
    for step in path.split('.') {
        steps.push((Cow::Borrowed(step.trim()), start..start + step.len()));
        start += step.len() + 1;
    }
    let value_base = base + text.len() - value_text.trim_start().len();
    let place = |span: Span| span.start + value_base..span.end + value_base;
    // Any other value is a scalar or a bare word, in which brackets mean nothing.
    if value_text.trim_start().starts_with(['{', '['])
        && let Err(error) = check_value_nesting(value_text.trim_start(), steps.len())
    {
        problems.add::<()>(place(error.offset..error.offset + 1), error.to_string());
        return;
    }
    match value(value_text) {
        Ok(value) => assign(root, &steps, respan(value, &place), problems),
        Err(error) => {
            let at = error.span().unwrap_or(0..value_text.trim().len());
            problems.add::<()>(place(at), error.message());
        }
    }
}

/// Splits a key into path segments.
pub(super) fn steps<'i>(key: &Spanned<Cow<'i, str>>) -> impl Iterator<Item = (Cow<'i, str>, Span)> {
    key.get_ref().split('.').map(|step| (Cow::Owned(step.to_owned()), key.span()))
}

/// Sets the fields addressed by `path` and the dotted keys of `value`.
pub(super) fn assign<'i>(
    root: &mut DeTable<'i>,
    path: &[(Cow<'i, str>, Span)],
    value: TomlValue<'i>,
    problems: &mut ProblemList,
) {
    // A path is one string to the TOML parser, so the limit on a text's nesting does not cover it.
    if let Some((_, span)) = path.get(TOML_DEPTH_MAX) {
        problems.add::<()>(span.clone(), format!("a path has at most {TOML_DEPTH_MAX} names"));
        return;
    }
    // `a.b = 1` should set only `b`, not replace the whole table `a`. The TOML parser gives such an implicit table the
    // same span as its key, so equal spans identify this case.
    let is_step = path.last().is_some_and(|(_, span)| *span == value.span());
    let span = value.span();
    match value.into_inner() {
        DeValue::Table(fields) if is_step || (!fields.is_empty() && is_section(root, path)) => {
            for (key, value) in fields {
                let path: Vec<_> = path.iter().cloned().chain(steps(&key)).collect();
                assign(root, &path, value, problems);
            }
        }
        value => put(root, path, Spanned::new(span, value), problems),
    }
}

/// Whether a path addresses an existing section or a named list element.
fn is_section(root: &DeTable<'_>, path: &[(Cow<'_, str>, Span)]) -> bool {
    let first = root.iter().find(|(key, _)| *key.get_ref() == path[0].0).map(|(_, node)| node.get_ref());
    match first {
        Some(DeValue::Table(_)) => path.len() == 1,
        Some(DeValue::Array(_)) => path.len() <= 2,
        _ => false,
    }
}

/// Inserts a value at a path.
fn put<'i>(
    table: &mut DeTable<'i>,
    steps: &[(Cow<'i, str>, Span)],
    value: TomlValue<'i>,
    problems: &mut ProblemList,
) {
    let ((name, span), rest) = steps.split_first().expect("an override path has at least one segment");
    if name.is_empty() {
        problems.add::<()>(span.clone(), "a path is made of names with dots between them");
        return;
    }
    let old_key = table.keys().find(|key| key.get_ref() == name).cloned();
    if rest.is_empty() {
        // Remove the old key first. `insert` would keep it, and errors would then point at the old key instead of the
        // override.
        if let Some(old_key) = old_key {
            table.remove(&old_key);
        }
        table.insert(Spanned::new(span.clone(), name.clone()), value);
        return;
    }
    let key = old_key.unwrap_or_else(|| Spanned::new(span.clone(), name.clone()));
    let below = table.entry(key).or_insert_with(|| {
        let whole = span.start..rest.last().map_or(span.end, |(_, last)| last.end);
        let table = Spanned::new(whole.clone(), DeValue::Table(DeTable::new()));
        // A scenario without a workload has a list of one, with the defaults.
        if name == "workload" {
            Spanned::new(whole, DeValue::Array([table].into_iter().collect()))
        } else {
            table
        }
    });
    match below.get_mut() {
        DeValue::Table(table) => put(table, rest, value, problems),
        // The only workload needs no name.
        DeValue::Array(array)
            if name == "workload" && array.len() == 1 && Workload::KEYS.contains(&&*rest[0].0) =>
        {
            if let Some(DeValue::Table(only)) = array.get_mut(0).map(Spanned::get_mut) {
                put(only, rest, value, problems);
            }
        }
        DeValue::Array(array) => {
            if let Some(element) = element(array, name, &rest[0], problems) {
                match &rest[1..] {
                    [] => {
                        let message = format!("say which field of the {name} to set");
                        let help = format!("for example --set {name}.{}.kind=…", rest[0].0);
                        problems.add_with_help::<()>(rest[0].1.clone(), message, help);
                    }
                    steps => put(element, steps, value, problems),
                }
            }
        }
        _ => {
            problems.add::<()>(rest[0].1.clone(), format!("`{name}` has no fields"));
        }
    }
}

/// Finds an element of `[[fault]]` or `[[workload]]` by name.
fn element<'a, 'i>(
    array: &'a mut DeArray<'i>,
    of: &str,
    (name, span): &(Cow<'_, str>, Span),
    problems: &mut ProblemList,
) -> Option<&'a mut DeTable<'i>> {
    fn text<'n>(node: &'n TomlValue<'_>, key: &str) -> Option<&'n str> {
        node.get_ref().get(key)?.get_ref().as_str()
    }
    let default_kind = if of == "workload" { "kv" } else { of };
    let names =
        numbered(array.iter().map(|node| (text(node, "name"), text(node, "kind").unwrap_or(default_kind))));
    let Some(place) = names.iter().position(|candidate| *candidate == **name) else {
        let help = suggest(name, names.iter().map(String::as_str));
        return problems.add_with_help(span.clone(), format!("no {of} is named `{name}`"), help);
    };
    match array.get_mut(place)?.get_mut() {
        DeValue::Table(table) => Some(table),
        // The element is not a table. Decoding reports that error later.
        _ => None,
    }
}

/// A value from a command line: TOML, or else a bare word that is taken as a string.
///
/// # Errors
/// If it begins like a list, a table or a string but is malformed.
pub(super) fn value(text: &str) -> Result<TomlValue<'_>, toml::de::Error> {
    let text = text.trim();
    DeValue::parse(text).or_else(|error| match text.chars().next() {
        Some('{' | '[' | '"' | '\'') => Err(error),
        _ => Ok(Spanned::new(0..text.len(), DeValue::String(Cow::Borrowed(text)))),
    })
}

/// Parses a default value.
pub(super) fn default(text: &'static str) -> TomlValue<'static> {
    value(text).expect("a built-in default value should parse")
}

/// Maps all spans of a value through `place`.
pub(super) fn respan<'i>(node: TomlValue<'i>, place: &dyn Fn(Range<usize>) -> Span) -> TomlValue<'i> {
    let span = place(node.span());
    let value = match node.into_inner() {
        DeValue::Array(items) => DeValue::Array(items.into_iter().map(|item| respan(item, place)).collect()),
        DeValue::Table(table) => {
            let moved = table.into_iter().map(|(key, value)| {
                (Spanned::new(place(key.span()), key.into_inner()), respan(value, place))
            });
            DeValue::Table(moved.collect())
        }
        scalar => scalar,
    };
    Spanned::new(span, value)
}

/// A default text as JSON, for the schema.
pub(super) fn json(text: &'static str) -> serde_json::Value {
    let value: toml::Value =
        serde::Deserialize::deserialize(toml::de::ValueDeserializer::from(default(text)))
            .expect("defaults are TOML values");
    serde_json::to_value(value).expect("a TOML default always converts to JSON")
}
