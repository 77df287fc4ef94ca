//! Failures that a careless test does not turn into an exit status.

use super::{run, scenario, write};
use crate::binaries::has;

/// Answers `/health`. Its argument says what it does with other paths.
const API: &str = r#"
import socket, sys
listener, peers = socket.create_server(("", 80)), []
while True:
    peers.append(listener.accept()[0])
    status = "200" if b"health" in peers[-1].recv(99) else sys.argv[1]
    if status != "hang": peers[-1].send(b"HTTP/1.1 %s X\r\n\r\n" % status.encode())"#;

/// Requests these paths in turn, and ignores all errors.
const GET: &str = r#"
import socket, sys
for path in sys.argv[1:] * 4:
    peer = socket.create_connection(("api", 80), timeout=0.3)
    peer.send(b"GET /%s HTTP/1.1\r\n\r\n" % path.encode())
    try: peer.recv(99)
    except OSError: pass"#;

#[test]
fn passing_command_that_prints_a_failure_gets_a_warning() {
    let Some(dir) = scenario("complaints", "") else { return };
    for (key, line, is_warned) in [
        ("run", "AssertionError", true),
        ("run", "3 orders are missing", true),
        ("run", "0 orders are missing", false),
        ("run", "passed: false", true),
        ("run", "missing: false", false),
        ("run", "1/2 passed", true),
        ("run", "2 of 2 tests passed", false),
        ("run", "request failed", false),
        ("finally", "request failed", true),
        ("finally", "last write: BUSY", true),
        ("finally", "no reply from db", true),
    ] {
        let out = run(&dir, &format!("test.{key} = 'echo {line}'")).exits(0).out;
        assert_eq!(
            out.contains(&format!("`test.{key}` did not fail, but printed: {line}")),
            is_warned,
            "{out}"
        );
    }
    let thread = "service.a.command = 'sh -c \"echo Exception in thread w; sleep 99\"'";
    has(&run(&dir, thread).exits(0).out, &["a-1 stayed up, but printed: Exception in thread w"]);
}

#[test]
fn child_that_fails_unnoticed_gets_a_warning() {
    let Some(dir) = scenario("children", "") else { return };
    dir.write("bad.py", "raise SystemExit(3)");
    let piped = "test.finally = 'sh -c \"/usr/bin/python3 -S {here}/bad.py | cat\"'";
    has(&run(&dir, piped).exits(0).out, &["a process on test failed unnoticed: bad.py exited with status 3"]);
    let behind = "service.a.command = 'sh -c \"/usr/bin/python3 -S {here}/bad.py & sleep 99\"'";
    has(&run(&dir, behind).exits(0).out, &["a process on a-1 failed unnoticed"]);
    dir.write("check.sh", "sleep 0.5; exit 4");
    let lossy =
        "fault = [{ kind = 'loss', at = '0s', for = '1s' }]\ntest.run = 'sh -c \"sh {here}/check.sh | cat\"'";
    has(&run(&dir, lossy).exits(0).out, &["failed unnoticed: check.sh exited with status 4"]);
    dir.write(
        "again.sh",
        "/usr/bin/python3 -S -c 'raise SystemExit(3)'; grep x /dev/null; /usr/bin/python3 -S -c ''; true",
    );
    assert!(!run(&dir, "test.finally = 'sh again.sh'").exits(0).out.contains("unnoticed"));
    // Erlang ends the workers of its resolver in this way.
    dir.write("ends.sh", "sleep 9 & sleep 0.1; kill -USR1 $!; wait");
    assert!(!run(&dir, "test.finally = 'sh ends.sh'").exits(0).out.contains("unnoticed"));
}

#[test]
fn errors_and_missing_answers_without_a_fault_get_a_warning() {
    let Some(dir) = scenario("error-answers", "") else { return };
    dir.write("api.py", API);
    dir.write("get.py", GET);
    let out = |status: &str, paths: &str| {
        let api =
            format!("service.api = {{ command = '/usr/bin/python3 -S api.py {status}', ready.port = 80 }}");
        run(&dir, &format!("{api}\ntest.finally = '/usr/bin/python3 -S get.py {paths}'")).exits(0).out
    };
    has(
        &out("503", "item health"),
        &["api-1 answered with errors while no fault was in force: HTTP/1.1 503"],
    );
    has(&out("hang", "item item health"), &["api-1 left calls unanswered"]);
    has(&out("429", "item health"), &["api-1 answered with errors"]);
    has(&out("404", "item"), &["api-1 answered with errors"]);
    for healthy in [out("404", "item health"), out("200", "item health")] {
        assert!(!healthy.contains("warning     api"), "{healthy}");
    }
}

#[test]
fn dropped_requests_of_any_protocol_get_a_warning() {
    let Some(dir) = scenario("dropped-requests", "") else { return };
    let server = r#"
import socket, time
listener, peers = socket.create_server(("", 80)), []
while True:
    peers.append(listener.accept()[0])
    request = peers[-1].recv(9)
    if request in (b"read", b"follow"): peers[-1].send(b"1")
    if request == b"follow": peers[-1].recv(9)
    if request != b"hang": peers[-1].close()"#;
    let client = r#"
import socket, sys
for request in [sys.argv[1], "read"] * 4:
    with socket.create_connection(("a", 80), timeout=0.3) as peer:
        peer.send(request.encode())
        if request == "follow": peer.recv(9); peer.send(b"ack")
        try: request == "notify" or peer.recv(9)
        except OSError: pass"#;
    dir.write("drops.py", server);
    dir.write("asks.py", client);
    for (request, is_warned) in [("hang", true), ("close", true), ("notify", false), ("follow", false)] {
        let service = "service.a = { command = '/usr/bin/python3 -S drops.py', ready.port = 80 }";
        let keys = format!("{service}\ntest.finally = '/usr/bin/python3 -S asks.py {request}'");
        let out = run(&dir, &keys).exits(0).out;
        assert_eq!(out.contains("a-1 left calls unanswered on port 80"), is_warned, "{request}: {out}");
    }
}

#[test]
fn loop_whose_attempts_run_out_gets_a_warning() {
    let Some(dir) = scenario("retries", "") else { return };
    dir.write("await.sh", "for i in 1 2 3 4 5; do echo $i | grep -q $1 && break; sleep 0.1; done");
    let out = |awaited: &str| run(&dir, &format!("test.finally = 'sh await.sh {awaited}'")).exits(0).out;
    has(&out("6"), &["failed unnoticed: grep exited with status 1"]);
    assert!(!out("5").contains("unnoticed"));
}

#[test]
fn verdict_in_a_file_gets_a_warning() {
    let Some(dir) = scenario("unread-files", "") else { return };
    for (line, is_warned) in [
        ("audit FAILED", true),
        ("0 FAILED", false),
        (r#"{"passed": false}"#, true),
        (r#"{"antithesis_assert": {}}"#, true),
        ("all is well", false),
    ] {
        dir.write("report.sh", format!("echo '{line}' > /tmp/report"));
        let out = run(&dir, "test.finally = 'sh report.sh'").exits(0).out;
        assert_eq!(out.contains("no check reads /tmp/report, which says"), is_warned, "{line}: {out}");
    }
}

#[test]
fn each_port_must_answer() {
    let Some(dir) = scenario("ports", "") else { return };
    let server = r#"
import socket, time
tcp, udp = socket.create_server(("", 81)), socket.socket(type=socket.SOCK_DGRAM)
udp.bind(("", 53))
udp.sendto(b"hi", udp.recvfrom(9)[1])
while True: tcp.accept()[0].send(b"hi")"#;
    let client = r#"
import socket, time
udp = socket.socket(type=socket.SOCK_DGRAM)
for _ in range(5):
    udp.sendto(b"hi", ("a", 53)); socket.socket().connect_ex(("a", 80)); time.sleep(0.1)
    socket.create_connection(("a", 81)).recv(2)"#;
    dir.write("ports.py", server);
    dir.write("calls.py", client);
    let keys =
        "service.a.command = '/usr/bin/python3 -S ports.py'\ntest.run = '/usr/bin/python3 -S calls.py'";
    let out = run(&dir, keys).exits(0).out;
    has(&out, &["a-1 left calls unanswered on port 53", "a-1 left calls unanswered on port 80", "a was up"]);
    assert!(!out.contains("port 81"), "{out}");
}

#[test]
fn server_that_stops_listening_or_quits_gets_a_warning() {
    let Some(dir) = scenario("not-listening", "") else { return };
    dir.write("api.py", API);
    let kill = "fault = [{ kind = 'kill', target = 'a-2', at = '1s', restart-after = '10ms' }]";
    let stuck = "'sh -c \"mkdir pid || sleep 99; /usr/bin/python3 -S {here}/api.py 200\"'";
    let keys = format!("{kill}\nservice.a = {{ replicas = 2, command = {stuck} }}");
    has(&run(&dir, &keys).exits(0).out, &["a-2 did not listen again"]);
    dir.write("local.py", API.replace(r#"("", 80)"#, r#"("localhost", 80)"#));
    let local = stuck.replace("sleep 99", "/usr/bin/python3 -S {here}/local.py 200");
    has(&run(&dir, &keys.replace(stuck, &local)).exits(0).out, &["a-2 did not listen again"]);
    let quits = "service.a = { command = 'sleep 1', restart = 'on-failure' }";
    has(&run(&dir, quits).exits(0).out, &["a-1 exited with status 0"]);
}

#[test]
fn some_seed_waits_for_a_run_that_is_too_slow() {
    let Some(dir) = scenario("slow-run", "") else { return };
    let sweep = |script: &str| {
        write(&dir, &format!("test = {{ run = 'sh -c \"{script}\"', finally = 'true' }}"));
        dir.line("sweep s.toml --seeds 0..5")
    };
    has(&sweep("sleep 30; exit 1").exits(1).out, &["finding test/run: 1 seed"]);
    has(&sweep("sleep 30").exits(0).out, &["in 4 of 5 passing runs, `test.run` was stopped before its end"]);
    assert!(!sweep("sleep 9999").exits(0).out.contains("was stopped"));
    has(&sweep("sleep 9999 > notes").exits(0).out, &["stopped before it wrote to /data/notes"]);
}

#[test]
fn test_that_survives_the_loss_of_all_data_gets_a_warning() {
    let Some(dir) = scenario("control", "") else { return };
    let counter = r#"
import itertools, socket
listener = socket.create_server(("", 80))
for count in itertools.count(1): listener.accept()[0].send(b"%d" % count)"#;
    dir.write("counter.py", counter);
    dir.write("next.py", "import socket; print(int(socket.create_connection(('a', 80)).recv(9)))");
    dir.write("audit.sh", "test $(/usr/bin/python3 -S $1) = 2; test $? = 0 || test $2 = careless");
    for (style, is_blind) in [("careful", false), ("careless", true)] {
        let test = format!("first = '/usr/bin/python3 -S next.py', finally = 'sh audit.sh next.py {style}'");
        write(&dir, &format!("service.a.command = '/usr/bin/python3 -S counter.py'\ntest = {{ {test} }}"));
        let out = dir.line("sweep s.toml --seeds 0..2").exits(0).out;
        assert_eq!(out.contains("warning: the test does not notice lost data"), is_blind, "{out}");
    }
}

#[test]
fn broad_known_finding_shows_what_it_accepts() {
    let Some(dir) = scenario("broad-known", "") else { return };
    let sweep = |signature: &str| {
        let known = format!("[[known]]\nreason = 'It times out.'\nsignature = '{signature}'");
        write(&dir, &format!("test.first = 'sh -c \"echo error: orders lost; false\"'\n{known}"));
        dir.line("sweep s.toml --seeds 0..2").exits(3).out
    };
    has(&sweep("test/first"), &["is so broad that it may hide others", "status 1: error: orders lost"]);
    assert!(!sweep("test/first/error: orders lost").contains("so broad"));

    let service = "service.a.command = 'sh -c \"mkdir pid && sleep 99\"'";
    let kill = "fault = [{ kind = 'kill', target = 'a-1', at = '1s', restart-after = '10ms' }]";
    let known = "known = [{ reason = 'Kills happen.', signature = 'node-stopped', fault = 'kill' }]";
    write(&dir, &format!("{service}\n{kill}\n{known}"));
    has(&dir.line("sweep s.toml --seeds 0..2").exits(3).out, &["is so broad"]);
}

#[test]
fn repeated_errors_of_the_load_get_a_warning_unless_a_fault_explains_them() {
    let Some(dir) = scenario("load-errors", "") else { return };
    dir.write("load.sh", "sleep 0.1; for i in 1 2 3; do echo $1 $2; done");
    let loss = "fault = [{ kind = 'loss', at = '0s', for = '1s' }]";
    for (line, faults, is_warned) in
        [("request failed", "", true), ("ok: false", "", true), ("request failed", loss, false)]
    {
        let out = run(&dir, &format!("{faults}\ntest.run = 'sh load.sh {line}'")).exits(0).out;
        assert_eq!(out.contains(&format!("did not fail, but printed: {line}")), is_warned, "{out}");
    }
}

#[test]
fn history_that_nothing_checks_gets_a_warning() {
    let Some(dir) = scenario("unread-history", "") else { return };
    let events = r#"echo '{"type":"invoke","f":"write","key":1,"value":1}'; echo '{"type":"ok"}'"#;
    dir.write("load.sh", events);
    for (key, is_warned) in [("", true), ("test.history = 'register'", false)] {
        let out = run(&dir, &format!("test.run = 'sh load.sh'\n{key}")).exits(0).out;
        assert_eq!(out.contains("`test.run` printed a history that nothing checks"), is_warned, "{out}");
    }
}

#[test]
fn subscriber_that_never_reconnects_gets_a_warning() {
    let Some(dir) = scenario("reconnections", "") else { return };
    let feed = r#"
import socket, time
peer = socket.create_server(("", 80)).accept()[0]
while True: peer.send(b"news"); time.sleep(0.1)"#;
    let subscriber = r#"
import socket, sys, time
for _ in range(int(sys.argv[1])):
    time.sleep(0.2)
    try:
        peer = socket.create_connection(("feed", 80))
        while peer.recv(9): pass
    except OSError: pass
while True:
    time.sleep(0.2)
    try: peer.send(b"ping")
    except OSError: pass"#;
    dir.write("feed.py", feed);
    dir.write("subscriber.py", subscriber);
    for (attempts, is_warned) in [(1, true), (9, false)] {
        let keys = format!(
            "fault = [{{ kind = 'kill', target = 'feed-1', at = '1s', restart-after = '10ms' }}]
            service.feed = {{ command = '/usr/bin/python3 -S feed.py', restart = 'always' }}
            service.reader.command = '/usr/bin/python3 -S subscriber.py {attempts}'"
        );
        let out = run(&dir, &keys).exits(0).out;
        assert_eq!(out.contains("reader did not connect to feed again"), is_warned, "{out}");
    }
}

#[test]
fn server_with_a_connection_for_each_request_has_none_to_lose() {
    let Some(dir) = scenario("brief-connections", "") else { return };
    let gateway = r#"
import socket
listener = socket.create_server(("", 80))
while True:
    peer = listener.accept()[0]
    if peer.recv(9) == b"item": socket.create_connection(("api", 80)).send(b"GET /item")
    peer.send(b"done")"#;
    dir.write("api.py", API);
    dir.write("gateway.py", gateway);
    dir.write(
        "ask.py",
        "import socket, sys; socket.create_connection(('front', 80)).send(sys.argv[1].encode())",
    );
    let keys = "fault = [{ kind = 'kill', target = 'api-1', at = '1s', restart-after = '10ms' }]
        service.api = { command = '/usr/bin/python3 -S api.py 200', ready.port = 80, restart = 'always' }
        service.front = { command = '/usr/bin/python3 -S gateway.py', ready.port = 80 }
        test.run = ['/usr/bin/python3 -S ask.py item', 'sleep 1.5']
        test.finally = '/usr/bin/python3 -S ask.py health'";
    let out = run(&dir, keys).exits(0).out;
    assert!(out.contains("kill api-1") && !out.contains("did not connect"), "{out}");
}
