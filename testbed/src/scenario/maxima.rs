//! Rejects numbers that are too large to run. The check walks the whole TOML tree, so no field can be missed.

use toml::de::{DeTable, DeValue};

use super::decode::TomlValue;
use super::diagnostic::ProblemList;
use super::set;
use crate::limits::{Quantity, exceeded};

/// Keys to skip: names, descriptions, row definitions and the texts of commands.
const TEXTS: [&str; 9] =
    ["values", "name", "names", "about", "row", "environment", "files", "client", "output"];

/// Reports numbers above their limits, and clamps them to avoid follow-up errors.
pub(super) fn check(root: &mut DeTable<'_>, problems: &mut ProblemList) {
    fields("", root, problems);
}

fn fields(path: &str, table: &mut DeTable<'_>, problems: &mut ProblemList) {
    for (key, node) in table.iter_mut().filter(|(key, _)| !TEXTS.contains(&&**key.get_ref())) {
        let name = key.get_ref();
        let path = if path.is_empty() { name.to_string() } else { format!("{path}.{name}") };
        check_value(&path, node, problems);
    }
}

fn check_value(path: &str, node: &mut TomlValue<'_>, problems: &mut ProblemList) {
    let span = node.span();
    let amount = match node.get_mut() {
        DeValue::Table(table) => return fields(path, table, problems),
        DeValue::Array(items) => return items.iter_mut().for_each(|item| check_value(path, item, problems)),
        // Do not limit integers in protocol options: a huge value there can mean "unlimited".
        DeValue::Integer(_) if path.starts_with("cluster.options") => return,
        DeValue::Integer(integer) => {
            let digits = integer.as_str().trim_start_matches('+');
            let is_number = !digits.starts_with('-');
            // The TOML parser has already validated the digits, so a non-negative number fails to parse only by
            // overflow.
            let number = u128::from_str_radix(digits, integer.radix()).unwrap_or(u128::MAX);
            is_number.then_some(Quantity::Count(number))
        }
        DeValue::String(text) => Quantity::of_text(text),
        _ => None,
    };
    let Some(limit) = amount.and_then(|amount| exceeded(path, amount)) else { return };
    let most = limit.shown();
    let field = ["min", "max", "one_of"].iter().find_map(|bound| path.strip_suffix(&format!(".{bound}")));
    let message = format!("`{}` is at most {most}", field.unwrap_or(path));
    problems.add_with_help::<()>(span, message, format!("write {} or less", limit.most));
    *node.get_mut() = set::default(limit.most).into_inner();
}
