//! Shrinking follows the evidence, and so needs few runs.

use super::scenario;
use crate::binaries::dir;

#[test]
fn one_late_fault_among_many_is_found_and_moved_to_the_start() {
    let keys = "service.a.command = \"sh -c 'mkdir lock && sleep 1000'\"
        fault = [
            { kind = 'slow-disk', target = 'a-1', every = '300ms', for = '100ms' },
            { kind = 'kill', target = 'a-1', at = '8s', restart-after = '500ms' },
        ]";
    let Some(dir) = scenario("shrink-late", keys) else { return };
    let shrink =
        |flags| dir.line(&format!("shrink s.toml --set budget.time=10s --json {flags}")).exits(1).json();
    let shrunk = shrink("--jobs 1 --max-runs 30");
    assert!(shrunk["before"]["faults"].as_u64() > Some(20), "{shrunk}");
    assert_eq!(shrunk["after"]["faults"], 1);
    assert!(shrunk["after"]["time"].as_u64() < Some(1_000_000_000), "{shrunk}");
    assert_eq!(shrink("--jobs 3 --max-runs 30"), shrunk);
}

#[test]
fn a_fault_that_harms_only_late_gives_way_to_one_that_harms_early() {
    // A kill harms the first replica within its first second, and the second after its fourth.
    let keys = r#"service.a = { replicas = 2, command = "sh {id}.sh" }
        cluster.files."1.sh" = "mkdir lock 2>&- && sleep 1 && rmdir lock && sleep 1000"
        cluster.files."2.sh" = "test ! -e lock && sleep 4 && mkdir lock && sleep 1000"
        cluster.files.read = '''{"type": "invoke", "f": "read"}
            {"type": "ok", "value": 0}
        '''
        test = { run = "sh -c 'while grep type read; do sleep 0.5; done'", history = "counter" }
        fault = [
            { kind = 'kill', target = 'a-1', at = '2s', restart-after = '100ms' },
            { kind = 'kill', target = 'a-2', at = '6s', restart-after = '100ms' },
        ]"#;
    let Some(dir) = scenario("shrink-replaced", keys) else { return };
    let shrunk = dir.line("shrink s.toml --set budget.time=8s --json").exits(1).json();
    assert!(shrunk["before"]["operations"].as_u64() > Some(10), "{shrunk}");
    assert!(shrunk["after"]["operations"].as_u64() <= Some(2), "{shrunk}");
}

#[test]
fn a_pause_that_harms_only_once_it_ends_is_shortened() {
    let keys = r#"service.a = { command = "/usr/bin/python3 late.py", ready = { port = 80 } }
        test = { run = "/usr/bin/python3 reader.py", history = "counter" }
        fault = [{ kind = 'pause', target = 'a-1', at = '150ms', for = '3s', clock = 'runs' }]"#;
    let Some(dir) = scenario("shrink-pause", keys) else { return };
    // The counter is always 0, but a slow answer says 1.
    let server = r#"
import socket, time
server = socket.create_server(("", 80))
while True:
    connection, _ = server.accept()
    start = time.monotonic()
    time.sleep(0.1)
    connection.send(b"1" if time.monotonic() - start > 0.35 else b"0")"#;
    let reader = r#"
import socket
while True:
    print('{"type": "invoke", "f": "read"}')
    print('{"type": "ok", "value": %d}' % int(socket.create_connection(("a", 80)).recv(1)))"#;
    dir.write("late.py", server);
    dir.write("reader.py", reader);
    let shrunk = dir.line("shrink s.toml --set budget.time=4s --json").exits(1).json();
    assert!(shrunk["after"]["time"].as_u64() < Some(1_000_000_000), "{shrunk}");
}

#[test]
fn a_lost_write_keeps_only_the_operations_of_its_finding() {
    let Some(dir) = dir("shrink-lost-write", &["redis-server"]) else { return };
    let lossy =
        "shrink real/redis --json --set cluster.options.appendfsync=no --set swarm={kinds=['crash'],on=1}";
    let shrunk = dir.line(lossy).exits(1).json();
    assert!(shrunk["before"]["operations"].as_u64() > Some(300), "{shrunk}");
    assert!(shrunk["after"]["operations"].as_u64() <= Some(3), "{shrunk}");
    assert!(shrunk["runs"].as_u64() < Some(80), "{shrunk}");
    for limit in [7, 12, 17] {
        assert_eq!(dir.line(&format!("{lossy} --max-runs {limit}")).json()["runs"], limit);
    }
}
