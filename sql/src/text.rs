//! Lists in the text of plans and programs.

use std::fmt::Display;

pub(crate) fn listed(items: impl IntoIterator<Item: Display>) -> String {
    Vec::from_iter(items.into_iter().map(|item| item.to_string())).join(", ")
}
