//! `seedbed shelf find`: installs the version that has a trophy, and hunts until a run shows that bug.

use std::path::{Path, PathBuf};
use std::time::Duration;

use clap::{Args, ValueHint};
use shelf::{ListedTrophy, Release};
use testbed::scenario::{KnownFinding, Scenario, nearest};

use super::{exit_of, scenario_path, with_installer};
use crate::args::{JOBS_MAX, LimitArgs};
use crate::changes::ScenarioChanges;
use crate::commands::hunt::{self, HuntArgs};
use crate::commands::sweep::args::RunSelectionArgs;
use crate::exit::Exit;
use crate::problem::Problem;
use crate::real_systems::catalogue;
use crate::scenarios;
use crate::term::{OutputStream, Terminal};
use crate::triage::TriageArgs;
use crate::values::duration;
use crate::wrap::wrapped;

#[derive(Debug, Args)]
pub(super) struct FindArgs {
    /// The bug; without one, all are listed
    trophy: Option<String>,
    /// Search a version that has the fix
    #[arg(long, requires = "trophy")]
    fixed: bool,
    /// Stop after this time
    #[arg(long = "for", value_name = "DURATION", value_parser = duration, default_value = "20m")]
    time: Duration,
    /// The seed of the search
    #[arg(long, value_name = "N", default_value_t = 0)]
    seed: u64,
    /// The folder for the replay
    #[arg(long, value_name = "DIR", default_value = "runs", value_hint = ValueHint::DirPath)]
    out: PathBuf,
    /// Parallel runs [default: one per core]
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u16).range(1..=JOBS_MAX))]
    jobs: Option<u16>,
    /// Print the result as JSON
    #[arg(long, requires = "trophy")]
    json: bool,
    #[command(flatten)]
    triage: TriageArgs,
}

pub(super) fn run(args: &FindArgs, from: Option<&Path>, term: &Terminal) -> Result<Exit, Problem> {
    let catalogue = catalogue(from)?;
    let trophies = catalogue.trophies()?;
    let Some(name) = &args.trophy else {
        term.write(OutputStream::Stdout, &String::from_iter(trophies.iter().map(description)));
        return Ok(Exit::Holds);
    };
    let listed = named(name, &trophies)?;
    let release = if args.fixed { fixed_release(listed)? } else { listed.affected() };
    let recipe = catalogue.recipe(&release)?;
    // A wrong path must not show only after minutes of installing.
    args.triage.prepare()?;
    term.write(OutputStream::Stderr, &description(listed));
    let installed = with_installer(term, |installer| {
        installer.check_tools(&recipe)?;
        installer.install(&recipe).map(drop)
    });
    if let Err(error) = installed {
        return exit_of(error, term);
    }

    let path = scenario_path(listed.scenario(), from);
    let mut set = listed.overrides();
    set.push(format!("cluster.shelf={release}"));
    let changes = ScenarioChanges { set, row: listed.trophy.row.clone(), ..ScenarioChanges::default() };
    let hunt = HuntArgs {
        scenarios: vec![path.clone()],
        seed: args.seed,
        time: Some(args.time),
        runs: None,
        max_failures: 1,
        out: args.out.clone(),
        share: false,
        changes: changes.clone(),
        limits: LimitArgs::default(),
        jobs: args.jobs,
        json: args.json,
        verbose: false,
        triage: args.triage.clone(),
    };
    let rows =
        RunSelectionArgs { scenarios: vec![path.clone()], changes, ..RunSelectionArgs::default() }.load()?;
    let bug = entry(listed, &path, &rows.scenarios)?;
    let scenarios = Vec::from_iter(rows.scenarios.into_iter().map(|row| row.seeking(&bug)));
    hunt::search(&hunt, &scenarios, None, term)
}

fn description(listed: &ListedTrophy) -> String {
    let release = listed.affected();
    let about = format!("{} {}: {}", release.system(), listed.number_of(&release), listed.trophy.breaks);
    format!("{}\n{}\n", listed.trophy.name, wrapped("  ", &about))
}

fn named<'a>(name: &str, trophies: &'a [ListedTrophy]) -> Result<&'a ListedTrophy, Problem> {
    trophies.iter().find(|listed| listed.trophy.name == name).ok_or_else(|| {
        let meant = nearest(name, trophies.iter().map(|listed| listed.trophy.name.as_str()));
        let guess = meant.map(|meant| format!("did you mean `{meant}`? ")).unwrap_or_default();
        Problem::refused(format!("there is no trophy `{name}`"), guess + "`seedbed shelf find` lists them")
    })
}

fn fixed_release(listed: &ListedTrophy) -> Result<Release, Problem> {
    let what = || format!("the shelf knows no version that fixes {}", listed.trophy.name);
    listed.fixed().ok_or_else(|| Problem::refused(what(), "leave out --fixed"))
}

/// The entry that tells the trophy's failures from others. A scenario may have it in only some rows.
fn entry(listed: &ListedTrophy, path: &Path, rows: &[Scenario]) -> Result<KnownFinding, Problem> {
    let name = &listed.trophy.name;
    for row in rows {
        let scenario =
            scenarios::parse_row(path, &listed.overrides_with_entry(), row.source().row.as_deref())?;
        if let Some(entry) = scenario.known_findings().iter().find(|known| known.name == *name) {
            return Ok(entry.clone());
        }
    }
    let what = format!("{} has no known finding `{name}`", path.display());
    Err(Problem::refused(what, "add one, or give the trophy the key `known`"))
}
