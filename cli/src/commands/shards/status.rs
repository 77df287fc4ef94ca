//! `sweep status` and `sweep missing`: which shards are done.

use serde_json::json;
use testbed::sweep::saved::shards::{ShardStatus, ShardedSweep};

use super::subcommand_line;
use crate::exit::Exit;
use crate::problem::Problem;
use crate::term::{OutputStream, Terminal};
use crate::text::{count, counted, span};

/// A line for each kind of shard that needs attention.
pub(super) fn problems(status: &ShardStatus) -> String {
    let kinds =
        [("missing", &status.missing), ("damaged", &status.damaged), ("conflicting", &status.conflicts)];
    let present = kinds.into_iter().filter(|(_, shards)| !shards.is_empty());
    present.map(|(kind, shards)| format!("{kind}: index {}\n", ranges(shards))).collect()
}

pub(super) fn show(sharded: &ShardedSweep, json: bool, term: &Terminal) -> Result<Exit, Problem> {
    let status = sharded.status()?;
    if json {
        term.json(&json!({
            "shards": sharded.shards(), "done": status.done.len(), "missing": status.missing, "damaged": status.damaged,
            "conflicting": status.conflicts, "runs": status.runs, "violations": status.violations,
            "seconds": status.took.as_secs_f64(),
        }));
    }
    let mut text =
        format!("{} of {} done\n", count(status.done.len() as u64), counted(sharded.shards(), "shard"));
    if let Some(mean) = status.took.checked_div(status.done.len() as u32) {
        let (runs, violations) = (counted(status.runs, "run"), counted(status.violations, "violation"));
        text += &format!("{runs}, {violations}, {} per shard\n", span(mean));
    }
    text += &problems(&status);
    text.extend(status.missing.is_empty().then(|| format!("next: {}\n", subcommand_line(sharded, "merge"))));
    term.write(Terminal::people(json), &text);
    Ok(Exit::Holds)
}

/// Prints nothing if all shards are done.
pub(super) fn missing(sharded: &ShardedSweep, term: &Terminal) -> Result<Exit, Problem> {
    let missing = sharded.status()?.missing;
    if !missing.is_empty() {
        term.write(OutputStream::Stdout, &(ranges(&missing) + "\n"));
    }
    Ok(Exit::Holds)
}

/// Ascending numbers in the syntax of sbatch's `--array`: `3,17-19`.
pub(super) fn ranges(numbers: &[u64]) -> String {
    let range = |run: &[u64]| match run {
        [first, .., last] => format!("{first}-{last}"),
        _ => run[0].to_string(),
    };
    numbers.chunk_by(|one, next| one + 1 == *next).map(range).collect::<Vec<_>>().join(",")
}
