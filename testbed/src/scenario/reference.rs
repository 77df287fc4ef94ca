//! The table of faults as `docs/reference/faults.md` has it.

use std::time::Duration;

use super::fault::{detail_key, length_key};
use crate::plan::{Measure, Scope, Setting, Unit, Word};
use crate::units::{format_bit_rate, format_bytes, format_duration};

const HEAD: &str = "\
| Kind | Effect | Affects | Keys |
|---|---|---|---|
";

/// A measure's usual range, in the notation of scenarios.
fn range((measure, least, most): (Measure, f64, f64)) -> String {
    let written = |value: f64| match measure.unit() {
        Unit::Share | Unit::Times | Unit::Ppm | Unit::Count => value.to_string(),
        Unit::Seconds => format_duration(Duration::from_secs_f64(value)),
        Unit::BytesPerSecond => format_bit_rate(value as u64),
        Unit::Bytes => format_bytes(value as u64),
    };
    format!("`{}` {} to {}", measure.name(), written(least), written(most))
}

/// Markdown tables of all kinds of faults and of their keys.
pub fn reference() -> String {
    let mut text = HEAD.to_owned();
    for info in run::commands::fault_kinds() {
        let strikes = match info.scope {
            Scope::Groups => "groups",
            Scope::Links => "links",
            Scope::Nodes => "nodes",
        };
        let lasts = length_key(info.length).map(|key| format!("`{key}`"));
        let measures = info.measures.iter().copied().map(range);
        let setting = |(setting, words): &(Setting, &[Word])| {
            let words: Vec<_> = words.iter().map(|word| word.name()).collect();
            format!("`{}`: {}", setting.name(), words.join(", "))
        };
        let detail = detail_key(info).map(|key| format!("`{key}`"));
        let keys = Vec::from_iter(
            lasts.into_iter().chain(measures).chain(info.settings.iter().map(setting)).chain(detail),
        );
        text += &format!("| `{}` | {} | {strikes} | {} |\n", info.name, info.about, keys.join("; "));
    }
    text += "\n| Key | Meaning |\n|---|---|\n";
    let measures = Measure::ALL.map(|measure| (measure.name(), measure.about()));
    let settings = Setting::ALL.map(|setting| (setting.name(), setting.about()));
    for (name, about) in measures.into_iter().chain(settings) {
        text += &format!("| `{name}` | {} |\n", about.trim_end_matches('.'));
    }
    text
}
