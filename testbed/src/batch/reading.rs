//! Readings: the facts that a search needs of a run, in a form that another process can find.

use run::limit::Unfinished;
use run::{RunResult, RunSpec};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use serde_json::Value;

use super::RunData;
use crate::report::Ending;

/// Reduces a run to plain data. Each implementation must be listed in [`crate::snapshots`].
pub(crate) trait Reading: Serialize + DeserializeOwned {
    const NAME: &str;
    type Facts: RunData;

    fn read(&self, spec: &RunSpec, run: Result<RunResult, Unfinished>) -> Self::Facts;
}

/// Any reading, on its way to the branch of a snapshot.
#[derive(Serialize, Deserialize)]
pub(crate) struct NamedReading {
    pub(crate) name: String,
    pub(crate) settings: Value,
}

impl NamedReading {
    pub(super) fn value_of<R: Reading>(reading: &R) -> Value {
        serde_json::json!(Self { name: R::NAME.to_owned(), settings: serde_json::json!(reading) })
    }
}

/// Reads how a run has ended.
#[derive(Serialize, Deserialize)]
pub(crate) struct EndingReading;

impl Reading for EndingReading {
    const NAME: &str = "ending";
    type Facts = Ending;

    fn read(&self, _: &RunSpec, run: Result<RunResult, Unfinished>) -> Ending {
        run.map_or_else(Ending::Limit, |run| run.ending)
    }
}
