//! `cargo xtask sqllogictest`: scripts of SQLite's sqllogictest run through `seedbed sql`, as PostgreSQL would get them.
//!
//! The format and the text of values follow `about.wiki` and `slt_sqlite.c` of that project.

use std::collections::BTreeMap;
use std::error::Error;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use serde_json::Value;

use crate::release;

/// At least this many of a hundred records must pass.
const PERCENT_MIN: usize = 99;

struct Record<'a> {
    line: usize,
    sql: String,
    expected: Expected<'a>,
}

enum Expected<'a> {
    Success,
    Failure,
    /// `types` has `I`, `R` or `T` for each column.
    Values {
        types: &'a str,
        order: &'a str,
        lines: Vec<&'a str>,
    },
}

#[derive(Debug, PartialEq)]
enum Judgement<'a> {
    Passed,
    /// With this SQLSTATE.
    Refused(&'a str),
    Wrong,
}

/// Returns whether enough records pass, and none is wrong.
pub(crate) fn run(root: &Path, paths: &[PathBuf]) -> Result<bool, Box<dyn Error>> {
    let (program, mut files) = (release::build(root)?, Vec::new());
    paths.iter().try_for_each(|path| collect(path, &mut files))?;
    files.sort();
    let (mut passed, mut wrong, mut refused) = (0, 0, BTreeMap::<String, usize>::new());
    for file in &files {
        let text = fs::read_to_string(file).map_err(|error| format!("{}: {error}", file.display()))?;
        let records = records(&text);
        let answers = answers(&program, &records)?;
        if answers.len() != records.len() {
            return Err(format!(
                "{}: {} records got {} answers",
                file.display(),
                records.len(),
                answers.len()
            )
            .into());
        }
        for (record, answer) in records.iter().zip(&answers) {
            match judge(&record.expected, answer) {
                Judgement::Passed => passed += 1,
                Judgement::Refused(state) => {
                    *refused.entry(state.to_owned()).or_default() += 1;
                    println!(
                        "{}:{}: refused, {state}: {}",
                        file.display(),
                        record.line,
                        answer["error"]["message"]
                    );
                }
                Judgement::Wrong => {
                    wrong += 1;
                    println!(
                        "{}:{}: WRONG: {:.200}",
                        file.display(),
                        record.line,
                        answer["rows"].to_string()
                    );
                }
            }
        }
    }
    let total = passed + wrong + refused.values().sum::<usize>();
    println!(
        "{} scripts: {passed} of {total} records pass, {wrong} are wrong; refused: {refused:?}",
        files.len()
    );
    Ok(total > 0 && wrong == 0 && passed * 100 >= total * PERCENT_MIN)
}

fn collect(path: &Path, files: &mut Vec<PathBuf>) -> std::io::Result<()> {
    if path.is_dir() {
        return fs::read_dir(path)?.try_for_each(|entry| collect(&entry?.path(), files));
    }
    files.extend(path.extension().is_some_and(|extension| extension == "test").then(|| path.to_owned()));
    Ok(())
}

/// The records for PostgreSQL, up to a `halt`.
fn records(text: &str) -> Vec<Record<'_>> {
    let (mut records, mut lines) =
        (Vec::new(), text.lines().zip(1..).filter(|(text, _)| !text.starts_with('#')));
    let mut applies = true;
    while let Some((head, line)) = lines.next() {
        let words = Vec::from_iter(head.split_whitespace());
        match words[..] {
            ["skipif", engine, ..] => applies &= engine != "postgresql",
            ["onlyif", engine, ..] => applies &= engine == "postgresql",
            ["halt"] if applies => break,
            ["statement" | "query", detail, ..] => {
                let body =
                    Vec::from_iter(lines.by_ref().map(|(text, _)| text).take_while(|text| !text.is_empty()));
                let mut parts = body.split(|text| *text == "----");
                let (sql, values) = (parts.next().unwrap_or_default(), parts.next().unwrap_or_default());
                let expected = match detail {
                    "ok" => Expected::Success,
                    "error" => Expected::Failure,
                    types => Expected::Values {
                        types,
                        order: words.get(2).unwrap_or(&"nosort"),
                        lines: values.to_vec(),
                    },
                };
                records.extend(std::mem::replace(&mut applies, true).then(|| Record {
                    line,
                    sql: sql.join("\n"),
                    expected,
                }));
            }
            _ => applies = true,
        }
    }
    records
}

/// Runs the records on a new database, and returns the answer to each.
fn answers(program: &Path, records: &[Record<'_>]) -> Result<Vec<Value>, Box<dyn Error>> {
    let folder = tempfile::tempdir()?;
    let (script, mut text) = (folder.path().join("script.sql"), String::new());
    // A record can hold several statements, as a trigger does. A `SET` that changes nothing marks its end.
    records.iter().for_each(|record| text.extend([&record.sql, "\n;\nSET enable_planner = on;\n"]));
    fs::write(&script, text)?;
    let mut shell = Command::new(program);
    shell.args(["sql", "--json", "--keep-going", "--data"]).arg(folder.path().join("data"));
    let output = shell.stdin(fs::File::open(script)?).output()?;
    eprint!("{}", String::from_utf8_lossy(&output.stderr));
    let lines = serde_json::Deserializer::from_slice(&output.stdout)
        .into_iter()
        .collect::<Result<Vec<Value>, _>>()?;
    let first = |answers: &[Value]| answers.first().cloned();
    Ok(lines.split(|line| line["tag"] == "SET").filter_map(first).collect())
}

fn judge<'a>(expected: &Expected<'_>, answer: &'a Value) -> Judgement<'a> {
    match (expected, answer["error"]["sqlstate"].as_str()) {
        (Expected::Failure, Some(_)) | (Expected::Success, None) => Judgement::Passed,
        (_, Some(state)) => Judgement::Refused(state),
        (Expected::Values { types, order, lines }, None) if agrees(&texts(answer, types, order), lines) => {
            Judgement::Passed
        }
        _ => Judgement::Wrong,
    }
}

/// The values of an answer, as the script lists them.
fn texts(answer: &Value, types: &str, order: &str) -> Vec<String> {
    let row = |row: &Value| {
        Vec::from_iter(
            row.as_array().into_iter().flatten().zip(types.chars().chain(std::iter::repeat('?'))).map(text),
        )
    };
    let mut rows = Vec::from_iter(answer["rows"].as_array().into_iter().flatten().map(row));
    if order == "rowsort" {
        rows.sort();
    }
    let mut values = rows.concat();
    if order == "valuesort" {
        values.sort();
    }
    values
}

fn text((value, of): (&Value, char)) -> String {
    match (value, of) {
        (Value::Null, _) => "NULL".to_owned(),
        (Value::Bool(truth), _) => u8::from(*truth).to_string(),
        (Value::Number(number), 'I') if number.is_f64() => {
            (number.as_f64().unwrap_or_default() as i64).to_string()
        }
        (Value::Number(number), 'R') => format!("{:.3}", number.as_f64().unwrap_or_default()),
        (Value::String(text), 'T') if text.is_empty() => "(empty)".to_owned(),
        (Value::String(text), 'T') => text.replace(|c| !(' '..='~').contains(&c), "@"),
        // SQLite's driver reads a text in a column of numbers as a number.
        (Value::String(text), 'I') => text.parse::<i64>().unwrap_or(0).to_string(),
        _ => value.to_string(),
    }
}

fn agrees(values: &[String], expected: &[&str]) -> bool {
    let hash = || md5::compute(values.iter().flat_map(|value| [value, "\n"]).collect::<String>());
    values == expected || expected == [format!("{} values hashing to {:x}", values.len(), hash())]
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn records_are_selected_and_judged() {
        let script = "onlyif mysql # why\nstatement ok\nA\n\nstatement error\nB\n\nskipif mysql\nquery IT rowsort\nC\n----\n1\na\n2\n(empty)\n\n\
                      query I\nD\n----\n1 values hashing to b026324c6904b2a9cb4b88d6d61c81d1\n\nhalt\n\nstatement ok\nE";
        let [error, listed, hashed] = &records(script)[..] else { panic!("three records should apply") };
        assert_eq!([&error.sql, &listed.sql, &hashed.sql], ["B", "C", "D"]);
        let rows = |rows: Value| json!({ "rows": rows });
        assert_eq!(judge(&error.expected, &rows(json!([]))), Judgement::Wrong);
        assert_eq!(judge(&listed.expected, &rows(json!([[2.9, ""], [1, "a"]]))), Judgement::Passed);
        assert_eq!(judge(&listed.expected, &rows(json!([[1, "a"]]))), Judgement::Wrong);
        assert_eq!(judge(&hashed.expected, &rows(json!([[1]]))), Judgement::Passed);
        assert_eq!(judge(&hashed.expected, &rows(json!([[2]]))), Judgement::Wrong);
        assert_eq!(
            judge(&hashed.expected, &json!({ "error": { "sqlstate": "0A000" } })),
            Judgement::Refused("0A000")
        );
    }
}
