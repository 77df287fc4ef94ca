//! Ends a command within three seconds of Ctrl-C or SIGTERM, and keeps its useful work.
//!
//! 1. At the signal, the command starts no new work, and cancels the work that polls.
//! 2. After [`PATIENCE`], it stops waiting for other work, and reports its results.
//! 3. After [`DEADLINE`], the process exits. The kernel kills its guests, because they are traced.

#![expect(clippy::disallowed_methods, reason = "this crate owns the threads")]

use std::io::{self, Write};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::mpsc::{self, RecvTimeoutError, SyncSender};
use std::sync::{Arc, LazyLock, Mutex, Once, OnceLock};
use std::time::Duration;
use std::{panic, process, thread};

use testbed::Exceeded;
use testbed::batch::{Runner, Workers};

use crate::exit::Exit;
use crate::stopwatch::Stopwatch;

/// Signals within this time of the first count as one request: `timeout` signals both its child and the child's group.
const DUPLICATE_SIGNAL_WINDOW: Duration = Duration::from_secs(1);
pub(crate) const PATIENCE: Duration = Duration::from_millis(1500);
/// It leaves the kernel some time to free the memory.
const DEADLINE: Duration = Duration::from_millis(2500);
const POLL: Duration = Duration::from_millis(50);
/// A [followed](follow) thread waits while this many messages are queued, so a slow disk cannot fill the memory.
const QUEUED_MAX: usize = 1024;

static STOP: LazyLock<Arc<AtomicBool>> = LazyLock::new(Arc::default);
/// Starts with the first signal, if that has a deadline.
static COUNTDOWN: OnceLock<Stopwatch> = OnceLock::new();
/// Held while a file is half written.
static WRITING: Mutex<()> = Mutex::new(());

#[derive(Clone, Copy, PartialEq, Eq)]
enum Signal {
    Interrupt,
    Terminate,
}

/// Returns a flag that the first signal sets. The deadline or a later signal ends the process.
pub(crate) fn stop_on_interrupt() -> Arc<AtomicBool> {
    listen(&[Signal::Interrupt, Signal::Terminate])
}

/// Like [`stop_on_interrupt`], but SIGTERM has no deadline. A service manager decides how long a server may take to
/// close its files.
pub(crate) fn stop_servers_on_interrupt() -> Arc<AtomicBool> {
    listen(&[Signal::Interrupt])
}

/// Whether a signal has come.
pub(crate) fn is_requested() -> bool {
    STOP.load(Ordering::Relaxed)
}

/// Whether a signal with a deadline came at least this long ago.
pub(crate) fn is_older_than(time: Duration) -> bool {
    COUNTDOWN.get().is_some_and(|countdown| countdown.elapsed() >= time)
}

/// A callback for [`testbed::run_spec_within`].
pub(crate) fn cancellation() -> Option<Exceeded> {
    is_requested().then_some(Exceeded::Cancelled)
}

/// A runner that a signal interrupts.
pub(crate) fn runner(workers: &dyn Workers) -> Runner<'_> {
    stop_on_interrupt();
    Runner::new(workers).with_interruption(is_requested)
}

/// Waits for work that cannot poll. After [`PATIENCE`] it returns `None`, and the work ends with the process.
pub(crate) fn wait_for<T: Send + 'static>(work: impl FnOnce() -> T + Send + 'static) -> Option<T> {
    if is_older_than(PATIENCE) {
        return None;
    }
    follow(PATIENCE, |_: &SyncSender<()>| work(), |_| ())
}

/// Does `work` on another thread. `take` gets its messages on this thread, and `None` while there are none.
///
/// Returns `None` if the work is silent once a signal is as old as `patience`. The work then ends with the process.
pub(crate) fn follow<M: Send + 'static, T: Send + 'static>(
    patience: Duration,
    work: impl FnOnce(&SyncSender<M>) -> T + Send + 'static,
    mut take: impl FnMut(Option<M>),
) -> Option<T> {
    let (sender, messages) = mpsc::sync_channel(QUEUED_MAX);
    // A scope would wait for a run that cannot poll.
    let worker = thread::spawn(move || work(&sender));
    loop {
        match messages.recv_timeout(POLL) {
            Ok(message) => take(Some(message)),
            Err(RecvTimeoutError::Timeout) if is_older_than(patience) => return None,
            Err(RecvTimeoutError::Timeout) => take(None),
            // The work has returned or panicked.
            Err(RecvTimeoutError::Disconnected) => break,
        }
    }
    Some(worker.join().unwrap_or_else(|payload| panic::resume_unwind(payload)))
}

/// Delays the deadline until `write` has returned, so that its file is whole.
pub(crate) fn defer<T>(write: impl FnOnce() -> T) -> T {
    let _writing = WRITING.lock();
    write()
}

/// Ends this process once its parent has ended.
#[cfg(unix)]
pub(crate) fn exit_with_parent() {
    use std::os::unix::process::parent_id;

    let parent = parent_id();
    thread::spawn(move || {
        while parent_id() == parent {
            thread::sleep(POLL);
        }
        process::exit(Exit::Interrupted as i32)
    });
}

fn listen(with_deadline: &'static [Signal]) -> Arc<AtomicBool> {
    static INSTALLED: Once = Once::new();
    let mut first = None::<Stopwatch>;
    let handle = move |signal| match first {
        None => {
            first = Some(Stopwatch::start());
            STOP.store(true, Ordering::Relaxed);
            if with_deadline.contains(&signal) {
                COUNTDOWN.get_or_init(Stopwatch::start);
                thread::spawn(exit_at_deadline);
            }
        }
        Some(first) if first.elapsed() < DUPLICATE_SIGNAL_WINDOW => {}
        Some(_) => process::exit(Exit::Interrupted as i32),
    };
    INSTALLED.call_once(|| on_signal(handle));
    Arc::clone(&STOP)
}

fn exit_at_deadline() {
    thread::sleep(DEADLINE);
    let _writing = WRITING.lock();
    // A full pipe would block this message for ever.
    thread::spawn(|| writeln!(io::stderr(), "\ninterrupted; some work did not stop in time, and is dropped"));
    thread::sleep(POLL);
    process::exit(Exit::Interrupted as i32);
}

/// Handles SIGINT and SIGTERM. A handler for SIGHUP would defeat `nohup`.
#[cfg(unix)]
fn on_signal(mut handle: impl FnMut(Signal) + Send + 'static) {
    use signal_hook::consts::{SIGINT, SIGTERM};

    let mut signals = signal_hook::iterator::Signals::new([SIGINT, SIGTERM])
        .expect("the SIGINT and SIGTERM handlers should install");
    thread::spawn(move || {
        for number in signals.forever() {
            handle(if number == SIGINT { Signal::Interrupt } else { Signal::Terminate });
        }
    });
}

#[cfg(not(unix))]
fn on_signal(mut handle: impl FnMut(Signal) + Send + 'static) {
    ctrlc::set_handler(move || handle(Signal::Interrupt))
        .expect("no other Ctrl-C handler should be installed");
}
