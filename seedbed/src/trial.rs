//! Runs a testbed in a test, with many seeds on all cores. A failure is shrunk, saved and reported.

use std::fmt::{Display, Write as _};
use std::num::NonZero;
use std::ops::Range;
use std::path::{Path, PathBuf};
use std::time::Duration;

use contract::Bug;
use testbed::RunSpec;
use testbed::batch::{Runner, Shared, Workers};
use testbed::programs::Testbed;
use testbed::registry::Protocol;
use testbed::replay::{ReplayFile, SavedRun};
use testbed::report::{Ending, Violation};
use testbed::scenario::{Scenario, Seeds, Source};
use testbed::show::{self, Logging};
use testbed::shrink::{Effort, ShrunkRun, shrink_on};
use testbed::sweep::{Caveat, Sweep, Tally, Work};
use testbed::timeline::Keep;
use testbed::view::page;
use testbed::{RunContext, Seed, registry, run_spec};

/// The environment variable that names a replay. The test that saved the replay runs it instead of its seeds.
const REPLAY: &str = "SEEDBED_REPLAY";
/// The environment variable that selects the `tracing` lines that a failure or replay prints and shows on its page.
const LOG: &str = "SEEDBED_LOG";

/// A test of programs over many seeds. `#[seedbed::test]` builds one from a function.
#[derive(Clone, Debug)]
#[must_use = "`run` runs it"]
pub struct Trial {
    name: &'static str,
    scenario: Option<PathBuf>,
    seeds: Range<u64>,
    set: Vec<String>,
    /// Fields of the workload.
    workload: Vec<String>,
    /// The name of the planted bug.
    bug: Option<String>,
    shrink_for: Duration,
    is_strict: bool,
    allowed: Vec<PathBuf>,
}

impl Trial {
    /// The defaults are three nodes, three clients, ten simulated seconds, a hundred seeds, and a swarm of faults that
    /// a majority survives. `name` is the test's full path, which a failure uses to print the command that reruns it.
    ///
    /// The default workload sends 100 operations a second to three keys. Transactions must be strictly serializable.
    /// Shrinking stops after 10 s.
    pub fn new(name: &'static str) -> Self {
        Self {
            name,
            scenario: None,
            seeds: 0..100,
            set: Vec::new(),
            workload: Vec::new(),
            bug: None,
            shrink_for: Duration::from_secs(10),
            is_strict: false,
            allowed: Vec::new(),
        }
    }

    /// Sets the number of nodes.
    pub fn nodes(self, nodes: u16) -> Self {
        self.set(format!("cluster.nodes={nodes}"))
    }

    /// Sets the number of clients.
    pub fn clients(self, clients: u16) -> Self {
        self.set(format!("cluster.clients={clients}"))
    }

    /// Sets the seeds to run.
    pub fn seeds(mut self, seeds: Range<u64>) -> Self {
        self.seeds = seeds;
        self
    }

    /// Sets the simulated time, as in `"5s"`.
    pub fn time(self, time: &str) -> Self {
        self.set(format!("budget.time={time}"))
    }

    /// Sets the faults to inject: `"survivable"`, `"any"` or `"none"`.
    pub fn faults(self, faults: &str) -> Self {
        match faults {
            "none" => self.set("swarm.on=0"),
            limits => self.set(format!("faults={limits}")),
        }
    }

    /// Sets the number of keys for [`Testbed::requests`], or the number of lists for transactions.
    pub fn keys(self, keys: u32) -> Self {
        self.workload(format!("keys={keys}"))
    }

    /// Sets each operation's share of the workload, as in `"{ get = 0.5, put = 0.5 }"`.
    pub fn mix(self, shares: &str) -> Self {
        self.workload(format!("mix={shares}"))
    }

    /// Sets the operations per second, over all clients.
    pub fn rate(self, rate: f64) -> Self {
        self.workload(format!("rate={rate:?}"))
    }

    /// Sets the isolation level that [`Testbed::transactions`] must satisfy, as in `"serializable"`.
    pub fn isolation(self, level: &str) -> Self {
        self.set(format!("check.history={level}"))
    }

    /// Sets the model that the clients' operations must satisfy, as in `"sequential"`. The default is `"linearizable"`.
    pub fn consistency(self, model: &str) -> Self {
        self.isolation(model)
    }

    /// Sets whether a real file, socket or thread fails the test: see [`Testbed::strict`].
    pub fn strict(mut self, is_strict: bool) -> Self {
        self.is_strict = is_strict;
        self
    }

    /// Lets programs use a real file or folder, such as a fixture. The path is relative to the package's folder.
    pub fn allow(mut self, path: impl Into<PathBuf>) -> Self {
        self.allowed.push(path.into());
        self
    }

    fn workload(mut self, field: String) -> Self {
        self.workload.push(field);
        self
    }

    /// Fails the test unless some seed reaches each of these situations. The names come from `seedbed list situations`
    /// or from calls of [`sometimes`](crate::sometimes).
    pub fn sometimes<'a>(self, situations: impl IntoIterator<Item = &'a str>) -> Self {
        let names: Vec<String> = situations.into_iter().map(|name| format!("{name:?}")).collect();
        self.set(format!("check.sometimes=[{}]", names.join(", ")))
    }

    /// Sets a field of the scenario, in the syntax of `--set`: `"net.loss=0.01"`.
    pub fn set(mut self, field: impl Into<String>) -> Self {
        self.set.push(field.into());
        self
    }

    /// Uses a scenario file instead of the default scenario. The path is relative to the package's folder. The file
    /// need not name a protocol.
    pub fn scenario(mut self, file: impl Into<PathBuf>) -> Self {
        self.scenario = Some(file.into());
        self
    }

    /// Switches on a planted bug in every run, as `--bug` does. Give a [`Bug`] or its name. A bug of your own must be
    /// [declared](Bug::declare) before the test runs, for example in the function that returns the protocol.
    ///
    /// A seed that finds the bug fails the test. To require that, add `#[should_panic(expected = "fails")]`.
    pub fn bug(mut self, bug: impl Display) -> Self {
        self.bug = Some(bug.to_string());
        self
    }

    /// Limits the time spent shrinking a failure. Zero reports the failure as it was found.
    pub fn shrink_for(mut self, time: Duration) -> Self {
        self.shrink_for = time;
        self
    }

    /// Runs the test. `setup` registers the programs, and is called again for each seed.
    ///
    /// Every fiftieth seed and every failing seed runs twice. If the two runs differ, the test fails and names the
    /// first event that differs.
    ///
    /// # Panics
    /// If a seed fails; the message gives the reason and the command to rerun it. Also if the settings are invalid, a
    /// run had bad input, no client got an answer, or a required situation was not reached.
    #[track_caller]
    pub fn run(self, setup: impl Fn(&mut Testbed) + Send + Sync + 'static) {
        let (is_strict, allowed) = (self.is_strict, self.allowed.clone());
        let program = registry::program(self.name, "a test", move |bed| {
            if is_strict {
                bed.strict();
            }
            allowed.iter().for_each(|path| bed.allow(path));
            setup(bed);
        });
        self.run_protocol(program);
    }

    /// Runs a protocol instead of programs, with Seedbed's own service and clients.
    ///
    /// # Panics
    /// As [`run`](Self::run) does.
    #[track_caller]
    pub fn run_protocol(mut self, mut protocol: Protocol) {
        let workload = if protocol.transacts() == Some(true) { "list-append" } else { "kv" };
        let fields = self.workload.drain(..).map(|field| format!("workload.{workload}-1.{field}"));
        self.set.splice(0..0, fields);
        // Parallel tests share one registry and may use the same protocol. Register the protocol under this test's name
        // to avoid a clash.
        protocol.named.name = self.name;
        registry::enlist(protocol);
        if let Some(path) = std::env::var_os(REPLAY) {
            return self.replay(Path::new(&path));
        }
        self.set.push(format!("cluster.protocol=\"{}\"", self.name));
        let scenario = match &self.scenario {
            Some(file) => Scenario::load(file, &self.set),
            None => Scenario::parse("test.toml", &self.default_scenario(workload), &self.set),
        };
        let scenario = scenario.unwrap_or_else(|error| panic!("{error}"));
        self.run_seeds(&scenario);
    }

    /// Runs the [scenario](Self::scenario) as it is, with its own services and test. `prepare` runs once before, for
    /// example to build their programs.
    ///
    /// # Panics
    /// As [`run`](Self::run) does. Also if a property that must be reached, or sometimes be true, never is.
    #[track_caller]
    pub fn run_scenario(self, prepare: impl FnOnce()) {
        let file =
            self.scenario.as_ref().expect("a test without parameters and result needs `scenario = \"FILE\"`");
        assert!(self.workload.is_empty(), "give `keys`, `mix` and `rate` in the scenario, or with `set`");
        prepare();
        let scenario = Scenario::load(file, &self.set).unwrap_or_else(|error| panic!("{error}"));
        match std::env::var_os(REPLAY) {
            Some(path) => self.replay_of_scenario(&scenario, Path::new(&path)),
            None => self.run_seeds(&scenario),
        }
    }

    #[track_caller]
    fn run_seeds(&self, scenario: &Scenario) {
        let bug = self.planted_bug(scenario);
        let tally = self.sweep(scenario, bug);
        self.require_evidence(scenario, bug, &tally);
        let asked = scenario.sometimes();
        let missed: Vec<_> = tally.missed(&asked).into_iter().map(|some| some.situation.as_str()).collect();
        assert!(
            missed.is_empty(),
            "not reached as often as asked in {} runs: {}",
            tally.runs,
            missed.join(", ")
        );
    }

    /// Looks up the bug's name only now, because the test's function may have declared it.
    #[track_caller]
    fn planted_bug(&self, scenario: &Scenario) -> Option<Bug> {
        let name = self.bug.as_ref()?;
        let Ok(bug) = name.parse() else {
            panic!("`{name}` is not a known bug; call `Bug::declare` before the test runs")
        };
        if let Some(why) = scenario.spared(bug) {
            panic!("no run of this test can reach the bug: {why}");
        }
        Some(bug)
    }

    /// Panics if the runs show nothing, although none has failed.
    #[track_caller]
    fn require_evidence(&self, scenario: &Scenario, bug: Option<Bug>, tally: &Tally) {
        let Some(seed) = self.seeds.clone().next().map(Seed) else { return };
        let spec = scenario.spec(seed, bug).expect("the sweep has planned this seed");
        let setup = registry::summary(&spec.system);
        // With properties or a command, the verdict names a better cause than the missing answers.
        let needs_answers = match setup.filter(|setup| setup.has_properties || setup.command.is_some()) {
            Some(setup) => setup.has_clients && tally.ok > 0,
            None => scenario.has_clients(),
        };
        assert!(
            !(needs_answers && tally.is_silent()),
            "no operation was answered in {} runs: a test in which nothing succeeds shows nothing",
            tally.runs
        );
        let verdict = || run_spec(&spec, RunContext::default()).report.verdict;
        assert!(tally.ok > 0, "no run reached a verdict; seed {seed} is {}", verdict());
    }

    fn default_scenario(&self, workload: &str) -> String {
        let name = self.name.rsplit("::").next().unwrap_or_default();
        let judged = match workload {
            "kv" => "",
            _ => "[transactions]\n[check]\nhistory = \"strict-serializable\"\n",
        };
        format!(
            "name = \"{name}\"\n\
             [cluster]\nnodes = 3\nclients = 3\n\
             [[workload]]\nkind = \"{workload}\"\nrate = 100.0\nkeys = 3\ntimeout = \"1s\"\n\
             [swarm]\non = {{ min = 0.1, max = 0.7 }}\n\
             [budget]\ntime = \"10s\"\n{judged}"
        )
    }

    /// Runs all seeds, and panics for the first that fails. That seed does not depend on the number of threads.
    #[track_caller]
    fn sweep(&self, scenario: &Scenario, bug: Option<Bug>) -> Tally {
        if self.seeds.is_empty() {
            return Tally::default();
        }
        let mut work = Work::new(vec![scenario.clone()], Seeds::range(self.seeds.start, self.seeds.end));
        work.bug = bug;
        let mut sweep = Sweep::new(&work);
        let failure = sweep.run_until_failure(&ThreadPerCorePool).unwrap_or_else(|error| panic!("{error}"));
        let Some(record) = failure else {
            if let Some(bad) = &sweep.scenarios[0].bad_input {
                panic!("seed {} has bad input: {}", bad.first, bad.why);
            }
            if let Some(doubt) = sweep.scenarios[0].basis.doubt() {
                panic!("the runs prove nothing: {doubt}");
            }
            let shows_nothing = sweep.caveats_of(&sweep.scenarios[0]).contains(&Caveat::OnlyKnownFindings);
            assert!(!shows_nothing, "no run passed, and known findings may hide others");
            let missed = sweep.scenarios[0].properties.missed();
            let missed = Vec::from_iter(missed.map(|(name, status)| format!("  {status}: {name}")));
            assert!(missed.is_empty(), "these properties show nothing:\n{}", missed.join("\n"));
            return sweep.total();
        };
        let seed = record.seed();
        if let Some(difference) = sweep.difference() {
            panic!(
                "seed {seed} ran differently the second time: the test is not deterministic\n{difference}"
            );
        }
        let violation = record.violation().expect("the report of a failed run should describe its violation");
        let finding = sweep.findings().find(|it| it.signature == violation.signature);
        let spec = finding.expect("the sweep should have the finding of its failed run").spec();
        panic!("{}", self.failure_message(scenario, spec, violation));
    }

    /// Shrinks and saves a failure, and returns the test's failure message.
    fn failure_message(&self, scenario: &Scenario, spec: RunSpec, violation: &Violation) -> String {
        let source = scenario.source().clone();
        let seed = spec.seed;
        let shrunk = (!self.shrink_for.is_zero()).then(|| {
            let known = scenario.known_findings();
            shrink_on(
                &Runner::new(&ThreadPerCorePool),
                &spec,
                known,
                Effort::default(),
                until(self.shrink_for),
            )
            .expect("the failing seed should fail again when it is shrunk")
        });
        let mut text = format!("seed {seed} fails\n{}", reason(violation));
        let spec = match shrunk {
            None => spec,
            Some(ShrunkRun { spec, faults: log, violation, before, after, cut_short, .. }) => {
                let faults = counted(after.faults, "fault");
                text += &if scenario.has_clients() {
                    let operations = counted(after.operations, "operation");
                    format!(
                        "shrunk to {faults} and {operations}, from {} and {}\n",
                        before.faults, before.operations
                    )
                } else {
                    format!("shrunk to {faults}, from {}\n", before.faults)
                };
                if cut_short {
                    text += "  shrinking stopped early; a longer `shrink_for` may find a smaller run\n";
                }
                text += &reason(&violation);
                for fault in &log.faults {
                    let _ = writeln!(text, "  {}", fault.entry(&spec.node_names()));
                }
                spec
            }
        };
        text + &self.save_replay(source, spec)
    }

    /// Saves a replay and returns instructions for running it.
    fn save_replay(&self, source: Source, spec: testbed::RunSpec) -> String {
        let file = self.file("json");
        let replay = SavedRun::record(source, spec);
        let saved = std::fs::create_dir_all(folder()).map_err(|error| error.to_string());
        if let Err(error) = saved.and_then(|()| replay.save(&file).map_err(|error| error.to_string())) {
            return format!("the replay was not saved: {error}\n");
        }
        format!("{}run it again: {}\n", self.replay_to_page(&replay, &file).1, self.replay_command(&file))
    }

    /// Runs a replay and writes its page. Returns the ending and a line with the page's path.
    fn replay_to_page(&self, replay: &SavedRun, file: &Path) -> (Ending, String) {
        let filter =
            std::env::var(LOG).ok().map(|text| text.parse().unwrap_or_else(|error| panic!("{LOG}: {error}")));
        let logging = filter.map(|filter| Logging { filter, echo: Box::new(|line| println!("{line}")) });
        let (run, timeline) = show::record(&replay.spec, Keep::default(), logging);
        let html = page::html(&[
            show::result_chapter(&replay.spec, &run, self.replay_command(file)).pack(Some(timeline), 1)
        ]);
        let path = self.file("html");
        let line = match std::fs::create_dir_all(folder()).and_then(|()| std::fs::write(&path, html)) {
            Ok(()) => format!("see it: {}\n", path.display()),
            Err(error) => format!("the page was not saved: {error}\n"),
        };
        (run.ending, line)
    }

    fn file(&self, extension: &str) -> PathBuf {
        folder().join(format!("{}.{extension}", self.name.replace("::", "-")))
    }

    /// The command that runs a replay in this test.
    fn replay_command(&self, file: &Path) -> String {
        // Drop the crate's name, because Cargo's test filter does not include it.
        let test = self.name.split_once("::").map_or(self.name, |(_, test)| test);
        let package = std::env::var("CARGO_PKG_NAME").map_or(String::new(), |name| format!(" -p {name}"));
        let file = file.display();
        if cfg!(windows) {
            // PowerShell cannot set a variable for one command.
            let file = file.to_string().replace('\'', "''");
            return format!("$env:{REPLAY}='{file}'; cargo test{package} {test}; $env:{REPLAY}=$null");
        }
        format!("{REPLAY}={file} cargo test{package} {test}")
    }

    fn replay(&self, path: &Path) {
        let replay = SavedRun::load(path).unwrap_or_else(|error| panic!("{REPLAY}: {error}"));
        if replay.spec.system.name != self.name {
            println!("skipped: {REPLAY} belongs to the test {}", replay.spec.system.name);
            return;
        }
        self.judge_replay(&replay, path);
    }

    /// A replay may come from anywhere, so it runs only with the scenario's own commands.
    fn replay_of_scenario(&self, scenario: &Scenario, path: &Path) {
        let file = ReplayFile::load_with_commands(path).unwrap_or_else(|error| panic!("{REPLAY}: {error}"));
        let ReplayFile::Run(replay) = file else { panic!("{REPLAY}: this is no replay of a run") };
        let own = scenario.spec(replay.spec.seed, None).unwrap_or_else(|error| panic!("{error}"));
        if replay.spec.scenario != own.scenario {
            println!("skipped: {REPLAY} belongs to the scenario {}", replay.spec.scenario);
            return;
        }
        assert!(
            replay.spec.system == own.system,
            "{REPLAY} has other commands than the scenario; if you trust them, use `seedbed replay --allow-commands`"
        );
        self.judge_replay(&replay, path);
    }

    fn judge_replay(&self, replay: &SavedRun, path: &Path) {
        let (ending, page) = self.replay_to_page(replay, path);
        match ending {
            Ending::Violation(violation) => panic!("the replay fails\n{}{page}", reason(&violation)),
            Ending::BadInput(why) => panic!("the replay has bad input: {why}\n{page}"),
            other => println!("the replay does not fail any more: {}\n{page}", testbed::Verdict::from(other)),
        }
    }
}

/// Returns a predicate that is true until `time` has passed.
#[expect(
    clippy::disallowed_types,
    reason = "the shrinking budget is wall-clock time, and no run depends on it"
)]
fn until<T>(time: Duration) -> impl FnMut(T) -> bool {
    let began = std::time::Instant::now();
    move |_| began.elapsed() < time
}

/// A number and its noun, as in `1 fault` or `2 faults`.
fn counted(number: usize, noun: &str) -> String {
    format!("{number} {noun}{}", if number == 1 { "" } else { "s" })
}

fn reason(violation: &Violation) -> String {
    let mut text = format!("  {}\n", violation.message);
    for line in &violation.evidence {
        let _ = writeln!(text, "    {line}");
    }
    // The evidence may quote a program.
    testbed::job_log::escape(&text)
}

/// The folder for saved failures, inside Cargo's target directory.
fn folder() -> PathBuf {
    let program = std::env::current_exe().unwrap_or_default();
    // A test binary lies in target/debug/deps, and Cargo marks `target` with CACHEDIR.TAG.
    let target = program.ancestors().find(|folder| folder.join("CACHEDIR.TAG").exists());
    target.map_or_else(std::env::temp_dir, Path::to_path_buf).join("seedbed")
}

/// As many threads as there are cores.
struct ThreadPerCorePool;

impl Workers for ThreadPerCorePool {
    fn until(&self, jobs: usize, job: &(dyn Fn(usize) -> bool + Sync)) {
        let threads = std::thread::available_parallelism().map_or(1, NonZero::get).min(jobs);
        let shared = Shared::default();
        std::thread::scope(|scope| {
            (1..threads).for_each(|_| drop(scope.spawn(|| shared.work(jobs, job))));
            shared.work(jobs, job);
        });
    }
}
