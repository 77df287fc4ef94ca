//! `cargo xtask bench sql`: `seedbed sql` beside `sqlite3`, on the same scripts. Times are elapsed, and include each start.

use std::fs::{self, File};
use std::io::{Error, Result};
use std::path::Path;
use std::process::Command;

use crate::release;

/// Both databases must give the same answers to these. The scripts repeat each.
const QUERIES: [(&str, &str); 3] = [
    ("filtered scan with aggregation", "SELECT count(*), sum(amount) FROM items WHERE kind < 50;"),
    ("join without an index", "SELECT count(*), sum(a.id + b.id) FROM a JOIN b ON a.k = b.k;"),
    ("join on a primary key", "SELECT count(*), sum(b.k) FROM a JOIN b ON a.k = b.id;"),
];
const REPEATS: usize = 5;
/// Multiplying by this prime shuffles the numbers below a power of ten.
const SHUFFLE: u64 = 7919;

/// `items` has this many rows, and `a` and `b` a tenth of them.
fn load(rows: u64) -> String {
    let mut script =
        "CREATE TABLE items (id integer PRIMARY KEY, kind integer, amount integer, name text);\n\
                      CREATE TABLE a (id integer PRIMARY KEY, k integer);\n\
                      CREATE TABLE b (id integer PRIMARY KEY, k integer);\n"
            .to_owned();
    for (table, rows) in [("items", rows), ("a", rows / 10), ("b", rows / 10)] {
        let row = |id: u64| match table {
            "items" => format!("({id}, {}, {}, 'item number {id}')", id % 100, id * SHUFFLE % 1000),
            _ => format!("({id}, {})", id * SHUFFLE % rows),
        };
        for first in (0..rows).step_by(10_000) {
            let values = Vec::from_iter((first..rows.min(first + 10_000)).map(row)).join(",");
            script += &format!("INSERT INTO {table} VALUES {values};\n");
        }
    }
    script
}

/// Returns the seconds, and the numbers in the rows of the output.
#[expect(clippy::disallowed_types, reason = "a benchmark measures real time")]
fn time(command: &mut Command, script: &Path) -> Result<(f64, Vec<u64>)> {
    let start = std::time::Instant::now();
    let output = command
        .stdin(File::open(script)?)
        .output()
        .map_err(|error| Error::other(format!("{command:?}: {error}")))?;
    let (seconds, text) = (start.elapsed().as_secs_f64(), String::from_utf8_lossy(&output.stdout));
    if !output.status.success() {
        return Err(Error::other(format!("{command:?}: {}", String::from_utf8_lossy(&output.stderr))));
    }
    let rows = text.lines().filter(|line| !line.starts_with("INSERT"));
    Ok((seconds, rows.flat_map(|row| row.split([' ', '|'])).filter_map(|word| word.parse().ok()).collect()))
}

pub(crate) fn run(root: &Path, runs: usize) -> Result<()> {
    let program = release::build(root)?;
    println!("{:<32} {:>9} {:>9} {:>9} {:>6}", "work", "rows", "Seedbed", "SQLite", "ratio");
    for rows in [100_000, 1_000_000] {
        let folder = tempfile::tempdir_in(root.join("target"))?;
        let (mut ours, mut theirs, script) =
            (Command::new(&program), Command::new("sqlite3"), folder.path().join("sql"));
        ours.args(["sql", "--data"]).arg(folder.path().join("seedbed"));
        theirs.arg(folder.path().join("sqlite"));
        let point = |step| format!("SELECT name FROM items WHERE id = {};\n", step * SHUFFLE % rows);
        let first = [("load", load(rows), 1), ("point reads", (0..rows / 10).map(point).collect(), runs)];
        let queries = QUERIES.map(|(name, query)| (name, format!("{query}\n").repeat(REPEATS), runs));
        for (name, text, runs) in first.into_iter().chain(queries) {
            fs::write(&script, text)?;
            let mut times = [Vec::new(), Vec::new()];
            for _ in 0..runs.max(1) {
                let (our, their) = (time(&mut ours, &script)?, time(&mut theirs, &script)?);
                if our.1 != their.1 {
                    return Err(Error::other(format!("{name}: the answers differ")));
                }
                times.iter_mut().zip([our.0, their.0]).for_each(|(times, seconds)| times.push(seconds));
            }
            let [our, their] = times.map(|mut times| {
                times.sort_by(f64::total_cmp);
                times[times.len() / 2]
            });
            println!("{name:<32} {rows:>9} {our:>7.3} s {their:>7.3} s {:>6.1}", our / their);
        }
    }
    Ok(())
}
