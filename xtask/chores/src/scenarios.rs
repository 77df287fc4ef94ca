//! `cargo xtask scenarios`: prints each test of the courses, its expectations, and a planted bug that makes it fail.
//!
//! The data come from the scenario files, from `planted.tsv` and `topics.tsv` in `scenarios/course/`, and from
//! `protocols/testscripts/courses.tsv`. `testbed/tests/courses.rs` and `protocols/tests/scripts.rs` run these tables.

use std::collections::BTreeMap;
use std::fmt::Write;
use std::path::Path;

use contract::{Seed, Time};
use testbed::RunSpec;

use crate::labs::{self, LABS, name_of};

const INTRODUCTION: &str = "\
# The tests of the courses

Each test is a row of a scenario. To see one fail, use `seedbed run FILE --row TEST --bug BUG --seed SEED`.
The last column names the check that fails.
";

const TOPICS: &str = "
## What each lab catches

A lab must catch every planted bug of its topic. \"Runs\" counts the runs of a sweep over its rows, up to the first failure.

";

const SCRIPTS: &str = "
## Golden scripts

These scripts in `protocols/testscripts` test single steps. The planted bug changes the script's output.
";

/// The tables, in Markdown.
pub(crate) fn document(root: &Path) -> Result<String, String> {
    let read = |path: &str| {
        let text = std::fs::read_to_string(root.join(path));
        text.map_err(|error| format!("{path}: {error}"))
    };
    let planted = read("scenarios/course/planted.tsv")?;
    let mut planted = planted
        .lines()
        .skip(1)
        .map(|line| match line.split('\t').collect::<Vec<_>>()[..] {
            [file, row, bug, seed, shows] => Ok(((file.to_owned(), row.to_owned()), (bug, seed, shows))),
            _ => Err(format!("scenarios/course/planted.tsv: `{line}` has not five fields")),
        })
        .collect::<Result<BTreeMap<_, _>, _>>()?;
    let mut text = INTRODUCTION.to_owned();
    let (mut rows, mut red) = (0, 0);
    for lab in &LABS {
        let _ = write!(text, "\n## {}\n\n{}.\n\n", lab.title, lab.suites);
        text += "| Test | File | Expects | Planted | Seed | Red by |\n|---|---|---|---|---|---|\n";
        for (file, scenario) in lab.rows(root)? {
            let row = name_of(&scenario);
            let name = if row == "-" { scenario.name() } else { row.to_owned() };
            let spec = scenario.spec(Seed(0), None).map_err(|error| error.to_string())?;
            let key = (file.to_owned(), row.to_owned());
            let (bug, seed, shows) = planted.remove(&key).unwrap_or(("-", "-", "-"));
            let bug = if bug == "-" { "-".to_owned() } else { format!("`{bug}`") };
            rows += 1;
            red += u32::from(bug != "-");
            let expects = expectations(&spec);
            let _ = writeln!(text, "| {name} | `{file}` | {expects} | {bug} | {seed} | {shows} |");
        }
    }
    if let Some((file, row)) = planted.keys().next() {
        return Err(format!("scenarios/course/planted.tsv: {file} has no row {row}"));
    }
    let _ = writeln!(text, "\nOf {rows} rows {red} have a planted bug that turns them red.");
    text += TOPICS;
    text += &labs::document(root)?;
    text += SCRIPTS;
    text += "\n| Suite | Case | Script | Planted |\n|---|---|---|---|\n";
    for line in read("protocols/testscripts/courses.tsv")?.lines().skip(1) {
        let [suite, case, protocol, script, bug] = line.split('\t').collect::<Vec<_>>()[..] else {
            return Err(format!("protocols/testscripts/courses.tsv: `{line}` has not five fields"));
        };
        let bug = if bug == "-" { "-".to_owned() } else { format!("`{bug}`") };
        let _ = writeln!(text, "| {suite} | {case} | `{protocol}/{script}` | {bug} |");
    }
    Ok(text)
}

/// What a row expects of its numbers, and within which part of the run.
fn expectations(spec: &RunSpec) -> String {
    let described = spec.expectations.iter().map(|expected| {
        let window = match (expected.from > Time::ZERO, expected.until < spec.until) {
            (false, false) => String::new(),
            (true, false) => format!(" from {}", expected.from),
            (false, true) => format!(" until {}", expected.until),
            (true, true) => format!(" from {} to {}", expected.from, expected.until),
        };
        format!("{}: `{}`{window}", expected.name, expected.that)
    });
    let reached = spec.checks.sometimes.iter().map(|situation| format!("reaches {}", situation.situation));
    let all: Vec<String> = described.chain(reached).collect();
    if all.is_empty() { "the laws of every run".to_owned() } else { all.join("; ") }
}
