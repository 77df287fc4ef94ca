//! Released functions that read or edit the text of a [`Fired`]. [`FaultLog`](crate::report::FaultLog) succeeds them.

#![expect(deprecated, reason = "these functions call each other")]

use timeline::NodeNames;

use crate::nemesis::strike::faults;
use crate::observe::fault_words::describe_fault;
use crate::report::{Fired, Report, SITUATION, lasting};
use crate::spec::plan::Action;

impl Fired {
    /// [`Fired::what`] for a person: each fault of its action is described with rounded numbers.
    ///
    /// # Panics
    /// If the action has an open choice. None has in the report of a run.
    #[deprecated(note = "use `FiredFault::effect` of `RunResult::faults`, with `Sentence::for_people`")]
    pub fn description(&self) -> String {
        self.description_with(&NodeNames::default())
    }

    /// Like [`description`](Self::description), for a run whose nodes have these names.
    #[deprecated(note = "use `FiredFault::effect` of `RunResult::faults`, with `Sentence::for_people`")]
    pub fn description_with(&self, names: &NodeNames) -> String {
        let is_injected = |action: &&Action| action.kind.row().is_some();
        let faults = self.action.iter().filter(is_injected).flat_map(|action| faults(action, &[]));
        faults.fold(self.what.clone(), |text, (fault, _)| {
            text.replacen(&names.reword(&fault.to_string()), &names.reword(&describe_fault(&fault)), 1)
        })
    }

    /// How often the situation was reached, or `None` if this entry is a fault.
    #[deprecated(note = "use `FaultLog::situations` of `RunResult::faults`")]
    pub fn situation_times(&self) -> Option<u64> {
        if self.because != SITUATION {
            return None;
        }
        self.what.strip_suffix(" times")?.parse().ok()
    }
}

impl Report {
    /// How often this run reached each of the [`SITUATIONS`](crate::report::SITUATIONS), and each situation that its
    /// programs define. [`RunResult::counts`](crate::RunResult::counts) succeeds it.
    pub fn counts(&self) -> impl Iterator<Item = (&'static str, u64)> {
        let own =
            self.fired.iter().filter_map(|fired| Some((lasting(&fired.name), fired.situation_times()?)));
        self.built_in_counts().chain(own)
    }
}
