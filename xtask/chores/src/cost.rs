//! How many instructions three fixed runs take, beside what is recorded in `cost.tsv`. The count hardly depends on the
//! machine and not at all on what else it does, so that a loss of speed shows at once.

use std::collections::BTreeMap;
use std::fmt::Write as _;
use std::fs;
use std::io;
use std::path::Path;
use std::process::Command;

use crate::against::{build, output};
use crate::bench;

/// Where the counts are recorded, from the repository's root.
const RECORD: &str = "xtask/cost.tsv";
/// By how much a count may differ from the recorded one: processors differ a little in how they copy memory.
const TOLERANCE: f64 = 0.05;
/// What a commit that records a higher count has to say, and why.
const WORD: &str = "Cost:";

/// Counts of instructions by the names of the runs.
type Counts = BTreeMap<String, u64>;

/// Compares the counts of the release build with those that are recorded, or records them. Tells whether all is well.
pub(crate) fn run(root: &Path, write: bool) -> io::Result<bool> {
    let compiler = output(Command::new("rustc").arg("--version"))?;
    let counts = count(root)?;
    if write {
        let mut text = format!("{compiler}\n");
        for (name, count) in &counts {
            let _ = writeln!(text, "{name}\t{count}");
        }
        fs::write(root.join(RECORD), text)?;
        println!("recorded in {RECORD}; if one rose, the commit says why in a line `{WORD} …`");
        return Ok(true);
    }
    let record = fs::read_to_string(root.join(RECORD))?;
    let (recorded_by, recorded) = read(&record);
    let mut well = true;
    for (name, count) in &counts {
        let before = recorded.get(name).copied().unwrap_or_default();
        let change = *count as f64 / before.max(1) as f64 - 1.0;
        let differs = change.abs() > TOLERANCE;
        let percent = 100.0 * change;
        println!(
            "{name:<14} {count:>14} instructions, {percent:+.1} %{}",
            if differs { "  <- differs" } else { "" }
        );
        well &= !differs;
    }
    if recorded_by != compiler {
        println!("recorded with {recorded_by}: with another compiler nothing is asked");
        return Ok(true);
    }
    if !well {
        eprintln!(
            "cost: more than {} % off. `cargo xtask cost --write` records the new counts.",
            100.0 * TOLERANCE
        );
        eprintln!(
            "A loss is found first (`cargo xtask bench --against REV`), or the commit says what it buys: `{WORD} …`"
        );
    }
    Ok(well && rises_are_explained(root)?)
}

/// Whether the commit that recorded the counts says why, if one of them rose.
fn rises_are_explained(root: &Path) -> io::Result<bool> {
    let git = |arguments: &[&str]| output(Command::new("git").current_dir(root).args(arguments));
    let commits = git(&["log", "-2", "--format=%H", "--", RECORD])?;
    let [last, before] = commits.lines().collect::<Vec<_>>()[..] else { return Ok(true) };
    let at = |commit: &str| Ok::<_, io::Error>(read(&git(&["show", &format!("{commit}:{RECORD}")])?).1);
    let (old, new) = (at(before)?, at(last)?);
    let rose = |(name, count): (&String, &u64)| {
        old.get(name).is_some_and(|old| *count as f64 > *old as f64 * (1.0 + TOLERANCE))
    };
    let says = git(&["show", "--no-patch", "--format=%b", last])?.lines().any(|line| line.starts_with(WORD));
    let explained = says || !new.iter().any(rose);
    if !explained {
        eprintln!(
            "cost: {} records a higher count without a line `{WORD} …` that says what it buys",
            &last[..12]
        );
    }
    Ok(explained)
}

fn read(text: &str) -> (&str, Counts) {
    let (compiler, rows) = text.split_once('\n').unwrap_or((text, ""));
    let row = |line: &str| {
        let (name, count) = line.split_once('\t')?;
        Some((name.to_owned(), count.parse().ok()?))
    };
    (compiler, rows.lines().filter_map(row).collect())
}

fn count(root: &Path) -> io::Result<Counts> {
    let program = build(root)?;
    let idle = root.join("target/idle.toml");
    fs::write(&idle, bench::raft_scenario(0.0, 120))?;
    let quickstart = root.join("scenarios/quickstart.toml");
    let transactions = root.join("scenarios/percolator/quickstart.toml");
    let runs =
        [("idle", idle, "120s"), ("quickstart", quickstart, "20s"), ("transactions", transactions, "10s")];
    let mut counts = Counts::new();
    for (name, scenario, time) in runs {
        counts.insert(name.to_owned(), instructions(&program, &scenario, time)?);
    }
    Ok(counts)
}

/// How many instructions valgrind counts in a run of so much simulated time.
fn instructions(program: &Path, scenario: &Path, time: &str) -> io::Result<u64> {
    let mut valgrind = Command::new("valgrind");
    valgrind.args(["--tool=cachegrind", "--cache-sim=no", "--cachegrind-out-file=/dev/null"]);
    valgrind.arg(program).arg("run").arg(scenario).args([
        "--seed",
        "1",
        "--set",
        &format!("budget.time={time}"),
    ]);
    let done = valgrind.output().map_err(|error| {
        io::Error::new(
            error.kind(),
            format!("valgrind, which counts instructions: {error} (Debian: apt-get install valgrind)"),
        )
    })?;
    let told = String::from_utf8_lossy(&done.stderr);
    // As in "==123== I   refs:      1,234,567".
    let line = told.lines().find_map(|line| line.split_once("refs:"));
    let count = line.and_then(|(_, count)| count.trim().replace(',', "").parse().ok());
    count
        .filter(|_| done.status.success())
        .ok_or_else(|| io::Error::other(format!("{valgrind:?}: {}\n{told}", done.status)))
}
