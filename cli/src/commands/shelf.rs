//! `seedbed shelf`: lists, installs and removes real systems, and finds their bugs.

mod find;
mod list;

use std::path::{Path, PathBuf};

use clap::{Args, Subcommand, ValueHint};
use shelf::{Catalogue, Installer, Progress, Recipe, Release, Shelf, ShelfError};
use testbed::commands::UNAVAILABLE;

use crate::exit::Exit;
use crate::problem::Problem;
use crate::real_systems::catalogue;
use crate::term::{OutputStream, Terminal};
use crate::text::{command_line, myself};
use crate::{examples, interrupt};

#[derive(Debug, Args)]
pub(crate) struct ShelfArgs {
    #[command(subcommand)]
    command: Option<ShelfCommand>,
    /// Take the folders `systems` and `drivers` from here, in place of the built-in ones
    #[arg(long, global = true, value_name = "DIR", value_hint = ValueHint::DirPath)]
    from: Option<PathBuf>,
}

#[derive(Debug, Subcommand)]
enum ShelfCommand {
    /// Show the systems, and which are installed; this is the default
    List,
    /// Download systems and build their drivers, without root
    Install(Releases),
    /// Build the drivers of a copy, in this folder or that of --from
    Build(Releases),
    /// Remove one version of each system, or all; no run may be using it
    Remove(Releases),
    /// Install a version that has a trophy, and hunt for that bug
    Find(find::FindArgs),
}

#[derive(Debug, Args)]
struct Releases {
    /// The systems, each with an optional version as in redb@4.1.0
    #[arg(required = true, value_name = "NAME[@VERSION]")]
    names: Vec<String>,
}

impl Releases {
    fn parse(&self) -> Result<Vec<Release>, ShelfError> {
        self.names.iter().map(|name| name.parse()).collect()
    }

    fn recipes(&self, catalogue: &Catalogue) -> Result<Vec<Recipe>, ShelfError> {
        self.parse()?.iter().map(|release| catalogue.recipe(release)).collect()
    }
}

pub(crate) fn run(args: &ShelfArgs, term: &Terminal) -> Result<Exit, Problem> {
    let from = args.from.as_deref();
    let installs = matches!(
        args.command,
        Some(ShelfCommand::Install(_) | ShelfCommand::Build(_) | ShelfCommand::Find(_))
    );
    if installs && let Some(why) = UNAVAILABLE {
        return Err(Problem::refused("the shelf's systems cannot run here", why));
    }
    // The catalogue names the packages and folders of x86-64.
    if installs && cfg!(not(target_arch = "x86_64")) {
        return Err(Problem::refused("the shelf has systems only for x86-64", "install the system yourself"));
    }
    let done = match &args.command {
        None | Some(ShelfCommand::List) => list::run(&catalogue(from)?, term),
        Some(ShelfCommand::Install(releases)) => install(releases, from, term),
        Some(ShelfCommand::Build(releases)) => build(releases, from.unwrap_or(Path::new(".")), term),
        Some(ShelfCommand::Remove(releases)) => remove(&releases.parse()?, term),
        Some(ShelfCommand::Find(args)) => return find::run(args, from, term),
    };
    done.map_or_else(|error| exit_of(error, term), |()| Ok(Exit::Holds))
}

fn exit_of(error: ShelfError, term: &Terminal) -> Result<Exit, Problem> {
    match error {
        ShelfError::Interrupted => {
            term.write(OutputStream::Stderr, &format!("{error}; {}\n", error.remedy()));
            Ok(Exit::Interrupted)
        }
        _ => Err(error.into()),
    }
}

fn with_installer(
    term: &Terminal,
    work: impl FnOnce(&Installer<'_>) -> Result<(), ShelfError>,
) -> Result<(), ShelfError> {
    interrupt::stop_on_interrupt();
    let shelf = Shelf::of_user()?;
    let report = |step: Progress<'_>| term.write(OutputStream::Stderr, &format!("{step}\n"));
    work(&Installer::open(&shelf, &report, &interrupt::is_requested)?)
}

fn install(releases: &Releases, from: Option<&Path>, term: &Terminal) -> Result<(), ShelfError> {
    let catalogue = catalogue(from)?;
    // A wrong name or a missing tool must not show only after minutes of installing.
    let recipes = releases.recipes(&catalogue)?;
    with_installer(term, |installer| {
        recipes.iter().try_for_each(|recipe| installer.check_tools(recipe))?;
        for recipe in &recipes {
            installer.install(recipe)?;
            let release = recipe.release();
            let sweep = sweep_line(&catalogue, &release, from)?;
            term.write(OutputStream::Stdout, &format!("{release} is installed; sweep it with\n  {sweep}\n"));
        }
        Ok(())
    })
}

fn build(releases: &Releases, copy: &Path, term: &Terminal) -> Result<(), ShelfError> {
    let recipes = releases.recipes(&Catalogue::read(copy)?)?;
    with_installer(term, |installer| {
        for recipe in &recipes {
            installer.build_copy(recipe, copy)?;
            let text = format!("built the drivers of {} in {}\n", recipe.release(), copy.display());
            term.write(OutputStream::Stdout, &text);
        }
        Ok(())
    })
}

fn remove(releases: &[Release], term: &Terminal) -> Result<(), ShelfError> {
    with_installer(term, |installer| {
        for release in releases {
            let outcome = if installer.remove(release)? { "is removed" } else { "was not installed" };
            term.write(OutputStream::Stdout, &format!("{release} {outcome}\n"));
        }
        Ok(())
    })
}

/// The command that sweeps a release with its system's first scenario.
fn sweep_line(catalogue: &Catalogue, release: &Release, from: Option<&Path>) -> Result<String, ShelfError> {
    let system = catalogue.system(release.system())?;
    let name = &system.scenarios[0];
    let mut overrides = system.set.get(name).cloned().unwrap_or_default();
    if release.version() != Some(&system.package.version) {
        overrides.push(format!("cluster.shelf={release}"));
    }
    let mut words = vec![myself(), "sweep".to_owned(), scenario_path(name, from).display().to_string()];
    words.extend(overrides.into_iter().flat_map(|setting| ["--set".to_owned(), setting]));
    Ok(command_line(&words) + " --for 1min")
}

/// A copy of a scenario comes before the built-in one.
fn scenario_path(name: &str, from: Option<&Path>) -> PathBuf {
    let mut files =
        from.into_iter().flat_map(|it| [it.join(format!("{name}.toml")), it.join(examples::SCENARIO)]);
    files.find(|file| file.is_file()).unwrap_or_else(|| format!("real/{name}").into())
}
