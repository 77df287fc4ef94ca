//! The machine that a server without an image gets.

use super::{printed, run, scenario, texts};
use crate::binaries::has;

/// Python would not do, because a wrapper such as pyenv's passes on its own path.
#[test]
fn first_argument_is_the_typed_word() {
    let Some(dir) = scenario("word", "") else { return };
    let service = "[service.s]\ncommand = \"sh -c 'echo \\\\> $0; sleep 99'\"";
    assert_eq!(texts(&printed(&dir, service, "s-1")), ["sh"]);
}

#[test]
fn extended_attribute_survives_a_power_loss_only_after_a_sync() {
    let Some(dir) = scenario("extended", "") else { return };
    let script = "import os, time
if os.path.exists('object'): print('>', os.listxattr('object'))
else:
    file = os.open('object', os.O_CREAT)
    os.setxattr(file, 'user.synced', b'1'); os.fsync(file); os.fsync(os.open('.', 0))
    os.setxattr(file, 'user.late', b'1')
time.sleep(99)";
    dir.write("label.py", script);
    for (kind, names) in [("kill", "['user.late', 'user.synced']"), ("crash", "['user.synced']")] {
        let fault =
            format!("fault = [{{ kind = '{kind}', target = 's', at = '500ms', restart-after = '100ms' }}]");
        let keys = format!("{fault}\n[service.s]\ncommand = 'python3 -S label.py'");
        assert_eq!(texts(&printed(&dir, &keys, "s-1")), [names]);
    }
}

#[test]
fn complete_answer_is_ready_although_its_connection_stays_open() {
    let Some(dir) = scenario("keeps", "") else { return };
    let script = r"import socket
listener = socket.create_server(('', 80))
while True:
    with listener.accept()[0] as client:
        while client.recv(999): client.sendall(b'HTTP/1.1 200 OK\r\nContent-Length: 2\r\n\r\nok')";
    dir.write("keeps.py", script);
    run(&dir, "[service.s]\ncommand = 'python3 -S keeps.py'\nready = { port = 80, path = '/' }").exits(0);
}

#[test]
fn server_that_needs_fuse_or_a_packet_socket_is_not_blamed() {
    let Some(dir) = scenario("devices", "") else { return };
    for (request, gap) in [("os.open('/dev/fuse', 0)", "/dev/fuse"), ("socket.socket(17, 3)", "AF_PACKET")] {
        dir.write("need.py", format!("import os, socket\ntry: {request}\nexcept OSError: os._exit(1)"));
        let output = run(&dir, "[service.s]\ncommand = 'python3 -S need.py'").exits(3);
        let verdict = output.out.split("\nsimulated").next().unwrap_or_default();
        has(verdict, &[gap]);
    }
}
