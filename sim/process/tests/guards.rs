//! A guest reaches nothing outside its run. Each test aims only at a file, socket or process that it has made.

use std::collections::BTreeSet;
use std::ffi::OsString;
use std::fs;
use std::io::ErrorKind;
use std::net::TcpListener;
use std::os::unix::fs::{MetadataExt, symlink};
use std::path::Path;
use std::process::{Command, Stdio};

use seedbed_process::Excess;

use crate::lab::Lab;

/// Prints the name of the error of each expression.
fn attempts(expressions: &[String]) -> String {
    let attempt = |it: &String| {
        format!("try: {it}; print('done')\nexcept OSError as e: print(errno.errorcode[e.errno])\n")
    };
    expressions
        .iter()
        .map(attempt)
        .fold("import errno, os, socket\n".to_owned(), |script, line| script + &line)
}

#[test]
fn guest_changes_no_file_of_the_host_and_has_its_own_tmp() {
    let Some(lab) = Lab::new(1) else { return };
    let [folder, hidden] =
        ["/var/tmp", "/tmp"].map(|at| tempfile::tempdir_in(at).expect("the folder should be created"));
    fs::write(folder.path().join("f"), "host").expect("the file should be written");
    fs::write(hidden.path().join("secret"), "host").expect("the file should be written");
    symlink(folder.path().join("f"), folder.path().join("link")).expect("the link should be created");
    symlink(hidden.path(), folder.path().join("to-hidden")).expect("the link should be created");
    let before = describe(folder.path());
    let at = folder.path().display();
    let hidden_at = hidden.path().display();
    let changes = [
        format!("assert open('{at}/f').read() == 'host'"),
        format!("open('{at}/link', 'r+').write('1')"),
        format!("os.symlink('{at}', 'own'); open('own/new', 'w')"),
        format!("open('/data/..{at}/f', 'a').write('2')"),
        format!("open(f\"/proc/self/fd/{{os.open('{at}/f', os.O_RDONLY)}}\", 'a').write('3')"),
        format!("os.link('{at}/f', 'hard'); assert open('hard').read() == '1ost23'"),
        format!("os.chmod('{at}/link', 0o600); os.utime('{at}/link', (1, 1))"),
        format!("os.truncate('{at}/f', 0)"),
        format!("os.rename('{at}/f', '/data/f')"),
        format!("os.unlink('{at}/link')"),
        format!("os.mkdir('{at}/d')"),
        format!("socket.socket(socket.AF_UNIX).bind('{at}/s')"),
        format!("assert not os.path.exists('{at}/to-hidden/secret')"),
        format!("os.mkdir('{hidden_at}'); open('{at}/to-hidden/own', 'w')"),
    ];
    assert_eq!(lab.run(&attempts(&changes)).lines, vec!["done"; changes.len()]);
    assert_eq!(describe(folder.path()), before);
    assert_eq!(describe(hidden.path()).len(), 1);
    assert_eq!(fs::read_to_string(folder.path().join("f")).expect("the file should exist"), "host");
}

/// Each name in a folder of the host, with its mode and the time of its last change.
fn describe(folder: &Path) -> BTreeSet<(OsString, u32, i64)> {
    let entry = |entry: fs::DirEntry| {
        let status = entry.metadata().expect("the entry should exist");
        (entry.file_name(), status.mode(), status.ctime_nsec())
    };
    fs::read_dir(folder).expect("the folder should exist").flatten().map(entry).collect()
}

#[test]
fn guest_reaches_no_socket_and_no_process_of_the_host() {
    let Some(lab) = Lab::new(1) else { return };
    let listener = TcpListener::bind("127.0.0.1:0").expect("a port should be free");
    let mut bystander = Command::new("cat").stdin(Stdio::piped()).spawn().expect("cat should start");
    let port = listener.local_addr().expect("the listener should have an address").port();
    let run = lab.run(&attempts(&[
        format!("socket.create_connection(('127.0.0.1', {port}))"),
        format!("os.kill({}, 9)", bystander.id()),
        format!("open('/proc/{}/cmdline')", bystander.id()),
    ]));
    assert_eq!(run.lines, ["ECONNREFUSED", "ESRCH", "ENOENT"]);
    listener.set_nonblocking(true).expect("the listener should be open");
    assert_eq!(listener.accept().err().map(|error| error.kind()), Some(ErrorKind::WouldBlock));
    drop(bystander.stdin.take());
    assert!(bystander.wait().expect("cat should end").success());
}

#[test]
fn guest_that_passes_a_limit_halts_its_machine() {
    let excess = |script| Lab::new(1).map(|lab| lab.run(script).excess);
    let Some(spin) = excess("while True: pass") else { return };
    assert!(matches!(spin, Some(Excess::Spin { thread: 2, address }) if address > 0), "{spin:?}");
    let threads = "import threading, time\nthreading.stack_size(65536)\nwhile True: threading.Thread(target=time.sleep, args=[99]).start()";
    assert_eq!(excess(threads), Some(Some(Excess::Threads(1024))));
    // The table of a sparse file's holes counts, and the holes do not.
    let sparse = "import os\nopen('f', 'w').truncate(5 << 30)\nfor _ in range(9999): os.getppid()";
    assert_eq!(excess(sparse), Some(None));
    let files = "import os\nfor name in range(130): open(str(name), 'w').truncate(4 << 30)\nfor _ in range(9999): os.getppid()";
    assert_eq!(excess(files), Some(Some(Excess::Files(4 << 30))));
}
