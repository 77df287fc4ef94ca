//! `seedbed.toml`: a project's defaults for the flags of a sweep.
//!
//! Its keys are `scenarios`, `seeds`, `for`, `jobs`, `out`, `junit`, `timeout`, `memory`, `max-failures`,
//! `require-sometimes` and `resume`. Paths are relative to the file's folder. With `resume = true`, sweeps of Linux
//! programs resume too.
//!
//! A sweep searches for the file from the scenario's folder up to the current folder. Without a scenario, it searches
//! `./` and `scenarios/`, and runs all scenarios in and below the file's folder.

use std::fmt::Display;
use std::ops::Range;
use std::path::{Path, PathBuf};

use testbed::checker::formats::text;
use testbed::limits::check_nesting;
use testbed::scenario::{Diagnostic, ScenarioError, Seeds, suggest};
use testbed::sweep::Work;
use toml::de::{DeTable, DeValue};

use super::args::{SweepArgs, junit};
use crate::args::JOBS_MAX;
use crate::problem::Problem;
use crate::scenarios;
use crate::term::{OutputStream, Terminal};
use crate::values::{duration, size, warn_of_one_seed};

pub(crate) const NAME: &str = "seedbed.toml";

/// Each key, with an example of its value.
const KEYS: [(&str, &str); 11] = [
    ("scenarios", r#"["scenarios"]"#),
    ("seeds", r#""0..1000""#),
    ("for", r#""10m""#),
    ("jobs", "4"),
    ("out", r#""runs""#),
    ("junit", r#""junit.xml""#),
    ("timeout", r#""30s""#),
    ("memory", r#""2GiB""#),
    ("max-failures", "10"),
    ("require-sometimes", "true"),
    ("resume", "false"),
];

/// Takes each setting that the command line omits from the file, and loads the work.
pub(crate) fn load(args: &mut SweepArgs, term: &Terminal) -> Result<Work, Problem> {
    let path = args.work.config.clone().or_else(|| find(&args.work.scenarios));
    let Some(path) = path.filter(|_| !args.work.no_config) else { return args.work.load() };
    let file = read(&path)?;
    term.write(OutputStream::Stderr, &format!("settings from {}\n", path.display()));
    let work = &mut args.work;
    if work.scenarios.is_empty() {
        work.scenarios = file.work.scenarios;
    }
    // Use the settings file's `seeds` and `for` only if the command line gives neither. Otherwise a short seed
    // range in the file could end a `--for 1h` sweep early.
    if work.seeds.is_none() && args.time.is_none() {
        (work.seeds, args.time) = (file.work.seeds, file.time);
    }
    work.limits.timeout = work.limits.timeout.or(file.work.limits.timeout);
    work.limits.memory = work.limits.memory.or(file.work.limits.memory);
    work.require_sometimes |= file.work.require_sometimes;
    args.jobs = args.jobs.or(file.jobs);
    args.max_failures = args.max_failures.or(file.max_failures);
    args.out = args.out.take().or(file.out);
    args.output.junit = args.output.junit.take().or(file.output.junit);
    let work = args.work.load()?;
    // A Linux program may import a file that has changed since. Its saved passes would then hide a new bug.
    let resumes_by_default = !file.fresh && work.scenarios.iter().all(|it| it.commands().is_none());
    // A saved result does not say which functions its run has reached.
    args.resume |= (file.resume || resumes_by_default) && !args.fresh && !args.coverage;
    Ok(work)
}

/// Looks beside the first scenario file, in the folders that its path names, and in the working folder.
fn find(scenarios: &[PathBuf]) -> Option<PathBuf> {
    let first = scenarios.iter().find(|path| path.exists());
    let usual = scenarios.is_empty().then_some(Path::new("scenarios"));
    let folders = first.into_iter().flat_map(|path| path.ancestors()).chain([Path::new("")]).chain(usual);
    folders.map(|folder| folder.join(NAME)).find(|path| path.is_file())
}

fn read(path: &Path) -> Result<SweepArgs, Problem> {
    let text = text::read(path).map_err(|error| Problem::Read(path.to_owned(), error))?;
    let invalid = |span: Range<usize>, message, help| {
        let diagnostic =
            Diagnostic::new(&path.display().to_string(), text.as_str().into(), span, message, help);
        ScenarioError::Invalid { diagnostics: vec![diagnostic] }
    };
    check_nesting(&text).map_err(|error| invalid(error.offset..error.offset + 1, error.to_string(), None))?;
    let table = DeTable::parse(&text)
        .map_err(|error| invalid(error.span().unwrap_or_default(), error.message().to_owned(), None))?;
    let folder = path.parent().expect("the settings file's path should have a parent");
    let mut args = SweepArgs::default();
    args.work.scenarios = vec![if folder.as_os_str().is_empty() { ".".into() } else { folder.join("") }];
    for (key, value) in table.get_ref() {
        let Some((key, example)) = KEYS.iter().find(|(known, _)| known == key.get_ref()) else {
            let help = suggest(key.get_ref(), KEYS.map(|(known, _)| known));
            return Err(invalid(key.span(), format!("unknown key `{}`", key.get_ref()), Some(help)).into());
        };
        set(&mut args, key, value.get_ref(), folder)
            .map_err(|why| invalid(value.span(), why, Some(format!("for example: {key} = {example}"))))?;
    }
    Ok(args)
}

/// Paths are relative to `folder`.
fn set(args: &mut SweepArgs, key: &str, value: &DeValue<'_>, folder: &Path) -> Result<(), String> {
    let boolean = || value.as_bool().ok_or("expected true or false");
    match key {
        "scenarios" => {
            let path = |name: &str| match folder.join(name) {
                path if !path.is_file() && scenarios::is_built_in(name.as_ref()) => {
                    Ok::<_, String>(name.into())
                }
                path => Ok(path),
            };
            let names = value.as_array().ok_or("expected a list")?.iter();
            args.work.scenarios = names.map(|name| parsed(name.get_ref(), path)).collect::<Result<_, _>>()?;
        }
        "seeds" => {
            args.work.seeds = Some(parsed(value, str::parse::<Seeds>)?);
            value.as_str().into_iter().for_each(warn_of_one_seed);
        }
        "for" => args.time = Some(parsed(value, duration)?),
        "jobs" => args.jobs = Some(number(value, JOBS_MAX as u32)? as u16),
        "out" => args.out = Some(folder.join(parsed(value, str::parse::<PathBuf>)?)),
        "junit" => args.output.junit = Some(folder.join(parsed(value, junit)?)),
        "timeout" => args.work.limits.timeout = Some(parsed(value, duration)?),
        "memory" => args.work.limits.memory = Some(parsed(value, size)?),
        "max-failures" => args.max_failures = Some(number(value, u32::MAX)?),
        "require-sometimes" => args.work.require_sometimes = boolean()?,
        "resume" if boolean()? => args.resume = true,
        "resume" => args.fresh = true,
        _ => unreachable!("the settings key `{key}` is in KEYS but has no parser"),
    }
    Ok(())
}

fn parsed<T, E: Display>(value: &DeValue<'_>, parse: impl Fn(&str) -> Result<T, E>) -> Result<T, String> {
    match value.as_str().ok_or("expected a string")? {
        "" => Err("the string is empty".to_owned()),
        text => parse(text).map_err(|error| error.to_string()),
    }
}

fn number(value: &DeValue<'_>, most: u32) -> Result<u32, String> {
    let number =
        value.as_integer().and_then(|number| u32::from_str_radix(number.as_str(), number.radix()).ok());
    number
        .filter(|number| (1..=most).contains(number))
        .ok_or_else(|| format!("expected a number from 1 to {most}"))
}
