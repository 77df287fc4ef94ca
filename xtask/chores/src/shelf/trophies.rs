//! `cargo xtask trophies`: finds each bug of `docs/results/trophies.md` from fresh seeds, and tries the version that fixes it.
//!
//! A search begins under ext4's rules, and turns to those of POSIX if it finds nothing.

use std::io;
use std::path::{Path, PathBuf};
use std::time::Duration;

use shelf::Installation;
use testbed::scenario::KnownFinding;

use super::findings::Bug;
use super::search::{Failure, Search};
use crate::cores::on_all_cores;

/// A fixed version gets this many times the CPU time of the find, but at least [`CONTROL_MIN`].
const CONTROL_FACTOR: u32 = 3;
const CONTROL_MIN: Duration = Duration::from_secs(20);
/// A bug shows only under POSIX's rules if ext4's hide it for this many times the CPU time of the find.
const EXT4_FACTOR: u32 = 5;

#[derive(clap::Args)]
pub(crate) struct TrophyArgs {
    /// Only the bugs with one of these in their names; all by default.
    only: Vec<String>,
    /// The CPU seconds after which a search gives up.
    #[arg(long, default_value_t = 1200)]
    seconds: u64,
    /// The least CPU seconds under ext4's rules, before a search turns to those of POSIX.
    #[arg(long, default_value_t = 120)]
    ext4_seconds: u64,
}

/// The rules by which a power loss takes data.
#[derive(Clone, Copy, PartialEq)]
pub(crate) enum Rules {
    Ext4,
    Posix,
}

impl Rules {
    fn overrides(self) -> &'static [&'static str] {
        match self {
            Self::Ext4 => &["disk.persistence=ext4-ordered"],
            // Many systems never sync a new file's folder. The loss of those files would hide every other bug.
            Self::Posix => &["disk.persistence=posix-ordered", "disk.sync-covers-name=true"],
        }
    }
}

/// A bug, and the versions that have it and that lack it.
struct Trial {
    bug: Bug,
    finding: KnownFinding,
    affected: Installation,
    fixed: Option<Installation>,
}

/// All that a sweep for one bug needs.
pub(crate) struct Installed {
    pub(crate) arguments: Vec<String>,
    pub(crate) programs: PathBuf,
    pub(crate) finding: KnownFinding,
}

/// Installs the version that has the bug with this name.
pub(crate) fn install(root: &Path, name: &str, rules: Rules) -> io::Result<Installed> {
    let catalogue = super::catalogue(root)?;
    let bug = Bug::all(&catalogue)?.into_iter().find(|it| it.trophy.name == name);
    let bug = bug.ok_or_else(|| io::Error::other(format!("no bug is called {name}")))?;
    Ok(Installed {
        arguments: bug.arguments(rules.overrides(), None),
        programs: super::install(&catalogue, &bug.affected())?.programs(),
        finding: bug.finding(root)?,
    })
}

/// Returns whether each bug was found, and none in its fixed version.
pub(crate) fn run(root: &Path, options: &TrophyArgs) -> io::Result<bool> {
    let catalogue = super::catalogue(root)?;
    let is_chosen =
        |it: &Bug| options.only.is_empty() || options.only.iter().any(|part| it.trophy.name.contains(part));
    let mut trials = Vec::new();
    for bug in Bug::all(&catalogue)?.into_iter().filter(is_chosen) {
        trials.push(Trial {
            finding: bug.finding(root)?,
            affected: super::install(&catalogue, &bug.affected())?,
            fixed: bug.fixed().map(|release| super::install(&catalogue, &release)).transpose()?,
            bug,
        });
    }
    if trials.is_empty() {
        return Err(io::Error::other("no bug has such a name; docs/results/trophies.md lists them"));
    }
    let seedbed = crate::release::build(root)?;
    let results = on_all_cores(&trials, |trial| trial.run(root, &seedbed, options))?;
    let count = |rules| results.iter().filter(|result| **result == rules).count();
    println!(
        "{} under ext4's rules, {} only under POSIX's, {} not confirmed",
        count(Some(Rules::Ext4)),
        count(Some(Rules::Posix)),
        count(None)
    );
    Ok(count(None) == 0)
}

impl Trial {
    /// Returns the rules under which the bug shows. `None` if it does not, or if the fixed version does not pass.
    fn run(&self, root: &Path, seedbed: &Path, options: &TrophyArgs) -> io::Result<Option<Rules>> {
        let name = &self.bug.trophy.name;
        let start = |version: &Installation, rules: Rules| {
            Search::new(root, seedbed, self.bug.arguments(rules.overrides(), Some(version)), name)
        };
        let mut ext4 = start(&self.affected, Rules::Ext4);
        let mut posix = start(&self.affected, Rules::Posix);
        let Some((rules, failure)) = self.find(&mut ext4, &mut posix, options)? else {
            println!("{name}: NOT FOUND\n  under ext4's rules in {ext4}\n  under POSIX's in {posix}");
            return Ok(None);
        };
        let (cpu, how) = match rules {
            Rules::Ext4 => (ext4.cpu, format!("under ext4's rules in {ext4}")),
            Rules::Posix => {
                (posix.cpu, format!("only under POSIX's rules in {posix}\n  not under ext4's in {ext4}"))
            }
        };
        let mut lines = format!("{name}: found {how}\n  {}", failure.replay.display());
        let mut is_fixed = true;
        if let Some(version) = &self.fixed {
            let mut fixed = start(version, rules);
            let failure = self.first_match(&mut fixed, CONTROL_MIN.max(CONTROL_FACTOR * cpu))?;
            is_fixed = failure.is_none() && fixed.passed > 0;
            lines += &match failure {
                Some(failure) => format!("\n  THE FIXED VERSION HAS IT TOO: {}", failure.replay.display()),
                None => format!("\n  the fixed version lacks it in {fixed}, and passes {}", fixed.passed),
            };
        }
        println!("{lines}");
        Ok(is_fixed.then_some(rules))
    }

    fn find(
        &self,
        ext4: &mut Search,
        posix: &mut Search,
        options: &TrophyArgs,
    ) -> io::Result<Option<(Rules, Failure)>> {
        let budget = Duration::from_secs(options.seconds);
        if let Some(failure) =
            self.first_match(ext4, budget.min(Duration::from_secs(options.ext4_seconds)))?
        {
            return Ok(Some((Rules::Ext4, failure)));
        }
        let under_posix = self.first_match(posix, budget)?;
        // The first search may have been too short for a bug that is rare under any rules.
        let mut ext4_budget = budget.min(EXT4_FACTOR * posix.cpu);
        if let Some(failure) = &under_posix {
            // A bug that does not depend on the rules mostly shows with the same seed under both.
            ext4.next_seed = failure.run.spec.seed.0;
            ext4_budget = ext4_budget.max(ext4.cpu + posix.cpu);
        }
        Ok(match self.first_match(ext4, ext4_budget)? {
            Some(failure) => Some((Rules::Ext4, failure)),
            None => under_posix.map(|failure| (Rules::Posix, failure)),
        })
    }

    fn first_match(&self, search: &mut Search, budget: Duration) -> io::Result<Option<Failure>> {
        search.first(budget, |failure| failure.run.shows(&self.finding))
    }
}
