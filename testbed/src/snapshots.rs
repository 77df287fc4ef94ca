//! Lets runs of Linux programs continue from a snapshot of their start-up.
//!
//! A program gives [`Snapshots`] to its [runners](crate::batch::Runner::with_snapshots). Its `main` must begin with
//! [`is_server`].

use std::io;

use run::RunSpec;
use run::commands::PendingRun;
pub use run::commands::{Snapshots, is_snapshot_server as is_server};
use serde::de::Error as _;
use serde_json::{Error, Value};

use crate::batch::{EndingReading, NamedReading, Reading};
use crate::hunt::TrialReading;
use crate::shrink::FailureReading;
use crate::sweep::RecordReading;

/// Does the work of a process that [`is_server`].
///
/// # Errors
/// If a channel or a fork fails.
pub fn serve() -> io::Result<()> {
    run::commands::serve_snapshots(|reading, spec, run| {
        let NamedReading { name, settings } = serde_json::from_value(reading)?;
        match name.as_str() {
            EndingReading::NAME => read::<EndingReading>(settings, spec, run),
            FailureReading::NAME => read::<FailureReading>(settings, spec, run),
            RecordReading::NAME => read::<RecordReading>(settings, spec, run),
            TrialReading::NAME => read::<TrialReading>(settings, spec, run),
            _ => Err(Error::custom(format_args!("there is no reading `{name}`"))),
        }
    })
}

fn read<R: Reading>(settings: Value, spec: &RunSpec, run: PendingRun<'_>) -> Result<Value, Error> {
    serde_json::to_value(serde_json::from_value::<R>(settings)?.read(spec, run))
}
