//! Words that the messages of several protocols share in reports.

use std::fmt;

use contract::Entry;

/// Writes items with spaces between them.
pub(crate) fn separated<T: fmt::Display>(
    f: &mut fmt::Formatter<'_>,
    items: impl Iterator<Item = T>,
) -> fmt::Result {
    for (offset, item) in items.enumerate() {
        let space = if offset > 0 { " " } else { "" };
        write!(f, "{space}{}", contract::same_form(f, item))?;
    }
    Ok(())
}

/// `no entries`, `1 entry`, `2 entries`.
pub(crate) fn count(entries: &[Entry]) -> String {
    match entries.len() {
        0 => "no entries".to_owned(),
        1 => "1 entry".to_owned(),
        many => format!("{many} entries"),
    }
}
