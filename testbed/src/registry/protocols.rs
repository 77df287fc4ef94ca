//! Registry entries for protocols, which run on the built-in cluster.

use std::time::Duration;

use contract::{Answers, ProtocolOptions, Replica};
use protocols::any::BuiltIn;
use run::Named;
use runner::cluster;

use super::options::{OptionReader, OptionTable};
use super::{CheckFn, Protocol, RunFn, system};

pub use runner::engine::ENGINES;

/// The built-in protocols.
pub const PROTOCOLS: &[Protocol] = &protocols::map_protocols!(built_in);

/// One of the protocols that are compiled together.
const fn built_in<R: BuiltIn>() -> Protocol {
    let run: RunFn = |spec, context, exceeded| {
        cluster::run_built_in(
            spec,
            R::any_options(checked_options::<R>(&spec.system.options)),
            context,
            exceeded,
        )
    };
    Protocol {
        #[cfg(feature = "explore")]
        explore: Some(|exploration| {
            explore::ready_built_in(exploration, R::any_options(read_options::<R>(&exploration.options)?))
        }),
        ..describe::<R>(R::ABOUT, run)
    }
}

/// Defines a protocol of another crate, with a one-line description.
pub const fn protocol<R: Replica>(about: &'static str) -> Protocol {
    let run: RunFn = |spec, context, exceeded| {
        cluster::run::<R>(spec, checked_options::<R>(&spec.system.options), context, exceeded)
    };
    Protocol {
        #[cfg(feature = "explore")]
        explore: Some(|exploration| {
            explore::ready::<R>(exploration, read_options::<R>(&exploration.options)?)
        }),
        ..describe::<R>(about, run)
    }
}

const fn describe<R: Replica>(about: &'static str, run: RunFn) -> Protocol {
    let check: CheckFn = |options, voters| {
        let options = read_options::<R>(options)?;
        voters.map_or(Ok(()), |voters| options.check_for(voters))
    };
    Protocol {
        operations: R::OPERATIONS,
        replicates: matches!(R::ANSWERS, Answers::Service),
        failures: R::FAILURES,
        ranges: R::Options::RANGES,
        channel: Some(R::CHANNEL),
        allows_retries: R::RETRIES_ARE_SAFE,
        options: OptionReader {
            completed: |given| table(checked_options::<R>(given)),
            suspicion: |given| checked_options::<R>(given).suspicion(),
            suspecting_after: suspecting_after::<R>,
        },
        ..system(Named { name: R::NAME, about }, run, check)
    }
}

fn table(options: impl ProtocolOptions) -> OptionTable {
    match serde_json::to_value(options) {
        Ok(serde_json::Value::Object(table)) => table,
        _ => OptionTable::new(),
    }
}

fn suspecting_after<R: Replica>(silence: Duration) -> OptionTable {
    let options_for = |silence| table(R::Options::default().suspecting_after(silence));
    let defaults = table(R::Options::default());
    let slower = options_for(silence * 2);
    let mut options = options_for(silence);
    // An option that depends on the time may equal its default. It is set all the same, so that no swarm draws it.
    options.retain(|name, value| defaults.get(name) != Some(value) || slower.get(name) != Some(value));
    options
}

fn checked_options<R: Replica>(options: &serde_json::Value) -> R::Options {
    read_options::<R>(options).expect("options are validated when a scenario or a replay is read")
}

fn read_options<R: Replica>(options: &serde_json::Value) -> Result<R::Options, String> {
    let is_empty = options.as_object().is_some_and(serde_json::Map::is_empty);
    let read = serde_json::from_value(options.clone());
    // Accept an empty table for a protocol whose options are `()`.
    let read = read.or_else(|error| match is_empty {
        true => serde_json::from_value(serde_json::Value::Null).map_err(|_| error),
        false => Err(error),
    });
    let options: R::Options = read.map_err(|error| error.to_string())?;
    options.check()?;
    Ok(options)
}
