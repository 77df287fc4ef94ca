//! Results and errors of the shell, for people or as JSON.

use console::{Alignment, measure_text_width, pad_str};
use serde_json::json;
use sql::{Command, Error, Outcome, Type, Value};
use testbed::scenario::Diagnostic;

use crate::problem::render_diagnostic_from;
use crate::term::{OutputStream, Terminal};
use crate::text::counted;

/// A longer value does not widen its column, so it adds no spaces to the other rows.
const WIDTH_MAX: usize = 80;

pub(super) fn outcome(outcome: &Outcome, as_json: bool, term: &Terminal) {
    let text = if as_json {
        let columns = outcome
            .columns
            .iter()
            .map(|column| json!({ "name": column.name, "type": column.of.to_string() }));
        let columns = json!(Vec::from_iter(columns));
        let rows = json_array(outcome.rows.iter().map(|row| json_array(row.iter().map(json_of))));
        let tag = json!(outcome.tag());
        return term.data(&format!("{{\"columns\":{columns},\"rows\":{rows},\"tag\":{tag}}}\n"));
    } else if outcome.command == Command::Explain {
        outcome.rows.iter().map(|row| format!("{}\n", row[0])).collect()
    } else if outcome.columns.is_empty() {
        outcome.tag() + "\n"
    } else {
        table(outcome)
    };
    term.bytes(text.as_bytes());
}

fn json_array(items: impl Iterator<Item = String>) -> String {
    format!("[{}]", Vec::from_iter(items).join(","))
}

fn json_of(value: &Value) -> String {
    let json = match value {
        // A `serde_json::Value` would round it to 64 bits.
        Value::Numeric(number) => return number.to_string(),
        Value::Null => serde_json::Value::Null,
        Value::Boolean(truth) => json!(truth),
        Value::Integer(number) => json!(number),
        Value::Real(number) => json!(number),
        other => json!(other.to_string()),
    };
    json.to_string()
}

fn table(outcome: &Outcome) -> String {
    // Each row stays on one line.
    let cell = |text: &str| text.replace('\n', "\\n").replace('\r', "\\r").replace('\t', "\\t");
    let mut lines = vec![Vec::from_iter(outcome.columns.iter().map(|column| cell(&column.name)))];
    lines.extend(outcome.rows.iter().map(|row| row.iter().map(|value| cell(&value.to_string())).collect()));
    let width =
        |at: usize| lines.iter().map(|line| measure_text_width(&line[at]).min(WIDTH_MAX)).max().unwrap_or(0);
    let widths = Vec::from_iter((0..outcome.columns.len()).map(width));
    let mut text = String::new();
    for (number, line) in lines.iter().enumerate() {
        let cells = line.iter().zip(&widths).zip(&outcome.columns).map(|((cell, width), column)| {
            let is_number = matches!(column.of, Type::Integer | Type::Numeric | Type::Real);
            pad_str(cell, *width, if is_number { Alignment::Right } else { Alignment::Left }, None)
        });
        text.extend([Vec::from_iter(cells).join(" | ").trim_end_matches(' '), "\n"]);
        if number == 0 {
            text.extend([&Vec::from_iter(widths.iter().map(|width| "-".repeat(*width))).join("-+-"), "\n"]);
        }
    }
    text + &format!("({})\n", counted(outcome.count, "row"))
}

/// Shows an error with the line of its cause. The statement begins at `first_line` of `source`.
pub(super) fn error(
    error: &Error,
    statement: &str,
    (source, first_line): (&str, usize),
    as_json: bool,
    term: &Terminal,
) {
    // An error of the whole statement points at its start, and one at the end points at the last character.
    let text = statement.trim_end();
    let offset =
        text.floor_char_boundary(error.offset.max(text.len() - text.trim_start().len()).min(text.len()));
    let line = first_line + text[..offset].matches('\n').count();
    if as_json {
        let error = json!({ "sqlstate": error.state.code(), "message": error.message, "line": line });
        return term.data(&format!("{}\n", json!({ "error": error })));
    }
    let start = text[..offset].rfind('\n').map_or(0, |at| at + 1);
    let diagnostic = Diagnostic {
        source: source.to_owned(),
        text: text[start..].lines().next().unwrap_or_default().into(),
        line,
        column: text[start..offset].chars().count() + 1,
        span: offset - start..offset - start,
        message: format!("{error} [{}]", error.state.code()),
        help: None,
    };
    term.write_styled(OutputStream::Stderr, &render_diagnostic_from(line, &diagnostic, term));
}
