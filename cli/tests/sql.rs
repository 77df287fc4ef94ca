//! `seedbed sql` on a folder.

use std::fs::File;

use serde_json::json;

use crate::command::{CommandOutput, TestDir};

fn piped(place: &TestDir, input: impl AsRef<[u8]>, flags: &[&str]) -> CommandOutput {
    place.write("input.sql", input);
    let input = File::open(place.0.join("input.sql")).expect("the input was written");
    let mut command = place.command(&["sql", "--data", "db"]);
    command.args(flags).stdin(input).output().expect("seedbed should start").into()
}

#[test]
fn committed_rows_outlast_the_shell() {
    let place = TestDir::new("sql-rows");
    let script = "\u{feff}CREATE TABLE t (id integer, word text);\r\nINSERT INTO t VALUES (10, 'a;\nb'), (2, NULL);\r\n\
                  VACUUM; BEGIN; DELETE FROM t";
    let first = piped(&place, script, &[]).exits(0);
    assert_eq!(first.out, "CREATE TABLE\nINSERT 0 2\nVACUUM\nBEGIN\nDELETE 2\n");
    assert!(first.err.contains("rolled back"), "{}", first.err);
    let table = piped(&place, "SELECT * FROM t ORDER BY id", &[]).exits(0).out;
    assert_eq!(table, "id | word\n---+------\n 2 | NULL\n10 | a;\\nb\n(2 rows)\n");
    let json = piped(&place, "", &["--json", "-c", "SELECT * FROM t WHERE id = 2"]).exits(0).json();
    assert_eq!(json["rows"], json!([[2, null]]));
}

#[test]
fn error_names_its_line_and_stops_a_script() {
    let (place, script) =
        (TestDir::new("sql-errors"), "SELECT 1;\n\nSELECT\n  'é', nope;\nCREATE TABLE t (a integer);");
    let stopped = piped(&place, script, &[]).exits(2);
    assert!(stopped.err.contains("[42703]") && stopped.err.contains("stdin:4:8"), "{}", stopped.err);
    assert!(piped(&place, script, &["--keep-going"]).exits(2).out.ends_with("CREATE TABLE\n"));
    assert!(piped(&place, b"\n\xff", &[]).exits(2).err.contains("stdin:2: the line is not UTF-8"));
}

#[test]
fn folder_of_something_else_is_refused() {
    let place = TestDir::new("sql-foreign");
    place.line("kv set key value --data store").exits(0);
    assert!(place.line("sql --data store -c VACUUM").exits(2).err.contains("no database"));
}
