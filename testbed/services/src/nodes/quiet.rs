//! A program's requests for a time without faults (Antithesis's manual, "Pausing faults").

use std::cell::Cell;
use std::rc::Rc;
use std::time::Duration;

use contract::{Address, Time};
use harness::nemesis::QuietRequests;
use harness::report::Ending;
use harness::text::shown;

use super::lifecycle::Lifecycle;

/// The variable that names the program.
pub(super) const VARIABLE: &str = "ANTITHESIS_STOP_FAULTS";
/// The content of its file, which is never run. The first two bytes make it executable.
pub(super) const PLACEHOLDER: &[u8] = b"#!\n";
/// It exceeds any run, and cannot overflow a time.
const SECONDS_MAX: f64 = 1e9;

pub(crate) struct QuietPeriod {
    lifecycle: Rc<Lifecycle>,
    until: Cell<Time>,
}

impl QuietPeriod {
    pub(super) fn new(lifecycle: &Rc<Lifecycle>) -> Self {
        Self { lifecycle: Rc::clone(lifecycle), until: Cell::new(Time::ZERO) }
    }

    /// Takes the program's argument. Periods that overlap are merged.
    pub(super) fn request(&self, machine: Address, seconds: &str) {
        let Lifecycle { control, expander, .. } = &*self.lifecycle;
        let Some(seconds) = seconds.parse::<f64>().ok().filter(|seconds| *seconds >= 0.0) else {
            let name = expander.names.of(machine);
            let what = format!("{name} ran ${VARIABLE} with `{}`; give a number of seconds", shown(seconds));
            return control.end(Ending::BadInput(what));
        };
        let until = control.now() + Duration::from_secs_f64(seconds.min(SECONDS_MAX));
        self.until.update(|earlier| earlier.max(until));
        control.mark(machine, format!("asks for {seconds} s without faults"));
        control.alert();
    }
}

impl QuietRequests for QuietPeriod {
    fn quiet_until(&self) -> Time {
        self.until.get()
    }
}
