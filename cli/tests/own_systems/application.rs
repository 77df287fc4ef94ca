//! `seedbed test`, dependencies and lost replies.

use super::{IDLE, run, scenario, write};
use crate::binaries::{dir, has};
use crate::browser::Browser;
use crate::command::TestDir;
use crate::tools;

/// Counts each request, and replies with the number of repeated counts. With `once`, it counts each name once.
const COUNTER: &str = "import os, socket, sys
listener = socket.create_server(('0.0.0.0', 80))
while True:
    with listener.accept()[0] as connection:
        try:
            name = connection.recv(99).decode()
            if name.startswith('add'):
                open(name if sys.argv[1] == 'once' else f'{name}-{len(os.listdir())}', 'w').close()
            names = [file.split('-')[0] for file in os.listdir()]
            connection.sendall(b'%d' % (len(names) - len(set(names))))
        except OSError: pass
";

/// Repeats each request until it has a reply.
const CLIENT: &str = "import socket, sys, time
def ask(text):
    while True:
        try:
            with socket.create_connection(('localhost', 80), 9) as connection:
                connection.sendall(text.encode())
                return int(connection.recv(99))
        except (OSError, ValueError): time.sleep(0.1)
if sys.argv[1] == 'add':
    for number in range(5):
        time.sleep(0.2)
        ask(f'add{number}')
else:
    assert ask('get') == 0, 'counted twice'
";

fn counter_keys(mode: &str) -> String {
    format!(
        "service.db = {{ command = '/usr/bin/python3 -S db.py {mode}', ready.port = 80, local-ports = [80], dependency = true }}
test = {{ run = '/usr/bin/python3 -S client.py add', finally = '/usr/bin/python3 -S client.py get' }}\n"
    )
}

fn counter(name: &str, mode: &str) -> Option<TestDir> {
    let dir = scenario(name, &counter_keys(mode))?;
    dir.write("db.py", COUNTER);
    dir.write("client.py", CLIENT);
    Some(dir)
}

#[test]
fn lost_reply_follows_its_request_and_strikes_a_client_of_localhost() {
    let Some(dir) = counter("lost-reply", "each") else { return };
    let fault = "fault = [{ kind = 'lost-reply', target = 'db', at = '300ms', for = '500ms' }]";
    has(
        &run(&dir, &(counter_keys("each") + fault)).exits(1).out,
        &["counted twice", "lose db-1's next reply"],
    );
    run(&dir, &(counter_keys("once") + fault)).exits(0);
    // No request comes in this time.
    run(&dir, &(counter_keys("each") + &fault.replace("500ms", "1ms"))).exits(0);
}

#[test]
fn test_finds_a_bug_without_a_swarm_and_tries_it_first_in_the_next_call() {
    let Some(dir) = counter("test", "each") else { return };
    let first = dir.line("test s.toml --seed 1 --runs 40 --max-failures 1").exits(1);
    has(&first.err, &["running once without faults", "searching for 40 runs"]);
    has(&first.out, &["counted twice", "the dependencies: db", "repeat: "]);
    has(&dir.read("runs/junit.xml"), &["<failure", "counted twice"]);
    has(&dir.read("runs/report.html"), &["<html"]);

    let second = dir.line("test s.toml --seed 2 --runs 2").exits(1);
    has(&second.err, &["trying the saved failures"]);
    has(&second.out, &["in run 2, continuing", "no run was left to search"]);
    assert!(!first.out.contains("no run was left"), "{}", first.out);
    assert!(!second.out.contains("no fault struck"), "{}", second.out);

    // Those runs take longer than this search.
    has(&dir.line("test s.toml --seed 2 --for 1ms").exits(1).err, &["searching for"]);

    write(&dir, &counter_keys("once"));
    let fixed = dir.line("test s.toml --seed 2 --runs 14").exits(0);
    has(&fixed.out, &["1 gone", "nor 40 nearby runs"]);
    assert!(!fixed.out.contains("no run was left"), "{}", fixed.out);
    assert!(!dir.read("runs/junit.xml").contains("<failure"));
}

#[test]
fn test_lets_an_endless_load_connect_before_the_first_fault() {
    let Some(dir) = counter("head-start", "once") else { return };
    let load = "import socket, time
for _ in range(50):
    with socket.create_connection(('db', 80), 0.02) as connection:
        connection.sendall(b'get')
        assert connection.recv(9)
time.sleep(99)";
    dir.write("load.py", load);
    write(&dir, &(counter_keys("once").replace("client.py add", "load.py") + "swarm = {}"));
    let search = "s.toml --seed 0 --runs 12 --set budget.time=8s";
    has(&dir.line(&format!("hunt {search}")).exits(1).out, &["test/run"]);
    assert_eq!(dir.line(&format!("test {search} --json")).json()["findings"], serde_json::json!([]));
}

#[test]
fn test_stops_if_the_run_without_faults_fails() {
    let Some(dir) = scenario("test-calm", &format!("test.finally = 'false'\n{IDLE}")) else { return };
    let result = dir.line("test s.toml --json").exits(1);
    assert_eq!(result.json()["runs"], 1);
    has(&result.err, &["nothing was searched"]);

    write(&dir, &format!("test.finally = 'true'\n{IDLE}"));
    has(&dir.line("test s.toml --seed 0 --runs 8").out, &["1 gone", "nor 4 nearby runs"]);
}

#[test]
fn test_repeats_a_call_by_its_seed_and_its_runs() {
    let dir = TestDir::new("test-repeat");
    let first = dir.line("test small.toml --runs 6 --json").exits(0).json();
    let digest = |seed| {
        let line = format!("test small.toml --runs 6 --json --seed {seed}");
        dir.line(&line).exits(0).json()["digest"].clone()
    };
    let seed = first["seed"].as_u64().expect("the seed should be a number");
    assert_eq!(digest(seed), first["digest"]);
    assert_ne!(digest(seed + 1), first["digest"]);

    let seed = &dir.line("test small.toml --runs 6 --json").exits(0).json()["seed"];
    let Some(mut browser) = Browser::start() else { return };
    browser.open(&dir.0.join("runs/report.html"));
    browser.shows("header", &format!("--seed {seed} --runs 6"));
}

#[test]
fn test_takes_no_file_of_another_tool_for_a_scenario() {
    let dir = TestDir::new("test-none");
    std::fs::remove_file(dir.0.join("small.toml")).expect("each folder should have that scenario");
    dir.write("wrangler.toml", "name = 'worker'\nmain = 'index.js'");
    has(&dir.line("test").exits(2).err, &["no scenario and no Compose file", "new --application"]);
}

#[test]
fn dependency_has_an_honest_disk_and_its_failure_is_no_finding() {
    let keys = "service.db = { command = \"sh -c '! [ -e mark ] && touch mark && exec sleep 99'\", dependency = true }
test = { run = 'sleep 1', finally = 'true' }";
    let Some(dir) = scenario("dependency", keys) else { return };
    let sweep = "sweep s.toml --seeds 0..6 --set swarm={kinds=[\"kill\"],every=\"300ms\",on=0.5}";
    has(&dir.line(sweep).exits(0).out, &["failure of the dependency db"]);
    dir.line(&format!("{sweep} --set service.db.dependency=false")).exits(1);
    let fault = "run s.toml --set fault=[{kind=\"io-error\",at=\"0s\",target=\"db\"}]";
    has(&dir.line(fault).exits(2).err, &["db-1 is a dependency"]);
}

#[test]
fn dependency_loses_no_data_in_a_power_loss() {
    let keys = "service.db = { command = 'sh {here}/db.sh', ready.output = 'up', dependency = true }
test = { run = 'sleep 1', finally = 'true' }
fault = [{ kind = 'crash', target = 'db', at = '200ms', restart-after = '100ms' }]";
    let Some(dir) = scenario("battery", keys) else { return };
    let script = "if [ -e mark ]; then seq 9999 | cmp - d/f || exit 1; else touch mark; sync; mkdir d; seq 9999 >d/f; fi
echo up; exec sleep 99";
    dir.write("db.sh", script);
    assert!(!dir.line("sweep s.toml --seeds 0..4").exits(0).out.contains("known"));
    dir.line("sweep s.toml --seeds 0..4 --set service.db.dependency=false").exits(1);
}

#[test]
fn ready_dependency_gives_its_variable_and_its_port() {
    let Some(dir) = dir("use-redis", &["redis-server", "redis-cli"]) else { return };
    let keys = "service.cache.use = 'redis'
test.finally = \"sh -c 'redis-cli -u $REDIS_URL set a 7 && test $(redis-cli get a) = 7'\"";
    run(&dir, keys).exits(0);
    has(&run(&dir, &keys.replace("'redis'", "'redsi'")).exits(2).err, &["redis"]);
    has(&dir.line("new --from use/redis").exits(0).out, &["[service.redis]"]);
}

#[test]
fn new_application_passes_until_it_loses_its_index() {
    if !tools::has_postgres() || !tools::has_psycopg() {
        return;
    }
    let Some(dir) = dir("new-application", &[]) else { return };
    dir.line("new --application").exits(0);
    // Only Debian's Python has the driver.
    dir.write("shop/scenario.toml", dir.read("shop/scenario.toml").replace("python3", "/usr/bin/python3"));
    let run = "run shop/scenario.toml --set budget.time=2s \
        --set fault=[{kind=\"lost-reply\",target=\"api\",at=\"500ms\",for=\"1s\"}]";
    dir.line(run).exits(0);
    dir.write("shop/api.py", dir.read("shop/api.py").replace("SCHEMA += ", "# "));
    has(&dir.line(run).exits(1).out, &["charged twice"]);
}

#[test]
fn new_writes_the_skill_once() {
    let dir = TestDir::new("new-skill");
    dir.line("new --skill").exits(0);
    assert!(dir.read(".agents/skills/seedbed/SKILL.md").starts_with("---\nname: seedbed\n"));
    dir.line("new --skill").exits(2);
}
