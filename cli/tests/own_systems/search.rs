//! A hunt strikes the points of Linux programs, and a swarm fits its faults to them.

use contract::NodeId;
use serde_json::Value;
use testbed::hunt::Hunt;
use testbed::plan::Target;
use testbed::scenario::Scenario;
use testbed::{RunContext, Seed};

use super::{IDLE, scenario};
use crate::binaries::has;
use crate::command::TestDir;

/// Replaces its table twice a second. With `wrong`, it has none for a microsecond.
const SWAPPER: &str = "import os, sys, time
if os.path.exists('mark') and not os.path.exists('table'): sys.exit('error: no table')
while True:
    open('table.new', 'w').close()
    if sys.argv[1] == 'wrong' and os.path.exists('table'): os.remove('table')
    os.rename('table.new', 'table')
    open('mark', 'w').close()
    time.sleep(0.5)
";

fn swapper(name: &str, mode: &str, swarm: &str) -> Option<TestDir> {
    let keys = format!(
        "service.a.command = '/usr/bin/python3 -S a.py {mode}'\ntest.run = 'sleep 2'\nswarm = {swarm}"
    );
    let dir = scenario(name, &keys)?;
    dir.write("a.py", SWAPPER);
    Some(dir)
}

/// With `every`, no fault of a whole run waits for a call.
const RARE_KILLS: &str = "{ kinds = ['kill'], every = '1s' }";

#[test]
fn hunt_kills_between_two_calls_and_the_failure_shrinks() {
    let Some(dir) = swapper("gap", "wrong", RARE_KILLS) else { return };
    has(&dir.line("hunt s.toml --runs 18").exits(1).out, &["error: no table"]);
    let replay = dir.only_file("runs");
    let shrunk = dir.line(&format!("shrink {replay} --allow-commands --max-runs 12")).exits(1).out;
    has(&shrunk, &["before a-1's rename of /data/table", "the run passes without it"]);
}

#[test]
fn tours_keep_the_commands_of_the_operator() {
    let swarm = "{ kinds = ['kill', 'operator'], on = 1, every = '400ms', for = '1ms' }\noperator.tidy.command = 'true'";
    let Some(dir) = swapper("operated", "right", swarm) else { return };
    // Two of the first four trials are tours, and the others run no command.
    let out = dir.line("hunt s.toml --runs 4 --verbose").exits(0).out;
    has(&out, &["held 2 the operator's `tidy` succeeds"]);
}

/// Leaves a file behind if it stops between two calls, and gives up at the fourth such file.
const LITTERER: &str = "import os, sys, time
if len([name for name in os.listdir() if name.endswith('.tmp')]) > 3: sys.exit('error: too much litter')
while True:
    name = f'{time.time_ns()}.tmp'
    os.mkdir(name)
    os.rmdir(name)
    time.sleep(0.02)
";

#[test]
fn hunt_strikes_one_point_again_and_again_in_one_run() {
    let Some(dir) = swapper("litter", "", RARE_KILLS) else { return };
    dir.write("a.py", LITTERER);
    // Each tour draws its style, and only some styles strike that often. So one seed would show only its luck.
    let mut finds = 0;
    for seed in 0..8 {
        let hunt = dir.line(&format!("hunt s.toml --runs 8 --seed {seed} --out runs-{seed}"));
        if hunt.code == 0 {
            continue;
        }
        has(&hunt.exits(1).out, &["error: too much litter"]);
        let replay = dir.only_file(&format!("runs-{seed}"));
        has(&dir.line(&format!("replay {replay} --allow-commands")).exits(1).out, &["litter"]);
        finds += 1;
    }
    assert!(finds >= 4, "only {finds} of 8 hunts have found the litter");
}

#[test]
fn spec_repeats_a_trial_that_has_chosen_its_faults_as_it_ran() {
    let Some(dir) = swapper("tour", "right", "{ kinds = ['kill', 'crash'], every = '9s' }") else { return };
    let scenario = Scenario::load(&dir.0.join("s.toml"), &[]).expect("the scenario should load");
    let hunt = Hunt::new(&scenario, None, Seed(0));
    let mut faults = 0;
    for number in hunt.round() {
        let trial = hunt.run(number, &mut || None).expect("the trial should run");
        let spec = hunt.spec(number).expect("the trial should have a spec");
        faults += spec.faults().count();
        assert_eq!(testbed::run_spec(&spec, RunContext::default()).report.digest, trial.digest);
    }
    assert!(faults > 4, "the first round has only {faults} faults");
}

#[test]
fn hunt_keeps_to_the_kinds_and_targets_of_its_swarm() {
    let Some(dir) = swapper("kept", "wrong", "{ kinds = ['pause'] }") else { return };
    assert_eq!(dir.line("hunt s.toml --runs 18 --json").exits(0).json()["points"], Value::Array(Vec::new()));
    let spared = "--set swarm.kinds=[\"kill\"] --set service.a.spared=true";
    dir.line(&format!("hunt s.toml --runs 18 {spared}")).exits(0);
}

#[test]
fn hunt_that_passes_names_the_points_that_are_left() {
    let Some(dir) = swapper("left", "right", RARE_KILLS) else { return };
    let brief = dir.line("hunt s.toml --runs 1 --verbose").exits(0).out;
    has(&brief, &["0 struck", "left: a: rename of table after resize of table.new", "were not struck"]);
    let long = dir.line("hunt s.toml --runs 34 --json").exits(0).json();
    let struck = long["points"][0]["struck"].to_string();
    has(&struck, &["a: rename of table after resize of table.new\"", "in recovery"]);
}

/// Removes a list of parts and then the parts, or the other way round. A second call finishes the work of the first.
const REMOVER: &str = "import os, sys
parts = [a + b + '.py' for a in 'abcdefgh' for b in 'abcdefgh']
if sys.argv[1] == 'install':
    for name in parts + ['list']: open(name, 'w').close()
elif os.path.exists('list'):
    for name in parts[:40] + ['list'] + parts[40:] if sys.argv[1] == 'wrong' else parts + ['list']:
        if os.path.exists(name): os.remove(name)
";

fn remover(name: &str, mode: &str) -> Option<TestDir> {
    let keys = format!(
        "swarm.kinds = ['kill']
[test]
first = '/usr/bin/python3 -S tool.py install'
run = '/usr/bin/python3 -S tool.py {mode}'
finally = \"sh -c '! ls | grep .py'\""
    );
    let dir = scenario(name, &keys)?;
    dir.write("tool.py", REMOVER);
    Some(dir)
}

#[test]
fn lone_command_is_struck_in_the_middle_of_a_burst_and_runs_again() {
    let Some(wrong) = remover("tool-wrong", "wrong") else { return };
    has(&wrong.line("hunt s.toml --runs 18").exits(1).out, &["finding test/finally"]);
    has(&wrong.line("sweep s.toml --seeds 0..200 --max-failures 1").exits(1).out, &["finding test/finally"]);
    let Some(right) = remover("tool-right", "right") else { return };
    has(&right.line("hunt s.toml --runs 18").exits(0).out, &["faults hit the system"]);
}

#[test]
fn lone_command_runs_again_although_its_machine_returns_only_after_the_load() {
    let Some(dir) = remover("tool-late", "right") else { return };
    let kill = "fault=[{kind=\"kill\",at=\"0s\",before=\"remove\",restart-after=\"9s\"}]";
    has(&dir.line(&format!("run s.toml --set swarm.on=0 --set {kill}")).exits(0).out, &["kill test"]);
}

#[test]
fn futures_of_a_run_flip_their_own_coins() {
    let keys = "service.a.command = 'sh a.sh'\ntest.run = 'sleep 2'";
    let Some(dir) = scenario("coin", keys) else { return };
    dir.write("a.sh", "sleep 1; [ $(($(od -An -N1 -tu1 /dev/urandom) & 1)) = 1 ] && exit 1; exec sleep 99");
    dir.line("sweep s.toml --seeds 0..20 --max-failures 1 --jobs 1").exits(1);
    let line = format!("explain {} --allow-commands --moments 3 --futures 16 --json", dir.only_file("runs"));
    let first = dir.line(&line).exits(1).json()["explanation"]["curve"][0]["share"].as_f64();
    assert!(first.is_some_and(|share| (0.1..0.9).contains(&share)), "{first:?}");
}

#[test]
fn swarm_without_times_has_long_runs_and_long_outages() {
    let Some(dir) = scenario("fitted", "") else { return };
    dir.write(
        "s.toml",
        format!("name = 's'\ntest.run = 'sleep 999'\ntest.finally = 'true'\n[swarm]\n{IDLE}"),
    );
    let longest = |more: &str| {
        let json = dir.line(&format!("hunt s.toml --runs 34 --json {more}")).exits(0).json();
        json["basis"][0]["basis"]["depth"]["longest_outage"]["secs"].as_u64().expect("a basis has a depth")
    };
    assert!(longest("") > 5);
    assert!((3..=5).contains(&longest("--set budget.time=10s")));
    assert!(longest("--set swarm.every=1s") < 2);
    has(&dir.line("sweep s.toml --seeds 0..3").exits(0).out, &["outages", "on average and up to"]);
}

/// Answers gets and puts from its memory, except while `$1` says otherwise.
const MEMORY: &str = "import json, sys
data = {}
for number, request in enumerate(map(json.loads, sys.stdin)):
    if number % 4 < int(sys.argv[1]):
        print(json.dumps({'type': 'fail'}), flush=True); continue
    if request['value'] is not None: data[request['key']] = request['value']
    print(json.dumps({'type': 'ok', 'value': data.get(request['key'])}), flush=True)
";

fn memory(name: &str, refusals: u32) -> Option<TestDir> {
    let dir = scenario(name, "")?;
    dir.write("memory.py", MEMORY);
    let keys = format!(
        "name = 's'\nbudget.time = '9s'\ncheck.liveness = {{ after-heal = '8s', operations = 5 }}
cluster = {{ nodes = 1, clients = 1, command = '/usr/bin/python3 memory.py {refusals}', client = {{}} }}
workload = [{{ rate = 40.0, keys = 2, mix = {{ get = 1.0, put = 1.0 }} }}]"
    );
    dir.write("s.toml", keys);
    Some(dir)
}

#[test]
fn quiet_tail_ends_once_its_demands_are_met() {
    let Some(dir) = memory("tail", 0) else { return };
    let seconds = |more: &str| {
        let json = dir.line(&format!("run s.toml --json {more}")).exits(0).json();
        json["report"]["simulated"].as_u64().expect("a run has a length") / 1_000_000_000
    };
    assert_eq!(seconds(""), 2);
    assert!((4..8).contains(&seconds("--set check.liveness.operations=160")));
    assert_eq!(seconds("--set check.liveness.ends-after=8s"), 9);
}

#[test]
fn search_warns_if_most_operations_fail() {
    for (refusals, is_thin) in [(1, false), (3, true)] {
        let Some(dir) = memory(&format!("thin-{refusals}"), refusals) else { return };
        let out = dir.line("sweep s.toml --seeds 0..2").exits(0).out;
        has(&out, &["answered", "% of"]);
        assert_eq!(out.contains("most operations did not succeed"), is_thin, "{out}");
    }
}

#[test]
fn hunt_does_not_blame_a_fault_for_the_load_that_it_has_cut_short() {
    let Some(dir) = swapper("work", "right", RARE_KILLS) else { return };
    let test = "budget.time = '4s'
test.run = \"sh -c 'while echo >>done; do sleep 0.5; done'\"
test.finally = \"sh -c 'test $(wc -l <done) -ge 7'\"";
    let keys = dir.read("s.toml").replace("budget.time = '2s'", "").replace("test.run = 'sleep 2'", test);
    dir.write("s.toml", keys);
    dir.line("hunt s.toml --runs 24").exits(0);
}

#[test]
fn calls_of_a_dependency_on_its_disk_are_no_points() {
    let Some(dir) = swapper("trusted", "wrong", RARE_KILLS) else { return };
    let hunt = dir.line("hunt s.toml --runs 18 --set service.a.dependency=true --json").exits(0);
    assert_eq!(hunt.json()["points"], Value::Array(Vec::new()));
}

#[test]
fn probes_leave_a_server_without_data_running() {
    let Some(dir) = swapper("stateless", "right", "{}") else { return };
    let keys = "\nservice.db = { command = 'sleep 99', dependency = true }\nservice.b.command = 'sleep 99'";
    dir.write("s.toml", dir.read("s.toml") + keys);
    let scenario = Scenario::load(&dir.0.join("s.toml"), &[]).expect("the scenario should load");
    let mut stops = 0;
    for seed in 0..3 {
        let hunt = Hunt::new(&scenario, None, Seed(seed));
        for number in hunt.round() {
            let spec = hunt.spec(number).expect("the trial should have a spec");
            for fault in spec.faults().filter(|fault| fault.name.starts_with("swarm-crash#aimed")) {
                assert!(
                    fault.action.aim.targets().iter().all(|it| matches!(it, Target::Node(NodeId(1 | 2))))
                );
                stops += 1;
            }
        }
    }
    assert!(stops > 4, "the tours have only {stops} power losses");
}
