//! `cargo xtask cost`: compares the speed and the code size of the release build with recorded figures.
//!
//! Neither figure depends on the machine's load, so a regression shows in the commit that causes it.

mod instructions;
mod record;
mod size;

use std::env::consts::{ARCH, OS};
use std::io;
use std::path::Path;
use std::process::Command;

use crate::process::output;
use record::{CostBaseline, CostMetric, ForbiddenChange};

/// A fall fails too, so that the record stays tight.
const INSTRUCTIONS: CostMetric =
    CostMetric { file: "xtask/cost.tsv", unit: "instructions", limit: ForbiddenChange::RiseOrFall };
const CODE_SIZE: CostMetric =
    CostMetric { file: "xtask/size.tsv", unit: "bytes of code", limit: ForbiddenChange::Rise };
/// A commit that records a higher instruction count gives its reason in a line that starts with this.
const TRAILER: &str = "Cost:";

/// Measures the release build. Records the figures, or returns whether they agree with the records.
pub(crate) fn run(root: &Path, write: bool) -> io::Result<bool> {
    let compiler = output(Command::new("rustc").arg("--version"))?;
    let sizes = CostBaseline { toolchain: format!("{compiler} {ARCH}-{OS}"), figures: size::measure(root)? };
    let counts = CostBaseline { toolchain: compiler, figures: instructions::measure(root)? };
    if write {
        INSTRUCTIONS.save(root, &counts)?;
        CODE_SIZE.save(root, &sizes)?;
        println!("if an instruction count rose, give the reason in the commit, in a line `{TRAILER} …`");
        return Ok(true);
    }
    let counts_agree = INSTRUCTIONS.check(root, &counts)?;
    if !counts_agree {
        eprintln!(
            "Find the cause of a rise with `cargo xtask bench --against REV`, or justify it: `{TRAILER} …`"
        );
    }
    let sizes_agree = CODE_SIZE.check(root, &sizes)?;
    Ok(counts_agree && sizes_agree && rises_are_explained(root)?)
}

/// Whether the commit that last recorded instruction counts gives a reason, if a count rose.
fn rises_are_explained(root: &Path) -> io::Result<bool> {
    let git = |arguments: &[&str]| output(Command::new("git").current_dir(root).args(arguments));
    let file = INSTRUCTIONS.file;
    let commits = git(&["log", "-2", "--format=%H", "--", file])?;
    let [last, previous] = commits.lines().collect::<Vec<_>>()[..] else { return Ok(true) };
    let record_at = |commit: &str| CostBaseline::parse(file, &git(&["show", &format!("{commit}:{file}")])?);
    let (old, new) = (record_at(previous)?, record_at(last)?);
    let rose =
        new.changes(&old).any(|change| change.recorded.is_some() && change.exceeds(ForbiddenChange::Rise));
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
