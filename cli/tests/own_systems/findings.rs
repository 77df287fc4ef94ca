//! One finding for each cause, and its fate from one search to the next.

use serde_json::{Value, json};

use super::{run, scenario, write};
use crate::binaries::has;
use crate::browser::Browser;
use crate::command::TestDir;

/// After a restart, it dies of one of the bugs in the file `$1`, or stays up.
const SERVICE: &str = r#"
[ -e started ] || { touch started; exec sleep 999; }
id=$(od -An -N2 -tu2 /dev/urandom)
bug=$(sed -n "$((id % 4 + 1))p" "$1")
[ -n "$bug" ] || exec sleep 999
echo "$(date +%T.%N) [$$] fatal: order $id at 0x7f$((id)) $bug" >&2
exit 1
"#;

const TWO_SERVICES: &str = "service.api.command = 'sh service.sh api.bugs'
service.ledger.command = 'sh service.sh ledger.bugs'
test.run = 'sleep 2'
swarm = { kinds = ['kill', 'clock-jump'], every = '1500ms', for = '100ms' }";

fn six_bugs(name: &str) -> Option<TestDir> {
    let dir = scenario(name, TWO_SERVICES)?;
    dir.write("service.sh", SERVICE);
    dir.write("api.bugs", "has no owner\nwas paid twice\nis too old\n");
    dir.write("ledger.bugs", "has no owner\nis not in the index\nhas a <b>wrong sum\n");
    Some(dir)
}

/// The value of a field in each item of a list, in order.
fn all(list: &Value, pointer: &str) -> Vec<String> {
    let text = |item: &Value| item.pointer(pointer).and_then(Value::as_str).expect(pointer).to_owned();
    let mut texts = Vec::from_iter(list.as_array().expect("a list").iter().map(text));
    texts.sort();
    texts
}

#[test]
fn six_bugs_are_six_findings_and_a_later_page_tells_their_fates() {
    let Some(dir) = six_bugs("six-bugs") else { return };
    let sweep = "sweep s.toml --seeds 0..60 --report page.html --json";
    let first = dir.line(sweep).exits(1);
    let bugs = [
        "api/fatal: order # at # has no owner",
        "api/fatal: order # at # is too old",
        "api/fatal: order # at # was paid twice",
        "ledger/fatal: order # at # has a <b>wrong sum",
        "ledger/fatal: order # at # has no owner",
        "ledger/fatal: order # at # is not in the index",
    ];
    let signatures = bugs.map(|bug| format!("node-stopped/1/{bug}"));
    assert_eq!(all(&first.json()["causes"], "/findings/0/full_signature"), signatures);
    assert_eq!(all(&first.json()["causes"], "/faults/0/action/kind"), ["kill"; 6]);
    assert_eq!(first.err.matches("\n  finding node-stopped/1/").count(), 6, "{}", first.err);

    dir.write("api.bugs", "has no owner\n\nis too old\nlacks its lock\n");
    let summary = dir.0.join("summary.md");
    let mut second = dir.command(&Vec::from_iter(sweep.split(' ')));
    let second = second.env("GITHUB_ACTIONS", "true").env("GITHUB_STEP_SUMMARY", &summary).output();
    let second = crate::command::CommandOutput::from(second.expect("seedbed should start")).exits(1);
    let changes = "1 new, 5 continuing, 1 gone";
    has(&second.err, &[changes, &format!("gone {}", signatures[2])]);
    has(&dir.read("summary.md"), &[changes, "<td>new</td>", "a &lt;b&gt;wrong sum</td>"]);
    assert!(dir.only_file("runs/findings/gone").ends_with(".json"));

    let Some(mut browser) = Browser::start() else { return };
    browser.open(&dir.0.join("page.html"));
    browser.shows("header", changes);
    assert_eq!(browser.eval("document.querySelectorAll('.finding').length"), 7);
    assert_eq!(browser.eval("document.querySelectorAll('.finding h3 b').length"), 0);
    browser.follow(".finding a");
    browser.shows(".cause", "passes without");
}

#[test]
fn finding_that_a_sweep_misses_continues_while_its_replay_fails() {
    let Some(dir) = six_bugs("rare") else { return };
    let found = dir.line("hunt s.toml --runs 200 --report page.html --out night-1 --json").exits(1).json();
    assert_eq!(found["causes"][0]["status"], Value::Null);
    // Few faults are drawn here, so the sweep itself passes.
    let tally = |seed: &u64| dir.line(&format!("run s.toml --seed {seed}")).code == 0;
    let seed = (0..20).find(tally).expect("a seed should pass");
    let later =
        format!("sweep s.toml --seeds {seed} --report page.html --out night-2 --since night-1 --json");
    assert_eq!(all(&dir.line(&later).exits(0).json()["absent_findings"], "/status"), ["continuing"]);
    dir.only_file("night-1/findings");
    dir.only_file("night-2/findings");
    has(&dir.line("sweep s.toml --seeds 0 --report page.html --since nowhere").exits(2).err, &["no folder"]);
}

#[test]
fn earlier_finding_is_not_gone_while_a_new_one_hides_it() {
    let Some(dir) = scenario("hidden", "service.a.command = 'sh a.sh'\ntest.run = 'sleep 2'") else { return };
    let sweep = || dir.line("sweep s.toml --seeds 0..2 --report page.html --json").exits(1).json();
    dir.write("a.sh", "sleep 1.5; echo 'fatal: late' >&2; exit 1");
    sweep();
    dir.write("a.sh", "sleep 0.5; echo 'fatal: early' >&2; exit 1");
    assert_eq!(all(&sweep()["absent_findings"], "/status"), ["undecided"]);
}

#[test]
fn released_signature_still_matches_in_known_findings_replays_and_json() {
    let Some(dir) = scenario("released-signature", "test.run = 'sh go.sh'") else { return };
    dir.write("go.sh", "echo '--- FAIL: TestPays (0.00s)'; echo FAIL; exit 1");
    let sweep = dir.line("sweep s.toml --seeds 0..2 --json").exits(1).json();
    assert_eq!(sweep["scenarios"][0]["tally"]["findings"]["test/run/FAIL"]["seeds"], 2);
    assert_eq!(sweep["causes"][0]["findings"][0]["full_signature"], "test/run/TestPays");
    let path = sweep["scenarios"][0]["replays"]["test/run/FAIL"]["0"].as_str().expect("a replay");
    let mut replay: Value = serde_json::from_str(&dir.read(path)).expect("a replay is JSON");
    assert_eq!(replay["verdict"]["violation"]["signature"], "test/run/FAIL");
    replay.as_object_mut().and_then(|fields| fields.remove("full_signature")).expect("a full signature");
    dir.write("old.json", replay.to_string());
    has(&dir.line("replay old.json --allow-commands").exits(1).out, &["reproduced"]);
    let still = dir.line("replay old.json --allow-commands --expect pass").exits(1).out;
    assert!(still.trim_end().ends_with("verdict     A test command failed"), "{still}");
    for (signature, runs) in [("test/run/FAIL", 1), ("test/run/TestPays", 1), ("test/run/TestRefunds", 0)] {
        write(&dir, &format!("test.run = 'sh go.sh'\n[[known]]\nreason = 'r'\nsignature = '{signature}'"));
        let sweep = dir.line("sweep s.toml --seeds 0 --json").json();
        assert_eq!(sweep["scenarios"][0]["known_findings"][0]["runs"], json!(runs), "{signature}");
    }
}

#[test]
fn crash_keeps_its_stack_and_a_warning_is_no_error() {
    let Some(dir) = scenario("stack", "") else { return };
    dir.write("a.py", "import atexit, time\natexit.register(print, '\\n'.join('bye' * 9))\ndef poll(): {}['job-7']\ntime.sleep(1)\npoll()");
    let out = run(&dir, "service.a.command = '/usr/bin/python3 a.py'\ntest.run = 'sleep 2'").exits(1).out;
    has(&out, &["signature node-stopped/1/a/KeyError, in poll", "line 3, in poll"]);

    let out = run(
        &dir,
        "service.a.command = '/usr/bin/python3 -c \"import ctypes, time; time.sleep(1); ctypes.string_at(8)\"'\ntest.run = 'sleep 2'",
    );
    has(&out.exits(1).out, &["signature node-stopped/SIGSEGV/a/a crash"]);

    let warns = "test.run = 'false'\nservice.a.command = \"sh -c 'echo WARNING a save may fail; sleep 9'\"";
    assert!(!run(&dir, warns).exits(1).out.contains("the last error"));
}

#[test]
fn junit_report_names_the_failed_test() {
    let Some(dir) = scenario("junit-name", "") else { return };
    dir.write("t.sh", "echo '<testcase name=\"pays\"><failure message=\"paid twice\"/>' >r.xml; echo 'error: 1 failed'; exit 1");
    has(&run(&dir, "test.run = 'sh t.sh'").exits(1).out, &["signature test/run/pays/paid twice"]);
}

#[test]
fn run_at_its_limit_says_what_each_service_is_doing() {
    let service = "command = \"sh -c 'echo no peer yet; while :; do sleep 0.001; done'\", ready.port = 9, ready-within = '9h'";
    let Some(dir) = scenario("slow-start", &format!("service.a = {{ {service} }}\ntest.run = 'true'")) else {
        return;
    };
    has(
        &dir.line("run s.toml --timeout 3s").exits(3).out,
        &["a-1 is not ready; it last printed: no peer yet"],
    );
}

/// Fails for one of the users in its arguments, or for its own reason in the same function.
const LOCKS: &str = "import random, sys
def lock(user):
    if user == 'index': raise ValueError('account index is still locked by a transfer')
    raise ValueError(f'account {user} is still locked by a transfer')
if sys.argv[1:]: lock(random.choice(sys.argv[1:]))
";

#[test]
fn errors_with_one_stack_and_other_names_are_one_finding() {
    let Some(dir) = scenario("names", "") else { return };
    dir.write("locks.py", LOCKS);
    let sweep = |users: &str| {
        dir.write("users", users);
        write(&dir, "test.run = \"sh -c '/usr/bin/python3 {here}/locks.py $(cat {here}/users)'\"");
        dir.line("sweep s.toml --seeds 0..12 --report page.html").out
    };
    let first = sweep("ann bob index");
    assert_eq!(first.matches("\n  finding ").count(), 2, "{first}");
    assert_eq!(first.matches("in other words").count(), 1, "{first}");
    has(&sweep("eve kim index"), &["0 new, 2 continuing, 0 gone"]);
    has(&sweep(""), &["0 new, 0 continuing, 2 gone"]);
}

/// Two places make the same call, which fails with one of two errors.
const CALLS: &str = "import random
def send(): raise random.choice([TimeoutError('no reply came'), ConnectionError('the peer has reset the link')])
def query(): send()
def poll(): query()
def pay(): query()
random.choice([poll, pay])()
";

#[test]
fn errors_of_one_call_are_one_finding() {
    let Some(dir) = scenario("one-call", "test.run = '/usr/bin/python3 -S calls.py'") else { return };
    let findings = |program: &str| {
        dir.write("calls.py", program);
        dir.line("sweep s.toml --seeds 0..8").exits(1).out.matches("\n  finding ").count()
    };
    assert_eq!(findings(&CALLS.replace("[poll, pay]", "[poll]")), 1);
    let own_errors = CALLS.replace("random.choice([Time", "([Time").replace("link')])", "link')])[index]");
    let own_errors =
        own_errors.replace("random.choice([poll, pay])", "index = random.randrange(2)\n[poll, pay][index]");
    assert_eq!(findings(&own_errors), 2);

    let shallow = CALLS.replace("random.choice([poll, pay])", "import time; time.sleep(0.5); query");
    assert_eq!(findings(&shallow), 2);
    write(&dir, "service.a.command = '/usr/bin/python3 -S calls.py'\ntest.run = 'sleep 2'");
    assert_eq!(findings(&shallow), 1);
}

/// The server dies of the user that it is sent, or of one of two files.
const USERS: &str = "import random, socket, sys, time
if sys.argv[1] == 'test':
    socket.create_connection(('a', 7000)).sendall(b'pool ' + random.choice([b'ann', b'bob', b'eve', b'kim']))
    sys.exit(time.sleep(1))
server = socket.create_server(('', 7000))
print('up', flush=True)
user = server.accept()[0].recv(9).decode()[5:]
sys.exit(random.choice([f'fatal: no pool for {user}', 'fatal: no pool for index', 'fatal: no pool for lock']))
";

#[test]
fn errors_whose_names_came_in_messages_are_one_finding() {
    let keys = "service.a = { command = '/usr/bin/python3 u.py a', ready.output = 'up' }
test.run = '/usr/bin/python3 u.py test'";
    let Some(dir) = scenario("sent-names", keys) else { return };
    dir.write("u.py", USERS);
    let out = dir.line("sweep s.toml --seeds 0..24 --max-failures 4").exits(1).out;
    assert_eq!(out.matches("\n  finding ").count(), 3, "{out}");
    has(&out, &["in other words", "seeds 0..24 are done"]);
}
