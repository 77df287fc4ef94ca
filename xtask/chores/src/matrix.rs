//! The fault matrix: each kind of fault by itself does no harm to a correct server, and bites one that
//! has a bug.
//!
//! `scenarios/faults/matrix.tsv` names for each kind what is planted against it: a bug, or `any`, the
//! operator who lets damaged servers come back. Each seed of its scenario is run in three ways:
//!
//! | | planted | fault | expected |
//! |---|---|---|---|
//! | correct | no | yes | never red |
//! | bitten | yes | yes | red in some seeds |
//! | spared | yes | no | never red: it is the fault that bites |
//!
//! Only the faults of the kind are left out: where a fault shows at a restart alone, the restart stays.

#![expect(deprecated, reason = "its recorded results come from runs of plans")]

use std::path::Path;
use std::process::ExitCode;
use std::sync::Mutex;
use std::sync::atomic::{AtomicU64, Ordering};

use cpu_time::ThreadTime;
use testbed::plan::{KINDS, Kind, Limits, Plan};
use testbed::scenario::Scenario;
use testbed::{Bug, Bugs, RunOptions, Seed, Verdict};

/// The planted weakness that a kind of fault should expose.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum PlantedDefect {
    Bug(Bug),
    /// The operator: faults may go beyond what the protocol survives.
    AnyFaults,
}

/// One line of the matrix.
struct FaultMatrixCase {
    kind: Kind,
    planted: PlantedDefect,
    /// A seed that is red.
    recorded: Seed,
    scenario: Scenario,
}

/// The results of a case's seeds.
#[derive(Clone, Debug, Default)]
struct SeedOutcomes {
    /// Seeds that were not Ok although nothing was planted, with the first one's verdict.
    correct_failures: Vec<(u64, String)>,
    /// Seeds that were red with what was planted.
    bitten: Vec<u64>,
    /// Seeds that were not Ok although the fault was left out.
    spared_failures: Vec<(u64, String)>,
    /// Seeds in which the fault never struck.
    idle: u64,
}

/// Runs the matrix and prints it, one line for each kind. Fails if a cell is not as expected.
pub(crate) fn run(root: &Path, seeds: u64, only: &[String]) -> ExitCode {
    let folder = root.join("scenarios/faults");
    let cases = match cases(&folder) {
        Ok(cases) => cases,
        Err(error) => {
            eprintln!("matrix: {error}");
            return ExitCode::from(2);
        }
    };
    println!(
        "{:<18} {:>7} {:>5}  {:<27} {:>6} {:>6} {:>7}  {:>6}",
        "kind", "correct", "idle", "planted", "bitten", "first", "spared", "runs/s"
    );
    let mut wrong = 0;
    for case in
        cases.iter().filter(|case| only.is_empty() || only.iter().any(|name| name == case.kind.info().name))
    {
        let (tally, runs_per_second) = measure(case, seeds);
        let recorded = case.recorded.0 >= seeds || tally.bitten.contains(&case.recorded.0);
        let right =
            tally.correct_failures.is_empty() && !tally.bitten.is_empty() && tally.spared_failures.is_empty();
        wrong += u64::from(!(right && recorded));
        show(case, &tally, runs_per_second, recorded);
    }
    println!("{seeds} seeds each; {wrong} rows are wrong");
    ExitCode::from(u8::from(wrong > 0))
}

fn show(case: &FaultMatrixCase, tally: &SeedOutcomes, runs_per_second: f64, recorded: bool) {
    let planted = match case.planted {
        PlantedDefect::Bug(bug) => bug.name(),
        PlantedDefect::AnyFaults => "(any faults)",
    };
    let first = tally.bitten.first().map_or("-".to_owned(), u64::to_string);
    println!(
        "{:<18} {:>7} {:>5}  {planted:<27} {:>6} {first:>6} {:>7}  {runs_per_second:>6.0}",
        case.kind.info().name,
        tally.correct_failures.len(),
        tally.idle,
        tally.bitten.len(),
        tally.spared_failures.len(),
    );
    for (what, found) in [("correct", &tally.correct_failures), ("spared", &tally.spared_failures)] {
        if let Some((seed, verdict)) = found.first() {
            println!("    {what} is red, first with seed {seed}: {verdict}");
        }
    }
    if !recorded {
        println!("    the recorded seed {} is not red", case.recorded.0);
    }
}

/// The cases of the matrix with their scenarios; each kind has one.
fn cases(folder: &Path) -> Result<Vec<FaultMatrixCase>, String> {
    let path = folder.join("matrix.tsv");
    let text = std::fs::read_to_string(&path).map_err(|error| format!("{}: {error}", path.display()))?;
    let cases = text.lines().skip(1).map(|line| case(folder, line)).collect::<Result<Vec<_>, _>>()?;
    let faults = KINDS.iter().filter(|info| info.kind.is_of_world());
    match { faults }.find(|info| cases.iter().filter(|case| case.kind == info.kind).count() != 1) {
        Some(info) => Err(format!("{}: `{}` does not stand in it once", path.display(), info.name)),
        None => Ok(cases),
    }
}

fn case(folder: &Path, line: &str) -> Result<FaultMatrixCase, String> {
    let fields: Vec<&str> = line.split('\t').collect();
    let [kind, planted, seed] = fields[..] else {
        return Err(format!("`{line}` is not a kind, what is planted, and a seed"));
    };
    let info = KINDS.iter().find(|info| info.name == kind).ok_or_else(|| format!("unknown kind `{kind}`"))?;
    let planted = match planted {
        "any" => PlantedDefect::AnyFaults,
        name => PlantedDefect::Bug(name.parse().map_err(|error| format!("{error}"))?),
    };
    let recorded = Seed(seed.parse().map_err(|error| format!("`{seed}`: {error}"))?);
    let scenario = Scenario::load(&folder.join(format!("{kind}.toml")), &[]).map_err(|e| e.to_string())?;
    Ok(FaultMatrixCase { kind: info.kind, planted, recorded, scenario })
}

/// All seeds of a case on all cores, and how many runs one core does in a second.
fn measure(case: &FaultMatrixCase, seeds: u64) -> (SeedOutcomes, f64) {
    let next = AtomicU64::new(0);
    let sum = Mutex::new((SeedOutcomes::default(), 0.0));
    let workers = std::thread::available_parallelism().map_or(1, usize::from);
    std::thread::scope(|scope| {
        for _ in 0..workers {
            scope.spawn(|| {
                let start = ThreadTime::now();
                let mut mine = SeedOutcomes::default();
                loop {
                    let seed = next.fetch_add(1, Ordering::Relaxed);
                    if seed >= seeds {
                        break;
                    }
                    try_seed(case, seed, &mut mine);
                }
                let (tally, seconds) = &mut *sum.lock().expect("a matrix worker panicked");
                tally.correct_failures.append(&mut mine.correct_failures);
                tally.bitten.append(&mut mine.bitten);
                tally.spared_failures.append(&mut mine.spared_failures);
                tally.idle += mine.idle;
                *seconds += start.elapsed().as_secs_f64();
            });
        }
    });
    let (mut tally, seconds) = sum.into_inner().expect("a matrix worker panicked");
    tally.correct_failures.sort();
    tally.bitten.sort_unstable();
    tally.spared_failures.sort();
    (tally, 3.0 * seeds as f64 / seconds)
}

fn try_seed(case: &FaultMatrixCase, seed: u64, tally: &mut SeedOutcomes) {
    let as_it_is = case
        .scenario
        .plan(Seed(seed), None)
        .expect("building a run plan from a parsed scenario should succeed");
    let report = testbed::run(&as_it_is, RunOptions::default()).report;
    let struck =
        |fired: &testbed::report::Fired| fired.action.as_ref().is_some_and(|action| action.kind == case.kind);
    tally.idle += u64::from(!report.fired.iter().any(struck));
    if let Some(verdict) = red(&report.verdict) {
        tally.correct_failures.push((seed, verdict));
    }
    let mut planted = plant(as_it_is, case.planted);
    if matches!(testbed::run(&planted, RunOptions::default()).report.verdict, Verdict::Violation(_)) {
        tally.bitten.push(seed);
    }
    planted.faults.retain(|fault| fault.action.kind != case.kind);
    if let Some(verdict) = red(&testbed::run(&planted, RunOptions::default()).report.verdict) {
        tally.spared_failures.push((seed, verdict));
    }
}

fn plant(mut plan: Plan, planted: PlantedDefect) -> Plan {
    match planted {
        PlantedDefect::Bug(bug) => plan.bugs = Bugs(Some(bug)),
        PlantedDefect::AnyFaults => plan.limits = Limits::Any,
    }
    plan
}

/// What a verdict says, unless it is Ok.
fn red(verdict: &Verdict) -> Option<String> {
    match verdict {
        Verdict::Ok => None,
        Verdict::Violation(finding) => Some(format!("{}: {}", finding.check, finding.message)),
        Verdict::Inconclusive { what } => Some(format!("inconclusive: {what}")),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn fault_matrix_has_exactly_one_case_for_each_fault_kind() {
        let folder = crate::root().join("scenarios/faults");
        let cases = cases(&folder).unwrap_or_else(|error| panic!("the fault matrix should load: {error}"));
        assert_eq!(cases.len(), KINDS.iter().filter(|info| info.kind.is_of_world()).count());
    }
}
