//! The command as its users meet it: output, exit codes, files.

use std::fs;
use std::path::PathBuf;
use std::process::{Command, Output};

use serde_json::Value;

pub(crate) const ROOT: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../");

pub(crate) const SCENARIO: &str = r#"
name = "small"
[cluster]
nodes = 3
clients = 2
[[fault]]
name = "outage"
kind = "crash"
at = { min = "1s", max = "2s" }
restart-after = "500ms"
[check]
liveness = { after-heal = "1s", operations = 1 }
[budget]
time = "4s"
"#;

/// No run of `SCENARIO` answers that many operations.
pub(crate) const IMPOSSIBLE: &str = "check.liveness.operations=1_000_000";

/// A test's own working directory, which starts with `SCENARIO` as `small.toml`.
pub(crate) struct TestDir(pub(crate) PathBuf);

impl TestDir {
    pub(crate) fn new(name: &str) -> Self {
        let folder = PathBuf::from(env!("CARGO_TARGET_TMPDIR")).join(name);
        let _ = fs::remove_dir_all(&folder);
        fs::create_dir_all(&folder).expect("the test folder should be created");
        fs::write(folder.join("small.toml"), SCENARIO).expect("the test file should be writable");
        Self(folder)
    }

    pub(crate) fn command(&self, args: &[&str]) -> Command {
        let mut command = Command::new(env!("CARGO_BIN_EXE_seedbed"));
        command.args(args).current_dir(&self.0).env("NO_COLOR", "1").env_remove("GITHUB_ACTIONS");
        command.env_remove("COLUMNS");
        // The user's shelf would come before the `PATH`.
        command.env("XDG_DATA_HOME", self.0.join("data-home"));
        // Other tests keep the user's, in which Go has its builds.
        if self.0.join("cache").exists() {
            command.env("XDG_CACHE_HOME", self.0.join("cache"));
        }
        command
    }

    pub(crate) fn run(&self, args: &[&str]) -> CommandOutput {
        CommandOutput::from(self.command(args).output().expect("seedbed should start"))
    }

    /// Runs a command line. `@` begins a path in the repository.
    pub(crate) fn line(&self, line: &str) -> CommandOutput {
        CommandOutput::from(self.parsed(line).output().expect("seedbed should start"))
    }

    /// Runs a command line as in a terminal of this width.
    pub(crate) fn line_within(&self, columns: usize, line: &str) -> CommandOutput {
        let output = self.parsed(line).env("COLUMNS", columns.to_string()).output();
        CommandOutput::from(output.expect("seedbed should start"))
    }

    fn parsed(&self, line: &str) -> Command {
        let expand =
            |word: &str| word.strip_prefix('@').map_or(word.to_owned(), |path| format!("{ROOT}{path}"));
        let mut command = self.command(&[]);
        command.args(line.split_whitespace().map(expand));
        command
    }

    pub(crate) fn write(&self, file: &str, content: impl AsRef<[u8]>) {
        let path = self.0.join(file);
        fs::create_dir_all(path.with_file_name("")).and_then(|()| fs::write(path, content)).expect(file);
    }

    pub(crate) fn read(&self, file: &str) -> String {
        fs::read_to_string(self.0.join(file)).expect(file)
    }

    /// How a message names a file that cannot be opened. The words are those of the operating system.
    fn error_of(&self, file: &str) -> String {
        format!("{file}: {}", fs::File::open(self.0.join(file)).expect_err(file))
    }

    /// The one file in a folder.
    pub(crate) fn only_file(&self, folder: &str) -> String {
        let files: Vec<_> = fs::read_dir(self.0.join(folder)).expect(folder).collect();
        let [Ok(file)] = &files[..] else { panic!("expected exactly one file in {folder}, found {files:?}") };
        format!("{folder}/{}", file.file_name().into_string().expect("the file name should be UTF-8"))
    }
}

/// The exit code, stdout and stderr of a finished command.
pub(crate) struct CommandOutput {
    pub(crate) code: i32,
    pub(crate) out: String,
    pub(crate) err: String,
}

impl From<Output> for CommandOutput {
    fn from(output: Output) -> Self {
        let text = |bytes| String::from_utf8(bytes).expect("the output should be UTF-8");
        let code = output.status.code().expect("seedbed should exit without being killed by a signal");
        Self { code, out: text(output.stdout), err: text(output.stderr) }
    }
}

impl CommandOutput {
    #[track_caller]
    pub(crate) fn exits(self, code: i32) -> Self {
        assert_eq!(self.code, code, "stdout:\n{}\nstderr:\n{}", self.out, self.err);
        self
    }

    pub(crate) fn json(&self) -> Value {
        serde_json::from_str(&self.out).expect("stdout should be one JSON document")
    }

    /// The rest of the first line of stdout that starts with `label`.
    pub(crate) fn field(&self, label: &str) -> &str {
        let value = self.out.lines().find_map(|line| line.strip_prefix(label));
        value.unwrap_or_else(|| panic!("no line starts with `{label}` in:\n{}", self.out)).trim()
    }
}

#[test]
fn run_prints_verdict_and_is_deterministic() {
    let dir = TestDir::new("run");
    let first = dir.run(&["run", "small.toml", "--seed", "7"]).exits(0);
    assert_eq!(first.field("verdict"), "Ok");
    assert_eq!(first.field("cluster"), "3 nodes of raft on lsm, 2 clients");
    assert!(first.out.contains(" s outage: crash n"), "{}", first.out);
    assert_eq!(first.err, "");
    let other = dir.run(&["run", "small.toml", "--seed", "8"]).exits(0);
    assert_ne!(first.field("digest"), other.field("digest"));

    // Recording a trace and a history must not change the digest.
    let traced = ["run", "small.toml", "--seed", "7", "--trace", "t", "--history", "h", "--json"];
    let traced = dir.run(&traced).exits(0);
    assert_eq!(traced.json()["report"]["digest"], first.field("digest"));
    assert_eq!(traced.json()["report"]["verdict"], "ok");
    assert!(
        traced.err.contains("verdict     Ok"),
        "with --json, the text report should go to stderr: {}",
        traced.err
    );
    let events =
        traced.json()["report"]["world"]["events"].as_u64().expect("the event count should be a number");
    assert!(dir.read("t").lines().count() as u64 >= events);
    let operations = traced.json()["report"]["operations"]["invoked"]
        .as_u64()
        .expect("the operation count should be a number");
    let checked = dir.run(&["check", "h", "--json"]).exits(0).json()["histories"][0].clone();
    assert_eq!(checked["operations"].as_u64(), Some(operations));
    assert_eq!((&checked["model"], &checked["verdict"]), (&"kv".into(), &"Ok".into()));
}

#[test]
fn violation_prints_command_that_reproduces_it() {
    let dir = TestDir::new("violation");
    let failed = dir.run(&["run", "small.toml", "--seed", "3", "--set", IMPOSSIBLE]).exits(1);
    assert_eq!(failed.field("verdict"), "Too little progress after the faults ended");
    let command = failed.field("reproduce:");
    assert_eq!(command, format!("seedbed run small.toml --seed 3 --set {IMPOSSIBLE}"));
    let args: Vec<&str> = command.split(' ').skip(1).collect();
    assert_eq!(dir.run(&args).exits(1).field("digest"), failed.field("digest"));
}

#[test]
fn exhausted_event_budget_is_inconclusive() {
    let dir = TestDir::new("budget");
    let ran = dir.run(&["run", "small.toml", "--set", "budget.events=100"]).exits(3);
    assert!(ran.field("verdict").starts_with("Unknown: the budget of 100 events ended at "), "{}", ran.out);
    let swept = dir.run(&["sweep", "small.toml", "--seeds", "0..3", "--set", "budget.events=100"]).exits(3);
    assert_eq!(swept.field("  inconclusive:"), "seeds 0, 1, 2");
}

#[test]
fn scenario_errors_show_their_source_location() {
    let dir = TestDir::new("mistake");
    fs::write(dir.0.join("bad.toml"), "name = \"x\"\n[net]\nlos = 0.1\n")
        .expect("the test file should be writable");
    let ran = dir.run(&["run", "bad.toml", "--set", "cluster.nodes=0"]).exits(2);
    assert_eq!(ran.out, "");
    let expected = "error: unknown key `los`
 --> bad.toml:3:1
  |
3 | los = 0.1
  | ^^^
  |
  = help: did you mean `loss`?
error: a cluster has at least one node
 --> --set:1:15
  |
1 | cluster.nodes=0
  |               ^
";
    assert_eq!(ran.err, expected);
}

#[test]
fn scenario_files_accept_bom_utf16_and_crlf() {
    let dir = TestDir::new("saved");
    let digest = dir.run(&["run", "small.toml"]).exits(0).field("digest").to_owned();
    let utf16 = |text: &str| text.encode_utf16().flat_map(u16::to_le_bytes).collect::<Vec<u8>>();
    let mark = format!("\u{feff}{SCENARIO}");
    for bytes in [mark.clone().into_bytes(), utf16(&mark), SCENARIO.replace('\n', "\r\n").into_bytes()] {
        fs::write(dir.0.join("small.toml"), bytes).expect("the test file should be writable");
        assert_eq!(dir.run(&["run", "small.toml"]).exits(0).field("digest"), digest);
    }
    fs::write(dir.0.join("small.toml"), b"name = \"caf\xe9\"").expect("the test file should be writable");
    let stderr = dir.run(&["run", "small.toml"]).exits(2).err;
    assert!(stderr.ends_with("found the byte 0xe9: save the file as UTF-8\n"), "{stderr}");
}

#[test]
fn usage_errors_exit_with_code_2_and_a_hint() {
    let dir = TestDir::new("misuse");
    let stderr = |args: &[&str]| dir.run(args).exits(2).err;
    assert!(stderr(&[]).contains("Usage: seedbed <COMMAND>"));
    let missing = stderr(&["run", "smal.toml"]);
    assert!(
        missing.contains(&dir.error_of("smal.toml")) && missing.contains("did you mean smal"),
        "{missing}"
    );
    assert!(stderr(&["run", "small.toml", "--bug", "vote-not-durabel"]).contains("'vote-not-durable'"));
    assert!(stderr(&["sweep", "small.toml"]).contains("--seeds <A..B>|--for <DURATION>"));
    assert!(stderr(&["sweep", "small.toml", "--seeds", "10..5"]).contains("did you mean 5..10?"));
    assert!(stderr(&["sweep", "small.toml", "--for", "10"]).contains("for example \"10s\""));
    assert!(stderr(&["replay", "small.toml"]).contains(": this is a scenario, not a replay\n"));
    assert!(
        stderr(&["run", "small.toml", "--trace", "no/such/folder"]).contains(&dir.error_of("no/such/folder"))
    );
    dir.run(&["--help"]).exits(0);
}

#[test]
fn sweep_of_several_scenarios_prints_its_failures_at_the_end() {
    let dir = TestDir::new("several");
    let rows = format!("{SCENARIO}[[row]]\nname = \"a\"\n[[row]]\nname = \"b\"\n");
    fs::write(dir.0.join("rows.toml"), rows).expect("the test file should be writable");
    let ran = dir.run(&["sweep", "rows.toml", "small.toml", "--seeds", "5..7"]).exits(0);
    assert!(ran.out.starts_with("3 scenarios: 6 runs in "), "{}", ran.out);
    assert_eq!(ran.field("  6 ok,"), "0 violations, 0 inconclusive");
    assert!(ran.out.ends_with("\nseeds 5..7 are done\n"), "{}", ran.out);
    let ran = dir.run(&["sweep", "rows.toml", "--seeds", "5..7", "--set", IMPOSSIBLE]).exits(1);
    let (_, end) = ran
        .out
        .split_once("seeds 5..7 are done\n")
        .expect("the output should report that the sweep finished its seeds");
    let found: Vec<_> =
        end.lines().filter(|line| line.contains("finding") || line.contains("reproduce")).collect();
    let again = |row| format!("    reproduce: seedbed run rows.toml --row {row} --seed 5 --set {IMPOSSIBLE}");
    assert_eq!(
        found,
        [
            "  finding liveness of small/a: 2 seeds",
            &again("a"),
            "  finding liveness of small/b: 2 seeds",
            &again("b"),
        ]
    );
}

#[test]
fn sweep_is_inconclusive_if_no_client_request_was_answered() {
    let dir = TestDir::new("silence");
    let deaf = ["--set", "net.loss=1", "--set", "check.liveness.operations=0"];
    let ran = dir.run(&[&["sweep", "small.toml", "--seeds", "2"][..], &deaf].concat()).exits(3);
    assert!(ran.out.contains("no operation was answered in any seed"), "{}", ran.out);
}

#[test]
fn sweep_groups_failures_and_saves_replays() {
    let dir = TestDir::new("sweep");
    dir.run(&["sweep", "small.toml", "--seeds", "0..4"]).exits(0);
    let sweep = ["sweep", "small.toml", "--seeds", "5..17", "--set", IMPOSSIBLE, "--out", "found"];
    let ran = dir.run(&sweep).exits(1);
    assert!(ran.out.contains("  0 ok, 12 violations, 0 inconclusive\n"), "{}", ran.out);
    assert_eq!(ran.field("  crash ").split_whitespace().collect::<Vec<_>>(), ["100.0", "%", "12"]);
    assert_eq!(ran.field("  finding"), "liveness: 12 seeds");
    assert_eq!(ran.field("    reproduce:"), format!("seedbed run small.toml --seed 5 --set {IMPOSSIBLE}"));
    assert_eq!(ran.field("seeds"), "5..17 are done");
    assert!(ran.err.starts_with("finding: liveness of small with seed "), "{}", ran.err);
    assert_eq!(
        fs::read_dir(dir.0.join("found")).expect("the replay folder should be readable").count(),
        10,
        "at most ten replays should be saved per finding"
    );

    // The tally must not depend on the number of threads.
    let json = |jobs: &str| {
        let ran = dir.run(&[&sweep[..], &["--json", "--jobs", jobs]].concat()).exits(1);
        ran.json()["scenarios"][0]["tally"].clone()
    };
    assert_eq!(json("1"), json("3"));
}

#[test]
fn replay_reproduces_the_recorded_run_or_reports_that_it_differs() {
    let dir = TestDir::new("replay");
    dir.run(&["sweep", "small.toml", "--seeds", "5", "--set", IMPOSSIBLE]).exits(1);
    let file = &dir.only_file("runs");
    let same = dir.run(&["replay", file]).exits(1);
    assert_eq!(same.field("reproduced"), "Too little progress after the faults ended");
    assert!(!same.out.contains("note"), "{}", same.out);

    fs::write(dir.0.join("small.toml"), "# another one").expect("the test file should be writable");
    let same = dir.run(&["replay", file]).exits(1);
    assert_eq!(same.field("note"), "small.toml has changed since; running the saved plan");

    let saved = dir.read(file);
    fs::write(dir.0.join(file), saved.replace("\"loss\": 0.0", "\"loss\": 0.1"))
        .expect("the test file should be writable");
    let other = dir.run(&["replay", file, "--json"]).exits(4);
    assert_eq!(other.json()["replays"][0]["reproduced"], false);
    let passing_spec = saved.replacen("\"operations\": 1000000", "\"operations\": 1", 1);
    fs::write(dir.0.join(file), passing_spec).expect("the test file should be writable");
    let other = dir.run(&["replay", file]).exits(4);
    assert!(
        other.out.contains("changed verdict  saved Too little progress after the faults ended\n"),
        "{}",
        other.out
    );
    assert!(other.out.contains("this binary gives the same digest each time"), "{}", other.out);

    fs::write(dir.0.join(file), &saved[..saved.len() / 2]).expect("the test file should be writable");
    assert!(dir.run(&["replay", file]).exits(2).err.contains("it was cut off"));
}

#[test]
fn sweep_stops_at_max_failures() {
    let dir = TestDir::new("enough");
    let ran = dir.run(&[
        "sweep",
        "small.toml",
        "--seeds",
        "0..",
        "--set",
        IMPOSSIBLE,
        "--max-failures",
        "1",
        "--jobs",
        "1",
    ]);
    let ran = ran.exits(1);
    assert!(ran.out.contains("--max-failures is reached; seeds done: 0"), "{}", ran.out);
    assert!(ran.out.contains(": 1 run in "), "no run should begin after the failure: {}", ran.out);
}

#[cfg(unix)]
#[test]
fn interrupted_sweep_prints_resume_command() {
    use std::io::{BufRead, BufReader};
    use std::process::Stdio;

    use rustix::process::{Pid, Signal, kill_process};

    let dir = TestDir::new("interrupt");
    let rows = format!("{SCENARIO}[[row]]\nname = \"a\"\n[[row]]\nname = \"b\"\n");
    fs::write(dir.0.join("rows.toml"), rows).expect("the test file should be writable");
    // With several jobs, a cancelled run could leave a gap in the seeds.
    let asked = [
        "--row",
        "b",
        "--set",
        IMPOSSIBLE,
        "--require-sometimes",
        "--jobs",
        "1",
        "--max-failures",
        "3",
        "--out",
        "found",
    ];
    let mut sweep = dir.command(&[&["sweep", "rows.toml", "--seeds", "100.."], &asked[..]].concat());
    let mut child =
        sweep.stdout(Stdio::piped()).stderr(Stdio::piped()).spawn().expect("seedbed should start");
    // Wait for the first finding, so that the signal arrives while the sweep is running.
    let mut said = String::new();
    BufReader::new(child.stderr.take().expect("the child's stderr should be piped"))
        .read_line(&mut said)
        .expect("stderr should be readable");
    assert!(said.starts_with("finding: "), "{said}");
    kill_process(Pid::from_child(&child), Signal::INT).expect("the child should get the signal");
    let ran = CommandOutput::from(child.wait_with_output().expect("waiting for the sweep should succeed"))
        .exits(75);
    let (_, done) = ran
        .out
        .split_once("interrupted; seeds done: 100..")
        .expect("the output should list the completed seeds");
    let (done, next) = done.split_once("; go on with\n").expect("the output should include a resume command");
    let left = asked.join(" ").replace("--max-failures 3", "--max-failures 2");
    assert_eq!(next, format!("  seedbed sweep rows.toml --seeds {done}.. {left}\n"));
}

#[test]
fn built_in_scenarios_run_by_name_without_a_file_on_disk() {
    let dir = TestDir::new("built-in");
    fs::remove_file(dir.0.join("small.toml")).expect("small.toml should exist");
    let short = ["--set", "budget.time=30s", "--set", IMPOSSIBLE];
    let failed = dir.run(&[&["run", "quickstart", "--seed", "7"], &short[..]].concat()).exits(1);
    let again: Vec<&str> = failed.field("reproduce:").split(' ').skip(1).collect();
    assert_eq!(again[..2], ["run", "quickstart"]);
    assert_eq!(dir.run(&again).exits(1).field("digest"), failed.field("digest"));

    let swept = dir.run(&[&["sweep", "quickstart", "--seeds", "7"], &short[..]].concat()).exits(1);
    assert_eq!(swept.field("    reproduce:"), failed.field("reproduce:"));
    let replayed = dir.run(&["replay", &dir.only_file("runs")]).exits(1);
    assert!(!replayed.out.contains("note"), "{}", replayed.out);
    dir.run(&["compare", "kv/one-partition", "--vary", "cluster.engine=lsm,log", "--seeds", "0..1"]).exits(0);

    // A file shadows the built-in scenario of the same name. An unknown name gets a suggestion.
    fs::write(dir.0.join("quickstart"), SCENARIO).expect("the test file should be writable");
    assert!(dir.run(&["run", "quickstart"]).exits(0).out.contains("3 nodes of raft"));
    let stderr = |name: &str| dir.run(&["run", name]).exits(2).err;
    assert_eq!(
        stderr("raft/swram"),
        "error: raft/swram: no such file or built-in scenario\n  help: did you mean the built-in scenario raft/swarm?\n"
    );
    assert!(stderr("scenarios/raft/swarm.toml").contains("did you mean the built-in scenario raft/swarm?"));
    assert!(stderr("elephant").contains("`seedbed list scenarios`"));
}

#[test]
fn creating_a_scenario_never_overwrites_an_existing_file() {
    let dir = TestDir::new("new");
    dir.run(&["new", "mine.toml"]).exits(0);
    let template = dir.read("mine.toml");
    assert_eq!(dir.run(&["new"]).exits(0).out, template);
    assert_eq!(dir.run(&["new", "-", "--from", "template"]).exits(0).out, template);
    let ran = dir.run(&["run", "mine.toml"]).exits(0);
    assert_eq!(ran.field("cluster"), "3 nodes of raft on lsm, 4 clients");

    let refused = dir.run(&["new", "mine.toml", "--from", "raft/swarm"]).exits(2);
    let cause = fs::File::create_new(dir.0.join("mine.toml")).expect_err("the file should exist");
    assert!(refused.err.starts_with(&format!("error: mine.toml: {cause}")), "{}", refused.err);
    assert_eq!(dir.read("mine.toml"), template);
    dir.run(&["new", "swarm.toml", "--from", "raft/swarm"]).exits(0);
    assert!(dir.read("swarm.toml").contains("name = \"raft-swarm\""));
    assert!(dir.run(&["new", "--from", "raft"]).exits(2).err.contains("raft/swarm"));
}

#[test]
fn shell_completions_and_man_pages_are_generated() {
    let dir = TestDir::new("manual");
    for shell in ["bash", "elvish", "fish", "powershell", "zsh"] {
        let script = dir.run(&["completions", shell]).exits(0).out;
        assert!(script.contains("require-sometimes"), "{shell}:\n{script}");
    }
    assert!(dir.run(&["man"]).exits(0).out.contains("seedbed\\-sweep(1)"));
    let page = dir.run(&["man", "storage", "dump"]).exits(0).out;
    dir.run(&["man", "--out", "pages"]).exits(0);
    assert_eq!(dir.read("pages/seedbed-storage-dump.1"), page);
    assert_eq!(
        dir.run(&["man", "sweeep"]).exits(2).err,
        "error: there is no command `sweeep`\n  help: did you mean `sweep`?\n"
    );
}

#[test]
fn list_command_prints_names_and_schema_command_prints_json() {
    let dir = TestDir::new("list");
    let all = dir.run(&["list"]).exits(0).out;
    for name in [
        "raft",
        "lsm",
        "partition",
        "leader-elected",
        "kv",
        "linearizable",
        "queue",
        "nvme",
        "ack-before-fsync",
    ] {
        assert!(all.contains(name), "{name} in:\n{all}");
    }
    assert!(dir.run(&["list", "bugs"]).exits(0).out.lines().count() >= 4);
    let scenarios = dir.run(&["list", "scenarios"]).exits(0);
    assert!(scenarios.field("raft/swarm").starts_with("Raft: a swarm"), "{}", scenarios.out);
    assert_eq!(dir.run(&["schema"]).exits(0).json()["required"], serde_json::json!(["name"]));
}

#[test]
fn compare_command_reports_the_same_differences_on_any_thread_count() {
    let dir = TestDir::new("compare");
    let vary = ["--vary", "cluster.engine=lsm,btree", "--vary", "disk.profile=nvme,hdd"];
    let args =
        [&["compare", "small.toml", "--seeds", "0..3", "--json", "--csv", "c.csv"], &vary[..]].concat();
    let compared = dir.run(&args).exits(0);
    let cells = compared.json()["cells"].as_array().expect("`cells` should be an array").clone();
    assert_eq!(cells.len(), 4);
    assert_eq!(cells[3]["set"], serde_json::json!(["cluster.engine=btree", "disk.profile=hdd"]));
    let flush = |cell: &Value| {
        cell["figures"]["latency p50"]["value"]["mean"].as_f64().expect("the mean latency should be a number")
    };
    assert!(flush(&cells[1]) > 2.0 * flush(&cells[0]), "an HDD should have over twice the latency of NVMe");
    let apart = &cells[1]["figures"]["latency p50"]["difference"]["paired"];
    assert!(apart["mean"].as_f64() > apart["half_width"].as_f64(), "{apart}");
    assert_eq!(dir.read("c.csv").lines().count(), 1 + 4 * 3);
    assert!(compared.err.contains("With disk.profile=hdd:\n  btree is best in catch-up"), "{}", compared.err);

    // Running the comparison on one thread must print the same output.
    let again = dir.run(&[&args[..], &["--jobs", "1"]].concat()).exits(0);
    assert_eq!(again.out, compared.out);
    let wrong = dir.run(&["compare", "small.toml", "--vary", "cluster.engine=lsm,btee"]).exits(2);
    assert!(wrong.err.contains("did you mean `btree`?"), "{}", wrong.err);
    let red =
        ["compare", "small.toml", "--seeds", "0..1", "--vary", "cluster.nodes=3,5", "--set", IMPOSSIBLE];
    let red = dir.run(&red).exits(1);
    let unranked =
        "5 has no rank, because 1 of 1 runs failed: liveness.\n  reproduce: seedbed run small.toml";
    assert!(red.out.contains(unranked), "{}", red.out);
}

#[test]
fn run_writes_a_transaction_history_that_the_check_command_accepts() {
    let dir = TestDir::new("transactions");
    let scenario = |kind: &str| {
        let workload = format!("[[workload]]\nkind = \"{kind}\"\nkeys = 4\nrate = 80.0\n");
        let text = format!(
            "name = \"t\"\n[cluster]\nclients = 8\n[transactions]\n{workload}[budget]\ntime = \"3s\"\n"
        );
        fs::write(dir.0.join(format!("{kind}.toml")), text).expect("the test file should be writable");
    };
    scenario("write-skew");
    dir.run(&["run", "write-skew.toml", "--history", "h.jsonl"]).exits(0);
    let holds = dir.run(&["check", "h.jsonl", "--consistency", "snapshot-isolation"]).exits(0);
    assert!(!holds.out.contains(" 0 transactions"), "{}", holds.out);
    let skew = dir.run(&["check", "h.jsonl", "--consistency", "serializable"]).exits(1);
    assert!(skew.out.contains("G2-item"), "{}", skew.out);
    scenario("bank");
    let nothing = dir.run(&["run", "bank.toml", "--history", "none.jsonl"]).exits(2);
    assert!(nothing.err.contains("no workload of this scenario leaves a history"), "{}", nothing.err);
}

#[test]
fn output_warns_when_the_planted_bug_was_never_executed() {
    let dir = TestDir::new("unreached");
    let says = |command: &[&str], bug: &str| {
        let output =
            dir.command(command).args(["small.toml", "--bug", bug]).output().expect("seedbed should start");
        String::from_utf8_lossy(&output.stdout).contains(&format!("execution never reached {bug}"))
    };
    for command in [&["run"][..], &["sweep", "--seeds", "0..2"]] {
        assert!(
            says(command, "snapshot-lowers-term"),
            "the output should warn that the planted snapshot bug was never executed"
        );
        assert!(
            !says(command, "vote-not-durable"),
            "the planted election bug is always executed, so the output should not warn"
        );
    }
}
