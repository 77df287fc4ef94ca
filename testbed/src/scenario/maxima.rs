//! Rejects numbers that are too large to run. The check walks the whole TOML tree, so no field can be missed.

use toml::de::{DeTable, DeValue};

use super::decode::Node;
use super::diagnostic::Problems;
use super::set;
use crate::limits::{Amount, exceeded};

/// Keys to skip: names, descriptions and row definitions.
const TEXTS: [&str; 3] = ["name", "about", "row"];

/// Reports numbers above their limits, and clamps them to avoid follow-up errors.
pub(super) fn check(root: &mut DeTable<'_>, problems: &mut Problems) {
    fields("", root, problems);
}

fn fields(path: &str, table: &mut DeTable<'_>, problems: &mut Problems) {
    for (key, node) in table.iter_mut().filter(|(key, _)| !TEXTS.contains(&&**key.get_ref())) {
        let name = key.get_ref();
        let path = if path.is_empty() { name.to_string() } else { format!("{path}.{name}") };
        check_value(&path, node, problems);
    }
}

fn check_value(path: &str, node: &mut Node<'_>, problems: &mut Problems) {
    let span = node.span();
    let amount = match node.get_mut() {
        DeValue::Table(table) => return fields(path, table, problems),
        DeValue::Array(items) => return items.iter_mut().for_each(|item| check_value(path, item, problems)),
        // A protocol option may use a huge integer to mean "unlimited".
        DeValue::Integer(_) if path.starts_with("cluster.options") => return,
        DeValue::Integer(integer) => {
            let digits = integer.as_str().trim_start_matches('+');
            let is_number = !digits.starts_with('-');
            // TOML accepted the digits, so a failure here is an overflow.
            let number = u128::from_str_radix(digits, integer.radix()).unwrap_or(u128::MAX);
            is_number.then_some(Amount::Count(number))
        }
        DeValue::String(text) => Amount::of_text(text),
        _ => None,
    };
    let Some(limit) = amount.and_then(|amount| exceeded(path, amount)) else { return };
    let most = limit.shown();
    let field = ["min", "max", "one_of"].iter().find_map(|bound| path.strip_suffix(&format!(".{bound}")));
    let message = format!("`{}` is at most {most}", field.unwrap_or(path));
    problems.add_with_help::<()>(span, message, format!("write {} or less", limit.most));
    *node.get_mut() = set::default(limit.most).into_inner();
}
