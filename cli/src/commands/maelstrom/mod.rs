//! `seedbed maelstrom`: Maelstrom's command line, as a front for an ordinary scenario.
//!
//! ```text
//! flags, challenge → Settings → scenario.toml → a run, or a sweep → summary, store/latest
//! ```

pub(crate) mod args;
mod results;
mod scenario;
mod settings;
mod store;

use std::path::Path;

use testbed::report::{Ending, FindingKind};
use testbed::scenario::{Scenario, Seeds};
use testbed::show::result_chapter;
use testbed::{RunContext, Seed};

use self::args::{MaelstromCommand, TestArgs};
use self::settings::Settings;
use self::store::Store;
use super::sweep::args::SweepArgs;
use super::{changed, reproduce, sweep};
use crate::changes::ScenarioChanges;
use crate::exit::Exit;
use crate::limits::Limits;
use crate::problem::{Problem, warn};
use crate::stopwatch::Stopwatch;
use crate::term::{OutputStream, Terminal};
use crate::text::{command_line, myself, one_line};
use crate::views::{HtmlReportArgs, VisualizationArgs};
use crate::{guests, scenarios, show};

/// Maelstrom's exit code for one of ours, from `jepsen.cli`.
///
/// A test exits with 255 if a node exits, prints a line that is no message, or does not answer `init` within 10 s.
/// With `--seeds`, those failures are findings of a sweep, and the code is 1.
pub(crate) fn exit_code(exit: Exit) -> u8 {
    match exit {
        Exit::Holds | Exit::Violation | Exit::Interrupted => exit as u8,
        Exit::Inconclusive => 2,
        Exit::BadInput => 254,
        Exit::Diverged | Exit::OwnBug | Exit::NodeCrashed => 255,
    }
}

pub(crate) fn run(command: MaelstromCommand, term: &Terminal) -> Result<Exit, Problem> {
    match command {
        MaelstromCommand::Test(args) => test(*args, term),
        MaelstromCommand::Serve(_) => store::open_latest(term).map(|()| Exit::Holds),
    }
}

fn test(args: TestArgs, term: &Terminal) -> Result<Exit, Problem> {
    for word in args.arguments.iter().filter(|word| word.starts_with(['–', '—', '−'])) {
        let what = format!(
            "`{}` begins with a dash that is no hyphen, so the node gets it as an argument",
            one_line(word)
        );
        warn(&what, &format!("type --{} by hand", one_line(word.trim_start_matches(['–', '—', '−', '-']))));
    }
    for (flag, why) in args.ignored.notes() {
        term.write(OutputStream::Stderr, &format!("note        --{flag} has no effect: {why}\n"));
    }
    let settings = Settings::of(&args)?;
    let text = scenario::text(&settings, &crate::node_program::locate(&args.bin)?, &args.arguments);
    let changes = ScenarioChanges { set: args.set.clone(), ..ScenarioChanges::default() };
    let scenario = Scenario::parse("scenario.toml", &text, &changes.set)?;
    if args.print_scenario {
        term.data(&text);
        return Ok(Exit::Holds);
    }
    guests::require_of(&scenario)?;
    args.page.prepare()?;
    let new_store = || Store::create(settings.workload.name(), &text);
    if let Some(seeds) = args.seeds.clone() {
        return sweep_seeds(&new_store()?, seeds, args, changes, term);
    }
    for seed in (args.seed..=u64::MAX).take(args.test_count as usize) {
        match test_seed(&new_store()?, Seed(seed), &args, &changes, term)? {
            Exit::Holds => {}
            failed => return Ok(failed),
        }
    }
    Ok(Exit::Holds)
}

fn sweep_seeds(
    store: &Store,
    seeds: Seeds,
    args: TestArgs,
    changes: ScenarioChanges,
    term: &Terminal,
) -> Result<Exit, Problem> {
    let mut all = SweepArgs { out: Some(store.folder.clone()), ..SweepArgs::default() };
    (all.work.scenarios, all.work.seeds, all.work.changes) = (vec![store.scenario()], Some(seeds), changes);
    all.work.limits = args.limits;
    all.work.no_config = true;
    all.output.triage.page = args.page;
    // Maelstrom has the code 2 for a test that cannot be judged. Its code for bad input is about arguments.
    sweep::run(all, term).map(|exit| if exit == Exit::BadInput { Exit::Inconclusive } else { exit })
}

fn test_seed(
    store: &Store,
    seed: Seed,
    args: &TestArgs,
    changes: &ScenarioChanges,
    term: &Terminal,
) -> Result<Exit, Problem> {
    let scenario = scenarios::load_row(&store.scenario(), &changes.set, None)?;
    let (spec, watch) = (scenario.spec(seed, None)?, Stopwatch::start());
    let (view, mut context) =
        (VisualizationArgs::of_page(HtmlReportArgs::at(store.report())), RunContext::default());
    context.keep_disks = true;
    let ran = view.run(&spec, context, &mut Limits::new(args.limits, 1)?.watch(), term);
    let (run, timeline) = match ran.and_then(|(run, timeline)| Ok((run.finished()?, timeline))) {
        Ok(ran) => ran,
        Err(why) => {
            term.write(OutputStream::Stdout, &format!("not finished: {why}\n"));
            return Ok(Exit::Inconclusive);
        }
    };
    store.save(&spec, &run, args.log_stderr, term)?;
    let mut text = show::report(&spec, &run, watch.elapsed(), false, OutputStream::Stdout, term);
    text += &guests::unsupported_note(run.guests.as_ref());
    term.write_summary(OutputStream::Stdout, &text);
    let chapter = result_chapter(&spec, &run, reproduce(scenario.source(), changes, seed)).pack(timeline, 1);
    [&args.page, &view.page].into_iter().try_for_each(|page| page.write(term, || vec![chapter.clone()]))?;
    let (exit, text) = conclusion(&run.ending, &shrink_line(&store.scenario(), seed, changes));
    term.write(OutputStream::Stdout, &text);
    Ok(exit)
}

fn shrink_line(scenario: &Path, seed: Seed, changes: &ScenarioChanges) -> String {
    let words = [
        myself(),
        "shrink".to_owned(),
        scenario.display().to_string(),
        "--seed".to_owned(),
        seed.to_string(),
    ];
    command_line(&[words.to_vec(), changed(changes)].concat())
}

/// The last line has Maelstrom's words, because scripts look for them.
fn conclusion(ending: &Ending, shrink: &str) -> (Exit, String) {
    match ending {
        Ending::Passed => (Exit::Holds, "\nEverything looks good!\n".to_owned()),
        Ending::Violation(violation) => {
            let has_crashed = matches!(violation.kind, FindingKind::NodeStopped | FindingKind::Protocol);
            let exit = if has_crashed { Exit::NodeCrashed } else { Exit::Violation };
            (exit, format!("shrink it   {shrink}\n\nAnalysis invalid!\n"))
        }
        // Bad input too gets Maelstrom's code 2.
        _ => (Exit::Inconclusive, "\nErrors occurred during analysis, but no anomalies found.\n".to_owned()),
    }
}
