//! `cargo xtask trophies`: finds each bug of `docs/trophies.md` from fresh seeds, and tries the version that fixes it.

use std::io;
use std::path::{Path, PathBuf};
use std::time::Duration;

use super::Shelf;
use super::findings::{Finding, Release};
use super::search::{Failure, Search};
use crate::cores::on_all_cores;

/// A fixed version gets this many times the CPU time of the find, but at least [`CONTROL_MIN`].
const CONTROL_FACTOR: u32 = 3;
const CONTROL_MIN: Duration = Duration::from_secs(20);

#[derive(clap::Args)]
pub(crate) struct TrophyArgs {
    /// Only the bugs with one of these in their names; all by default.
    only: Vec<String>,
    /// The CPU seconds after which a search gives up.
    #[arg(long, default_value_t = 1200)]
    seconds: u64,
}

/// A bug, and the folders of the programs that have it and that lack it.
struct Trial<'a> {
    trophy: &'a Finding,
    affected: PathBuf,
    fixed: Option<PathBuf>,
}

/// Returns whether each bug was found, and none in its fixed version.
pub(crate) fn run(root: &Path, options: &TrophyArgs) -> io::Result<bool> {
    let shelf = Shelf::read(root)?;
    let is_chosen =
        |it: &&Finding| options.only.is_empty() || options.only.iter().any(|part| it.name.contains(part));
    let mut trials = Vec::new();
    for trophy in shelf.findings.trophy.iter().filter(is_chosen) {
        let system = shelf.system(&trophy.system)?;
        let install = |release: Option<&Release>| {
            system.install(root, &release.map_or_else(|| system.package.clone(), |it| it.of(&system.package)))
        };
        let fixed = trophy.fixed.as_ref().map(|fixed| install(Some(fixed))).transpose()?;
        trials.push(Trial { trophy, affected: install(trophy.affected.as_ref())?, fixed });
    }
    if trials.is_empty() {
        return Err(io::Error::other("no bug has such a name; docs/trophies.md lists them"));
    }
    let (seedbed, budget) = (crate::release::build(root)?, Duration::from_secs(options.seconds));
    Ok(on_all_cores(&trials, |trial| trial.run(root, &seedbed, budget))?
        .into_iter()
        .all(|has_passed| has_passed))
}

impl Trial<'_> {
    fn run(&self, root: &Path, seedbed: &Path, budget: Duration) -> io::Result<bool> {
        let name = &self.trophy.name;
        let search = |bin: &Path, budget| {
            let mut search = Search::new(root, seedbed, bin, self.trophy.arguments(), name);
            self.first_match(&mut search, budget).map(|failure| (failure, search))
        };
        let (failure, affected) = search(&self.affected, budget)?;
        let Some(failure) = failure else {
            println!("{name}: NOT FOUND in {affected}");
            return Ok(false);
        };
        let mut lines = format!("{name}: found in {affected}\n  {}", failure.replay.display());
        let mut is_fixed = true;
        if let Some(bin) = &self.fixed {
            let (failure, fixed) = search(bin, CONTROL_MIN.max(CONTROL_FACTOR * affected.cpu))?;
            is_fixed = failure.is_none() && fixed.passed > 0;
            lines += &match failure {
                Some(failure) => format!("\n  THE FIXED VERSION HAS IT TOO: {}", failure.replay.display()),
                None => format!("\n  the fixed version lacks it in {fixed}, and passes {}", fixed.passed),
            };
        }
        println!("{lines}");
        Ok(is_fixed)
    }

    fn first_match(&self, search: &mut Search, budget: Duration) -> io::Result<Option<Failure>> {
        while search.cpu < budget {
            if let Some(failure) =
                search.next(budget)?.into_iter().find(|failure| self.trophy.matches(failure))
            {
                return Ok(Some(failure));
            }
        }
        Ok(None)
    }
}
