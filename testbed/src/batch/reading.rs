//! Readings: the facts that a search needs of a run, in a form that another process can find.

use run::commands::{PendingRun, Snapshots};
use run::limit::Ask;
use run::{RunContext, RunSpec};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use serde_json::Value;

use super::RunData;
use crate::registry::run_spec_within;
use crate::report::Ending;

/// Reduces a run to plain data. Each implementation must be listed in [`crate::snapshots`].
pub(crate) trait Reading: Serialize + DeserializeOwned {
    const NAME: &str;
    /// Whether it gives its run a collector of coverage. It may attach no other observer.
    const HAS_COVERAGE: bool = false;
    type Facts: RunData;

    fn read(&self, spec: &RunSpec, run: PendingRun<'_>) -> Self::Facts;

    /// Reads a run, from a snapshot if it can have one.
    fn perform(&self, spec: &RunSpec, snapshots: Option<&Snapshots>, exceeded: &mut Ask<'_>) -> Self::Facts {
        let of_branch = snapshots.filter(|snapshots| snapshots.fit(spec)).and_then(|snapshots| {
            let reading = NamedReading { name: Self::NAME.to_owned(), settings: serde_json::json!(self) };
            snapshots.run(spec, serde_json::json!(reading), Self::HAS_COVERAGE, exceeded)
        });
        of_branch
            .unwrap_or_else(|| self.read(spec, Box::new(|context| run_spec_within(spec, context, exceeded))))
    }
}

/// Any reading, on its way to the branch of a snapshot.
#[derive(Serialize, Deserialize)]
pub(crate) struct NamedReading {
    pub(crate) name: String,
    pub(crate) settings: Value,
}

/// Reads how a run has ended.
#[derive(Serialize, Deserialize)]
pub(crate) struct EndingReading;

impl Reading for EndingReading {
    const NAME: &str = "ending";
    type Facts = Ending;

    fn read(&self, _: &RunSpec, run: PendingRun<'_>) -> Ending {
        run(RunContext::default()).map_or_else(Ending::Limit, |run| run.ending)
    }
}
