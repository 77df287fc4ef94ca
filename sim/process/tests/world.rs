//! Guests meet the simulated clock, network and disk.

use std::collections::BTreeSet;
use std::time::Duration;

use seedbed_process::Exit;
use sim::fault::{ClockDrift, ClockJump, Fault};

use crate::lab::{Lab, N1, N2};

const SECOND: Duration = Duration::from_secs(1);

#[test]
fn seed_alone_decides_randomness_time_and_the_order_of_threads() {
    const SCRIPT: &str = "
import os, threading, time
def work(name):
    time.sleep(0.01 - time.monotonic() % 0.01)
    for _ in range(9): time.sleep(0.001); os.write(1, name)
for name in (b'a', b'b', b'c'): threading.Thread(target=work, args=[name]).start()
time.sleep(1)
print('', os.urandom(8).hex(), hash('x'), id(object()), os.getpid(), time.time_ns(), sep='\\n')";
    let run = |seed| Lab::new(seed).map(|lab| (lab.run(SCRIPT).lines, lab.world.digest()));
    let (Some(first), Some(other)) = (run(1), run(2)) else { return };
    assert_eq!(run(1), Some(first.clone()));
    assert_eq!(first.0.len(), 6, "{first:?}");
    assert!((0..3).all(|line| first.0[line] != other.0[line]), "{first:?} {other:?}");
}

#[test]
fn partition_times_a_connection_out_after_a_quarter_of_an_hour() {
    let Some(lab) = Lab::new(1) else { return };
    lab.start(
        N2,
        "import socket, time; s = socket.create_server(('', 80)); c = s.accept(); time.sleep(9999)",
    );
    lab.run_for(SECOND);
    let caller = lab.start(
        N1,
        "
import socket, time
c = socket.create_connection(('n2', 80)); time.sleep(2); began = time.time(); c.send(b'x')
try: c.recv(1)
except OSError as error: print(error.errno, round(time.time() - began))",
    );
    lab.run_for(SECOND);
    let _cut = lab.world.partition(&vec![vec![N1], vec![N2]]);
    lab.run_for(1000 * SECOND);
    assert_eq!(caller.borrow().lines, ["110 925"]);
}

#[test]
fn keep_alive_and_user_timeout_end_a_connection_only_in_a_partition() {
    const LISTENER: &str = "
import socket
listener = socket.create_server(('', 80))
held = [listener.accept() for _ in range(2)]
listener.accept()";
    const CALLER: &str = "
import socket, time
time.sleep(1)
idle, busy = [socket.create_connection(('10.0.0.2', 80)) for _ in range(2)]
idle.setsockopt(socket.SOL_SOCKET, socket.SO_KEEPALIVE, 1)
for option in socket.TCP_KEEPIDLE, socket.TCP_KEEPINTVL, socket.TCP_KEEPCNT: idle.setsockopt(6, option, 3)
busy.setsockopt(6, socket.TCP_USER_TIMEOUT, 5000)
start = time.time()
while time.time() < start + 61: busy.send(b'x'); time.sleep(1)
for connection in busy, idle:
    try: connection.recv(1)
    except OSError as error: print(error.errno, 60 < time.time() - start < 75)";
    let Some(lab) = Lab::new(1) else { return };
    lab.start(N2, LISTENER);
    let caller = lab.start(N1, CALLER);
    lab.run_for(60 * SECOND);
    let _cut = lab.world.partition(&vec![vec![N1], vec![N2]]);
    lab.run_for(60 * SECOND);
    assert_eq!(caller.borrow().lines, ["110 True", "110 True"]);
}

#[test]
fn only_a_wait_for_the_wall_clock_follows_its_jump() {
    const SCRIPT: &str = "
import ctypes, struct, threading, time
def wait(name, clock):
    start = time.monotonic()
    until = struct.pack('2q', int(time.clock_gettime(clock)) + 30, 0)
    ctypes.CDLL(None).clock_nanosleep(clock, 1, until, None)
    print(name, round(time.monotonic() - start))
threading.Thread(target=wait, args=['wall', time.CLOCK_REALTIME]).start()
wait('monotonic', time.CLOCK_MONOTONIC)";
    for (seconds, expected) in [(20, ["wall 10", "monotonic 30"]), (-3, ["monotonic 30", "wall 33"])] {
        let Some(lab) = Lab::new(1) else { return };
        let waiter = lab.start(N1, SCRIPT);
        lab.run_for(5 * SECOND);
        let _ = lab.world.inject(&Fault::ClockJump(ClockJump { node: N1, by_ns: seconds * 1_000_000_000 }));
        lab.run_for(60 * SECOND);
        assert_eq!(waiter.borrow().lines, expected);
    }
}

#[test]
fn sleep_and_timer_last_their_time_on_a_clock_that_slows_meanwhile() {
    // A timer that is woken too early could look again for ever, so it starts only after a right sleep.
    const SCRIPT: &str = "
import signal, time
def check(wait): start = time.monotonic(); wait(); assert time.monotonic() - start >= 10; print('in time')
check(lambda: time.sleep(10))
signal.signal(signal.SIGALRM, lambda *_: None)
check(lambda: (signal.alarm(10), signal.pause()))";
    let Some(lab) = Lab::new(1) else { return };
    let waiter = lab.start(N1, SCRIPT);
    for ppm in [-500, -1000] {
        lab.run_for(5 * SECOND);
        let _ = lab.world.inject(&Fault::ClockDrift(ClockDrift { node: N1, ppm }));
        lab.run_for(6 * SECOND);
    }
    assert_eq!(waiter.borrow().lines, ["in time", "in time"]);
}

#[test]
fn power_loss_takes_unsynced_writes_names_and_stores_but_a_kill_takes_none() {
    const WRITER: &str = "
import mmap, os, time
files = [os.open(name, os.O_RDWR | os.O_CREAT) for name in ('synced', 'written', 'stored', 'flushed')]
for file in files: os.write(file, b'old'); os.fsync(file)
os.fsync(os.open('.', os.O_RDONLY))
os.pwrite(files[0], b'new', 0); os.fsync(files[0])
maps = [mmap.mmap(file, 3) for file in files[2:]]
for mapped in maps: mapped[:] = b'new'
maps[1].flush()
os.pwrite(files[1], b'new', 0)
os.open('named', os.O_CREAT)
time.sleep(999)";
    const READER: &str = "
import os
print(*[open(name).read() for name in ('synced', 'flushed', 'stored')])
print(open('written').read(), os.path.exists('named'))";
    let after = |seed, loses_power| {
        let mut lab = Lab::new(seed)?;
        lab.run(WRITER);
        lab.restart(loses_power);
        Some(lab.run(READER).lines)
    };
    let Some(killed) = after(0, false) else { return };
    assert_eq!(killed, ["new new new", "new True"]);
    let crashed = Vec::from_iter((0..8).filter_map(|seed| after(seed, true)));
    let first_lines = BTreeSet::from_iter(crashed.iter().map(|lines| lines[0].as_str()));
    assert_eq!(
        first_lines,
        ["new new new", "new new old"].into(),
        "an unsynced store may reach the disk, or not"
    );
    assert!(
        ["old", "False"].iter().all(|loss| crashed.iter().any(|lines| lines[1].contains(loss))),
        "{crashed:?}"
    );
}

#[test]
fn power_loss_on_ext4_exposes_no_zeros_at_the_end_of_an_appended_file() {
    const WRITER: &str = "import os; f = os.open('f', os.O_WRONLY | os.O_CREAT); os.write(f, b'a'); os.sync(); os.write(f, b'b')";
    let after = |seed| {
        let mut lab = Lab::new(seed)?;
        lab.run(WRITER);
        lab.restart(true);
        Some(lab.run("print(open('f', 'rb').read())").lines.concat())
    };
    let contents = BTreeSet::from_iter((0..16).map_while(after));
    assert!(contents.is_empty() || contents == ["b'a'", "b'ab'"].map(str::to_owned).into(), "{contents:?}");
}

#[test]
fn unsupported_call_fails_with_enosys_and_is_named() {
    let Some(lab) = Lab::new(1) else { return };
    let run =
        lab.run("import os\ntry: os.sched_rr_get_interval(0)\nexcept OSError as error: print(error.errno)");
    assert_eq!(run.lines, ["38"]);
    assert!(run.unsupported.iter().any(|name| name == "sched_rr_get_interval"), "{run:?}");
}

#[test]
fn fault_of_an_instruction_ends_the_process_with_its_signal() {
    let Some(lab) = Lab::new(1) else { return };
    assert_eq!(lab.run("import ctypes; ctypes.string_at(0)").exit, Some(Exit::Signal(11)));
}

#[test]
fn thread_in_a_spin_lock_lets_the_holder_run_and_the_run_repeats() {
    const SCRIPT: &str = "
import ctypes, threading, time
libc, lock = ctypes.CDLL(None), ctypes.byref(ctypes.c_int())
libc.pthread_spin_init(lock, 0); libc.pthread_spin_lock(lock)
def wait(): libc.pthread_spin_lock(lock); print('locked', time.monotonic())
threading.Thread(target=wait).start()
time.sleep(0.1); print('unlocks'); libc.pthread_spin_unlock(lock)";
    let run = || Lab::new(1).map(|lab| (lab.run(SCRIPT).lines, lab.world.digest()));
    let Some(first) = run() else { return };
    assert!(matches!(&first.0[..], [one, two] if one == "unlocks" && two.starts_with("locked")), "{first:?}");
    assert_eq!([run(), run()], [Some(first.clone()), Some(first)]);
}

#[test]
fn thread_may_end_in_a_wait_in_a_stop_or_within_its_own_call() {
    // The exit of the first thread kills the last child. That child's exit signal then kills the exiting process.
    const SCRIPT: &str = "
import ctypes, os, signal, threading, time
libc = ctypes.CDLL(None)
CLONE, EXIT, PR_SET_PDEATHSIG = 56, 60, 1
for work in signal.pause, lambda: os.kill(os.getpid(), signal.SIGSTOP):
    child = os.fork()
    if child == 0: work()
    time.sleep(0.1); os.kill(child, signal.SIGKILL); print(os.waitpid(child, 0)[1])
if libc.syscall(CLONE, signal.SIGKILL, 0, 0, 0, 0) == 0:
    libc.prctl(PR_SET_PDEATHSIG, signal.SIGKILL); libc.pause()
threading.Thread(target=time.sleep, args=[9]).start()
time.sleep(0.1); libc.syscall(EXIT, 0)";
    let Some(lab) = Lab::new(1) else { return };
    let transcript = lab.run(SCRIPT);
    assert_eq!(transcript.lines, ["9", "9"]);
    assert_eq!(transcript.exit, Some(Exit::Signal(9)));
}

#[test]
fn guest_lists_its_interfaces_addresses_and_routes() {
    const SCRIPT: &str = "
import socket, struct
print(socket.if_nameindex())
kernel = socket.socket(socket.AF_NETLINK, socket.SOCK_RAW)
kernel.send(struct.pack('IHHIIB', 17, 22, 0x301, 1, 0, socket.AF_INET))
addresses = kernel.recv(4096)
size = struct.unpack_from('I', addresses)[0]
print([socket.inet_ntoa(addresses[at:at + 4]) for at in (28, size + 28)])
kernel.recv(4096)
kernel.send(struct.pack('IHHIIB', 17, 26, 0x301, 2, 0, socket.AF_INET))
route = kernel.recv(4096)
print(socket.inet_ntoa(route[32:36]), route[17])";
    let Some(lab) = Lab::new(1) else { return };
    assert_eq!(
        lab.run(SCRIPT).lines,
        ["[(1, 'lo'), (2, 'eth0')]", "['127.0.0.1', '10.0.0.1']", "10.0.0.0 8"]
    );
}

#[test]
fn a_loop_of_empty_reads_is_slowed_unless_it_works() {
    const SCRIPT: &str = "
import ctypes, os, time
output, _ = os.pipe2(os.O_NONBLOCK)
read, buffer = ctypes.CDLL(None).read, ctypes.create_string_buffer(1)
for between in int, os.getppid:
    began = time.monotonic()
    for _ in range(200): read(output, buffer, 1); between()
    print('slow' if time.monotonic() - began > 0.1 else 'fast')";
    let Some(lab) = Lab::new(1) else { return };
    assert_eq!(lab.run(SCRIPT).lines, ["slow", "fast"]);
}

#[test]
fn slack_slows_a_polling_thread_unless_it_works_or_another_is_blocked() {
    const SCRIPT: &str = "
import ctypes, os, threading, time
usleep = ctypes.CDLL(None).usleep
def poll(between):
    began = time.monotonic()
    for _ in range(100): usleep(20); between()
    return 'slow' if time.monotonic() - began > 0.5 else 'fast'
print(poll(int), poll(os.getppid))
output, input = os.pipe()
threading.Thread(target=os.read, args=[output, 1]).start()
while_blocked = poll(int)
FUTEX, WAKE = 202, 1
ctypes.CDLL(None).syscall(FUTEX, 0, WAKE, 1)
print(while_blocked, poll(int))
os.write(input, b'x')";
    for (millis, lines) in [(0, ["fast fast", "fast fast"]), (10, ["slow fast", "fast slow"])] {
        let Some(mut lab) = Lab::new(1) else { return };
        lab.poll_slack = Duration::from_millis(millis);
        assert_eq!(lab.run(SCRIPT).lines, lines, "with a slack of {millis} ms");
    }
}
