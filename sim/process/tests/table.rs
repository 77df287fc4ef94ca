//! The things that derive from the table of calls: traces, fault points, statuses and the filter.

use std::cell::RefCell;
use std::rc::Rc;

use seedbed_process::Exit;

use crate::lab::Lab;

/// The trace of a script's calls.
fn trace(lab: &Lab, script: &str) -> String {
    let text = Rc::new(RefCell::new(String::new()));
    let sink = Rc::clone(&text);
    lab.world.set_trace(Box::new(move |line| sink.borrow_mut().extend([line, "\n"])));
    let run = lab.run(script);
    assert_eq!(run.exit, Some(Exit::Status(0)), "{run:?}");
    text.take()
}

#[test]
fn trace_shows_each_argument_by_its_type() {
    let Some(lab) = Lab::new(1) else { return };
    let script = "
import os, signal, socket
os.mkdir('d', 0o750, dir_fd=os.open('.', os.O_RDONLY))
os.close(3)
f = os.open('d/f', os.O_RDWR | os.O_CREAT)
os.writev(f, [b'one', b'two'])
os.pread(f, 99, 2)
os.pipe()
socket.socket().bind(('127.0.0.1', 7000))
os.kill(os.getpid(), signal.SIGCHLD)";
    let trace = trace(&lab, script);
    for line in [
        r#"mkdirat(3, "d", 0750) = 0"#,
        r#"openat(AT_FDCWD, "d/f", O_RDWR|O_CLOEXEC|O_CREAT, 0777) = 3"#,
        r#"writev(3, ["one", "two"], 2) = 6"#,
        r#"pread64(3, "etwo", 99, 2) = 4"#,
        "pipe2([4, 5], 0x80000) = 0",
        "socket(AF_INET, SOCK_STREAM, 0) = 6",
        "bind(6, {AF_INET, 127.0.0.1:7000}, 16) = 0",
        "kill(2, SIGCHLD) = 0",
    ] {
        assert!(trace.contains(line), "the trace lacks {line}:\n{trace}");
    }
}

#[test]
fn only_announced_effects_on_the_disk_are_fault_points() {
    let Some(lab) = Lab::new(1) else { return };
    let script = "
import ctypes, mmap, os
f = os.open('a', os.O_RDWR | os.O_CREAT | os.O_TRUNC)
os.write(f, b'x')
os.ftruncate(f, 9)
os.fsync(f)
mmap.mmap(f, 9).flush()
os.sync()
ctypes.CDLL(None).syncfs(f)
os.pwritev(f, [b'x'], 0, os.RWF_DSYNC)
os.mkdir('/tmp/elsewhere')
os.rename('a', 'b')
os.fsync(os.open('.', os.O_RDONLY))
os.unlink('b')";
    let expected = [
        "create /data/a",
        "resize /data/a",
        "write /data/a",
        "resize /data/a",
        "sync /data/a",
        "sync /data/a",
        "sync /data",
        "sync /data",
        "write /data/a",
        "sync /data/a",
        "rename /data/b",
        "sync-folder /data",
        "remove /data/b",
    ];
    assert_eq!(lab.run(script).announced, expected);
}

#[test]
fn accepted_call_is_checked_and_refused_call_is_not_named() {
    let Some(lab) = Lab::new(1) else { return };
    let script = "
import errno, os, time
advise = lambda file: lambda: os.posix_fadvise(file, 0, 0, 0)
for call in advise(os.open('.', 0)), advise(99), lambda: time.clock_settime(time.CLOCK_MONOTONIC, 0):
    try: print(call())
    except OSError as error: print(errno.errorcode[error.errno])";
    let run = lab.run(script);
    assert_eq!(run.lines, ["None", "EBADF", "EPERM"]);
    assert!(!run.unsupported.iter().any(|name| name == "clock_settime"), "{run:?}");
}

#[test]
fn native_calls_do_not_stop() {
    let Some(lab) = Lab::new(1) else { return };
    let trace = trace(
        &lab,
        "import mmap, os\nmmap.mmap(-1, 12345)\nmmap.mmap(os.open('/dev/zero', os.O_RDWR), 54321)",
    );
    assert!(trace.contains("mmap(0, 54321,"), "the mapping of a file should stop");
    for native in ["mmap(0, 12345,", "munmap(", "brk(", "mprotect("] {
        assert!(!trace.contains(native), "{native} should not stop");
    }
}

#[test]
#[cfg(target_arch = "x86_64")]
fn call_of_32_bits_fails_with_enosys() {
    use std::io::Write as _;
    use std::process::Command;

    use crate::lab::PYTHON;

    let Some(lab) = Lab::new(1) else { return };
    // The code is `mov eax, 20; int 0x80; ret`, which calls `getpid`.
    let script = "
import ctypes, mmap
code = mmap.mmap(-1, 4096, prot=mmap.PROT_READ | mmap.PROT_WRITE | mmap.PROT_EXEC)
code.write(bytes.fromhex('b814000000 cd80 c3'))
print(ctypes.CFUNCTYPE(ctypes.c_int)(ctypes.addressof(ctypes.c_char.from_buffer(code)))())";
    let native = Command::new(PYTHON).args(["-c", script]).output().expect("Python should start");
    if !native.status.success() {
        let _ = writeln!(std::io::stderr(), "skipped: this kernel has no calls of 32 bits");
        return;
    }
    assert_eq!(lab.run(script).lines, ["-38"]);
}
