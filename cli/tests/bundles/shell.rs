//! `replay --shell`.

use std::fs::File;

use crate::binaries::{dir, has};
use crate::command::{CommandOutput, TestDir};

/// `server` counts the datagrams that `sender` sends once a second, and answers with the count.
const PROGRAM: &str = "import socket, sys, time
udp, count = socket.socket(type=socket.SOCK_DGRAM), 0
if sys.argv[1] == 'serve':
    udp.bind(('', 9))
    while True:
        request, peer = udp.recvfrom(9)
        count += request == b'add'
        udp.sendto(b'%d' % count, peer)
elif sys.argv[1] == 'ask':
    udp.sendto(b'ask', ('server', 9))
    print(udp.recv(9).decode())
else:
    for _ in range(9):
        time.sleep(1)
        udp.sendto(b'add', ('server', 9))";

const SCENARIO: &str = "name = 's'
service.server.command = '/usr/bin/python3 -S app.py serve'
service.server.environment.ASK = '/usr/bin/python3 -S {here}/app.py ask'
service.sender.command = '/usr/bin/python3 -S app.py send'
budget.time = '20s'
fault = [
    { kind = 'pause', target = 'server', at = '4s', for = '1s' },
    { kind = 'kill', target = 'server', at = '6s', restart-after = '1s' },
]";

fn shell(dir: &TestDir, node: &str, until: &str, input: &str) -> CommandOutput {
    dir.write("input", input);
    let mut command = dir.command(&["replay", &dir.only_file("runs"), "--allow-commands"]);
    command.args(["--shell", node, "--until", until]);
    command.stdin(File::open(dir.0.join("input")).expect("the input should exist"));
    command.output().expect("seedbed should start").into()
}

#[test]
fn shell_sees_its_node_as_it_was() {
    let Some(dir) = dir("shell", &[]) else { return };
    dir.write("app.py", PROGRAM);
    dir.write("s.toml", SCENARIO);
    dir.line("sweep s.toml --seeds 0..1").exits(1);
    let saved = dir.read(&dir.only_file("runs"));

    assert_eq!(shell(&dir, "server", "1500ms", "$ASK").exits(0).out, "1\n");
    // Neither the later datagrams nor the later faults reach it.
    assert_eq!(shell(&dir, "server", "2500ms", "$ASK\nsleep 9\n$ASK\n").exits(0).out, "2\n2\n");
    has(&shell(&dir, "server", "1s", "echo why >&2; exit 5").exits(2).err, &["why", "status 5"]);
    has(&shell(&dir, "sender", "1s", "sleep 99").exits(2).err, &["60 simulated seconds"]);
    for until in ["4500ms", "6500ms"] {
        has(&shell(&dir, "server", until, "").exits(2).err, &["down or paused"]);
    }
    has(&shell(&dir, "nobody", "1s", "").exits(2).err, &["no node `nobody`", "sender"]);
    has(
        &dir.line("replay @replays/read-without-quorum.json --shell n1").exits(2).err,
        &["run Linux programs"],
    );
    dir.write("app.py", format!("{PROGRAM}\n"));
    has(&shell(&dir, "server", "1s", "").exits(0).err, &["app.py has changed"]);
    assert_eq!(dir.read(&dir.only_file("runs")), saved);
}

#[test]
fn shell_opens_among_clients_and_sees_no_password_of_the_host() {
    let Some(dir) = dir("shell-clients", &[]) else { return };
    let failing = "--set swarm.on=0 --set check.liveness={after-heal=\"1s\",operations=9999}";
    dir.line(&format!("sweep store.toml --seeds 0..1 {failing}")).exits(1);
    has(&shell(&dir, "n1", "3s", "sleep 3; ls; test ! -e /etc/shadow").exits(0).out, &["k00"]);
}
