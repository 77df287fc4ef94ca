//! Reads, extends and writes the TOML tree of a scenario.

#![cfg_attr(not(feature = "images"), expect(dead_code, reason = "only the imports need all of it"))]

use std::path::Path;

use run::report::lasting;
use toml::de::{DeTable, DeValue};
use toml::{Spanned, Value};

use crate::scenario::decode::TomlValue;
use crate::scenario::diagnostic::Span;

/// A table of some fields.
pub(super) fn table<K: Into<String>, V: Into<Value>>(fields: impl IntoIterator<Item = (K, V)>) -> Value {
    Value::Table(fields.into_iter().map(|(key, value)| (key.into(), value.into())).collect())
}

/// Gives one span to a value and all its parts.
pub(super) fn placed(value: impl Into<Value>, span: &Span) -> TomlValue<'static> {
    let value = match value.into() {
        Value::String(text) => DeValue::String(text.into()),
        Value::Array(items) => DeValue::Array(items.into_iter().map(|item| placed(item, span)).collect()),
        Value::Table(fields) => {
            let field =
                |(key, value): (String, Value)| (Spanned::new(span.clone(), key.into()), placed(value, span));
            DeValue::Table(fields.into_iter().map(field).collect())
        }
        // Only the parser can make a number, and it borrows its text.
        scalar => DeValue::parse(lasting(&scalar.to_string())).expect("a written value parses").into_inner(),
    };
    Spanned::new(span.clone(), value)
}

/// Sets a key, unless the table has it.
pub(super) fn offer(table: &mut DeTable<'_>, key: &str, value: impl Into<Value>, span: &Span) {
    table.entry(Spanned::new(span.clone(), key.to_owned().into())).or_insert_with(|| placed(value, span));
}

/// The table under a key. `None` if there is none. The decoders report a value of another type.
pub(super) fn section<'a, 'i>(table: &'a mut DeTable<'i>, key: &str) -> Option<&'a mut DeTable<'i>> {
    as_table(table.get_mut(key)?)
}

/// Like [`section`], but makes a missing one.
pub(super) fn ensure_section<'a, 'i>(
    table: &'a mut DeTable<'i>,
    key: &str,
    span: &Span,
) -> Option<&'a mut DeTable<'i>> {
    offer(table, key, toml::Table::new(), span);
    section(table, key)
}

pub(super) fn as_table<'a, 'i>(node: &'a mut TomlValue<'i>) -> Option<&'a mut DeTable<'i>> {
    if let DeValue::Table(table) = node.get_mut() { Some(table) } else { None }
}

/// Each table under a key, with its name.
pub(super) fn sections<'a, 'i>(table: &'a mut DeTable<'i>, key: &str) -> Vec<(String, &'a mut DeTable<'i>)> {
    let entries = section(table, key).into_iter().flat_map(DeTable::iter_mut);
    entries.filter_map(|(name, node)| Some((name.get_ref().to_string(), as_table(node)?))).collect()
}

pub(super) fn text<'a>(table: &'a DeTable<'_>, key: &str) -> Option<&'a str> {
    table.get(key)?.get_ref().as_str()
}

/// The paths at which a machine has volumes.
pub(super) fn volume_paths<'a>(machine: &'a DeTable<'_>) -> Vec<&'a Path> {
    let volumes = machine.get("volumes").and_then(|list| list.get_ref().as_array()).into_iter().flatten();
    volumes.filter_map(|volume| text(volume.get_ref().as_table()?, "at")).map(Path::new).collect()
}

/// The text of a tree. It keeps the order of keys, which is also that of the services' nodes.
pub(super) fn write(root: &DeTable<'_>) -> String {
    fields(root).join("\n") + "\n"
}

fn fields(table: &DeTable<'_>) -> Vec<String> {
    let mut fields = Vec::from_iter(table);
    fields.sort_by_key(|(key, _)| key.span().start);
    fields.into_iter().map(|(key, node)| format!("{} = {}", quoted(key.get_ref()), inline(node))).collect()
}

fn inline(node: &TomlValue<'_>) -> String {
    match node.get_ref() {
        DeValue::String(text) => quoted(text),
        DeValue::Integer(number) => number.to_string(),
        DeValue::Float(number) => number.to_string(),
        DeValue::Boolean(value) => value.to_string(),
        DeValue::Datetime(time) => time.to_string(),
        DeValue::Array(items) => format!("[{}]", Vec::from_iter(items.iter().map(inline)).join(", ")),
        DeValue::Table(table) => format!("{{ {} }}", fields(table).join(", ")),
    }
}

/// A string of JSON is a basic string of TOML, except that it may hold the character DEL.
fn quoted(text: &str) -> String {
    serde_json::Value::from(text).to_string().replace('\u{7f}', "\\u007f")
}
