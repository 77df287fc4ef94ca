//! `cargo xtask cost`: compares the release build's instruction counts with their record, and reports its code size.
//!
//! Neither figure depends on the machine's load, so a regression shows in the commit that causes it.

mod instructions;
mod record;
mod size;

use std::io;
use std::path::Path;
use std::process::Command;

use crate::process::output;
use record::{CostBaseline, FILE};

/// A commit that records a higher instruction count gives its reason in a line that starts with this.
const TRAILER: &str = "Cost:";

/// Measures the release build. Records the instruction counts, or returns whether they agree with the record.
pub(crate) fn run(root: &Path, write: bool) -> io::Result<bool> {
    size::report(root)?;
    let toolchain = output(Command::new("rustc").arg("--version"))?;
    let counts = CostBaseline { toolchain, figures: instructions::measure(root)? };
    if write {
        counts.save(root)?;
        println!("if an instruction count rose, give the reason in the commit, in a line `{TRAILER} …`");
        return Ok(true);
    }
    let counts_agree = counts.check(root)?;
    if !counts_agree {
        eprintln!(
            "Find the cause of a rise with `cargo xtask bench --against REV`, or justify it: `{TRAILER} …`"
        );
    }
    Ok(counts_agree && rises_are_explained(root)?)
}

/// Whether the commit that last recorded instruction counts gives a reason, if a count rose.
fn rises_are_explained(root: &Path) -> io::Result<bool> {
    let git = |arguments: &[&str]| output(Command::new("git").current_dir(root).args(arguments));
    let commits = git(&["log", "-2", "--format=%H", "--", FILE])?;
    let [last, previous] = commits.lines().collect::<Vec<_>>()[..] else { return Ok(true) };
    let record_at = |commit: &str| CostBaseline::parse(FILE, &git(&["show", &format!("{commit}:{FILE}")])?);
    let (old, new) = (record_at(previous)?, record_at(last)?);
    let rose = new.changes(&old).any(|change| change.is_rise() && change.exceeds_tolerance());
    let body = git(&["show", "--no-patch", "--format=%b", last])?;
    let is_explained = !rose || body.lines().any(|line| line.starts_with(TRAILER));
    if !is_explained {
        eprintln!(
            "cost: {} records a higher count without a line `{TRAILER} …` that justifies it",
            &last[..12]
        );
    }
    Ok(is_explained)
}
