//! Graceful shutdown on Ctrl-C and SIGTERM, so that useful work is kept.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use crate::exit::Exit;
use crate::stopwatch::Stopwatch;

/// Signals within this time of the first count as one request: `timeout` signals both its child and the child's group.
const DUPLICATE_SIGNAL_WINDOW: Duration = Duration::from_secs(1);

/// Returns a flag that the first signal sets. A later signal ends the process at once.
pub(crate) fn stop_on_interrupt() -> Arc<AtomicBool> {
    let stop = Arc::new(AtomicBool::new(false));
    let (flag, mut first) = (Arc::clone(&stop), None::<Stopwatch>);
    on_signal(move || match first {
        None => {
            first = Some(Stopwatch::start());
            flag.store(true, Ordering::Relaxed);
        }
        Some(first) if first.elapsed() < DUPLICATE_SIGNAL_WINDOW => {}
        Some(_) => std::process::exit(Exit::Interrupted as i32),
    });
    stop
}

/// Handles SIGINT and SIGTERM. A handler for SIGHUP would defeat `nohup`.
#[cfg(unix)]
fn on_signal(mut handle: impl FnMut() + Send + 'static) {
    use signal_hook::consts::{SIGINT, SIGTERM};

    let mut signals = signal_hook::iterator::Signals::new([SIGINT, SIGTERM])
        .expect("the SIGINT and SIGTERM handlers should install");
    #[expect(clippy::disallowed_methods, reason = "this crate owns the threads")]
    std::thread::spawn(move || signals.forever().for_each(|_| handle()));
}

#[cfg(not(unix))]
fn on_signal(handle: impl FnMut() + Send + 'static) {
    ctrlc::set_handler(handle).expect("no other Ctrl-C handler should be installed");
}
