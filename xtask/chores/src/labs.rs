//! `cargo xtask scenarios --judge`: whether the labs of the courses judge. Every planted bug of a lab's topic must turn the
//! lab red within so many runs, and the correct protocols none of many more.
//!
//! Which bug is whose topic, and where it shows first, stands in `scenarios/course/topics.tsv`. A lab is run as
//! `seedbed sweep` runs its files: every row with the first seed, then every row with the next.

#![expect(deprecated, reason = "its recorded results come from runs of plans")]

use std::fmt::Write;
use std::path::Path;
use std::sync::Mutex;
use std::sync::atomic::{AtomicU64, Ordering};
use std::thread;

use contract::{Bug, Seed};
use testbed::report::Finding;
use testbed::scenario::Scenario;
use testbed::{RunOptions, Verdict, run};

const TABLE: &str = "scenarios/course/topics.tsv";
const HEAD: &str = "lab\tplanted\tfile\trow\tseed\tshows";

/// A lab: the tests of one subject in several courses.
pub(crate) struct CourseLab {
    /// Its name in `topics.tsv` and on the command line.
    pub(crate) key: &'static str,
    pub(crate) title: &'static str,
    /// The course suites that the tests come from.
    pub(crate) suites: &'static str,
    /// Files with a row for each test, or single scenarios that stand for one.
    pub(crate) files: &'static [&'static str],
}

pub(crate) const LABS: [CourseLab; 6] = [
    CourseLab {
        key: "raft",
        title: "Raft itself",
        suites: "MIT 6.5840 `raft1`, talent-plan `dss`, MadRaft, TinyKV 2A",
        files: &["course/raft.toml", "raft/figure-8-unreliable.toml"],
    },
    CourseLab {
        key: "kvsrv",
        title: "One key-value server",
        suites: "MIT 6.5840 `kvsrv1` and its `lock`",
        files: &["course/kvsrv.toml"],
    },
    CourseLab {
        key: "kv",
        title: "Key-value service",
        suites: "MIT 6.5840 `kvraft`, talent-plan `dss`",
        files: &["course/kv.toml", "kv/one-partition.toml"],
    },
    CourseLab {
        key: "rsm",
        title: "Replicated state machine",
        suites: "MIT 6.5840 `rsm`",
        files: &["course/rsm.toml"],
    },
    CourseLab {
        key: "shards",
        title: "Sharded store",
        suites: "MIT 6.5840 `shardkv`, TinyKV 3B",
        files: &["course/shards.toml"],
    },
    CourseLab {
        key: "transactions",
        title: "Transactions",
        suites: "talent-plan `percolator`, TinyKV's timestamp oracle, Hermitage's names",
        files: &["course/percolator.toml", "percolator/write-skew.toml"],
    },
];

impl CourseLab {
    /// Its rows, in the order of its files, each with the file that it is from.
    pub(crate) fn rows(&self, root: &Path) -> Result<Vec<(&'static str, Scenario)>, String> {
        let mut rows = Vec::new();
        for file in self.files {
            let path = root.join("scenarios").join(file);
            let text =
                std::fs::read_to_string(&path).map_err(|error| format!("scenarios/{file}: {error}"))?;
            let scenarios = Scenario::parse_all(file, &text, &[]).map_err(|error| error.to_string())?;
            rows.extend(scenarios.into_iter().map(|scenario| (*file, scenario)));
        }
        Ok(rows)
    }
}

/// What a row is called in tables: `-` where a file has none.
pub(crate) fn name_of(scenario: &Scenario) -> &str {
    scenario.source().row.as_deref().unwrap_or("-")
}

/// The lines of `topics.tsv`, each in its fields.
fn topics(root: &Path) -> Result<Vec<Vec<String>>, String> {
    let text = std::fs::read_to_string(root.join(TABLE)).map_err(|error| format!("{TABLE}: {error}"))?;
    let line = |line: &str| {
        let fields: Vec<String> = line.split('\t').map(str::to_owned).collect();
        if fields.len() == 6 { Ok(fields) } else { Err(format!("{TABLE}: `{line}` has not six fields")) }
    };
    text.lines().skip(1).map(line).collect()
}

/// A table of the bugs that each lab catches, and after how many runs.
pub(crate) fn document(root: &Path) -> Result<String, String> {
    let topics = topics(root)?;
    let mut text = "| Lab | Planted | Runs | Row | Seed | Red by |\n|---|---|---|---|---|---|\n".to_owned();
    for lab in &LABS {
        let rows = lab.rows(root)?;
        for topic in topics.iter().filter(|topic| topic[0] == lab.key) {
            let [_, planted, file, row, seed, shows] = &topic[..] else {
                unreachable!("topics() returned a line without six fields")
            };
            let index = rows.iter().position(|(of, scenario)| of == file && name_of(scenario) == row);
            let index = index.ok_or_else(|| format!("{TABLE}: {file} has no row {row}"))? as u64;
            let seed: u64 = seed.parse().map_err(|_| format!("{TABLE}: `{seed}` is no seed"))?;
            let runs = seed * rows.len() as u64 + index + 1;
            let row = if row == "-" { file } else { row };
            let _ = writeln!(text, "| {} | `{planted}` | {runs} | {row} | {seed} | {shows} |", lab.title);
        }
    }
    text += "\nThe others are no lab's topic:\n\n| Planted | Why |\n|---|---|\n";
    for topic in topics.iter().filter(|topic| topic[0] == "-") {
        let _ = writeln!(text, "| `{}` | {} |", topic[1], topic[5]);
    }
    Ok(text)
}

/// The options of `--judge`.
#[derive(clap::Args)]
pub(crate) struct LabCheckArgs {
    /// Run the labs instead: whether every planted bug of a lab's topic turns it red.
    #[arg(long)]
    pub(crate) judge: bool,
    /// Within how many runs.
    #[arg(long, default_value_t = 200, requires = "judge")]
    runs: u64,
    /// How many runs without a bug must stay green.
    #[arg(long, default_value_t = 2000, requires = "judge")]
    green: u64,
    /// How many runs at once; as many as there are cores by default.
    #[arg(long, requires = "judge")]
    jobs: Option<usize>,
    /// Write to topics.tsv where each bug shows first.
    #[arg(long, requires = "judge")]
    write: bool,
    /// Which labs: raft, kvsrv, kv, rsm, shards, transactions; all by default.
    #[arg(requires = "judge")]
    labs: Vec<String>,
}

/// The first run of a lab that failed.
struct FirstFailure {
    runs: u64,
    /// Which of the lab's rows.
    row: usize,
    seed: Seed,
    finding: Finding,
}

/// Runs the labs; whether all is as it should be.
pub(crate) fn judge(root: &Path, options: &LabCheckArgs) -> Result<bool, String> {
    let named = |lab: &&CourseLab| options.labs.is_empty() || options.labs.iter().any(|name| name == lab.key);
    if let Some(unknown) = options.labs.iter().find(|name| LABS.iter().all(|lab| lab.key != **name)) {
        let known = LABS.map(|lab| lab.key).join(", ");
        return Err(format!("no lab is called `{unknown}`; there are {known}"));
    }
    let jobs = options.jobs.unwrap_or_else(|| thread::available_parallelism().map_or(1, usize::from));
    let mut topics = topics(root)?;
    let mut passed = true;
    println!("| lab | planted | runs | row | seed | red by |\n|---|---|---|---|---|---|");
    for lab in LABS.iter().filter(named) {
        let rows = lab.rows(root)?;
        let scenarios: Vec<&Scenario> = rows.iter().map(|(_, scenario)| scenario).collect();
        for topic in topics.iter_mut().filter(|topic| topic[0] == lab.key) {
            let bug: Bug = topic[1].parse().map_err(|error| format!("{TABLE}: {error}"))?;
            match first_failure(&scenarios, Some(bug), options.runs, jobs) {
                None => {
                    println!("| {} | `{bug}` | over {} | - | - | - |", lab.key, options.runs);
                    passed = false;
                }
                Some(FirstFailure { runs, row, seed, finding }) => {
                    let (file, scenario) = &rows[row];
                    let found =
                        [*file, name_of(scenario), &seed.0.to_string(), &finding.check].map(str::to_owned);
                    println!("| {} | `{bug}` | {runs} | {} |", lab.key, found[1..].join(" | "));
                    topic.truncate(2);
                    topic.extend(found);
                }
            }
        }
        if let Some(FirstFailure { runs, seed, finding, row }) =
            first_failure(&scenarios, None, options.green, jobs)
        {
            let name = scenarios[row].name();
            println!(
                "{}: red without a bug after {runs} runs, {name}, seed {}: {}",
                lab.key, seed.0, finding.message
            );
            passed = false;
        } else {
            println!("{}: green in {} runs without a bug", lab.key, options.green);
        }
    }
    if options.write {
        let lines: Vec<String> = topics.iter().map(|topic| topic.join("\t")).collect();
        std::fs::write(root.join(TABLE), format!("{HEAD}\n{}\n", lines.join("\n")))
            .map_err(|error| format!("{TABLE}: {error}"))?;
    }
    Ok(passed)
}

/// The first failure among a lab's first `most` runs. The result does not depend on the number of threads.
fn first_failure(scenarios: &[&Scenario], bug: Option<Bug>, most: u64, jobs: usize) -> Option<FirstFailure> {
    let (next, found) = (AtomicU64::new(0), Mutex::new(None::<FirstFailure>));
    let work = || {
        loop {
            let index = next.fetch_add(1, Ordering::Relaxed);
            // Stop once a run with a lower index has failed: this run could not be the first failure. Indexes are
            // handed out in order, so stopping skips no earlier run.
            let is_over =
                found.lock().expect("a search thread panicked").as_ref().is_some_and(|red| red.runs <= index);
            if index >= most || is_over {
                return;
            }
            let (row, seed) = (index as usize % scenarios.len(), Seed(index / scenarios.len() as u64));
            let plan = scenarios[row]
                .plan(seed, bug)
                .expect("building a run plan from the lab's scenario should succeed");
            if let Verdict::Violation(finding) = run(&plan, RunOptions::default()).report.verdict {
                let mut found = found.lock().expect("a search thread panicked");
                if found.as_ref().is_none_or(|red| red.runs > index + 1) {
                    *found = Some(FirstFailure { runs: index + 1, row, seed, finding });
                }
            }
        }
    };
    thread::scope(|scope| (0..jobs).for_each(|_| drop(scope.spawn(work))));
    found.into_inner().expect("a search thread panicked")
}
