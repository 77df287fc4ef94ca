//! Decides which of Seedbed's own gaps may have stopped a node, or failed a test.
//!
//! Nearly every program probes for something that Seedbed lacks, and then does without. Blaming each probe would hide all
//! bugs at a program's start. So a probe counts only if the program's output points to it.

use std::time::Duration;

use contract::Time;
use process::Gap;

/// The most gaps that a node or a report keeps. A program may try any number of paths.
pub(super) const GAPS_MAX: usize = 100;

/// A program that gives up on a gap exits within this time.
const REACTION_MAX: Duration = Duration::from_millis(100);

/// The gaps that one node has met, each with the time at which it last did. The latest is the first.
#[derive(Clone, Default)]
pub(crate) struct GapLog(Vec<(Gap, Time)>);

impl GapLog {
    pub(super) fn add(&mut self, gap: &Gap, now: Time) {
        self.0.retain(|(known, _)| known != gap);
        self.0.insert(0, (gap.clone(), now));
        self.0.truncate(GAPS_MAX);
    }

    /// The gaps that it has met from this time on.
    pub(crate) fn since(&self, start: Time) -> Self {
        Self(self.0.iter().filter(|(_, at)| *at >= start).cloned().collect())
    }

    /// The gaps that it has met just before a failure at this time.
    pub(crate) fn just_before(&self, failure: Time) -> Self {
        Self(self.0.iter().filter(|(_, at)| failure.since(*at) <= REACTION_MAX).cloned().collect())
    }

    /// The name of the latest gap that a line of output names, or whose error it has.
    pub(crate) fn reported_in(&self, line: &str) -> Option<String> {
        self.gaps().find(|gap| gap.is_named_in(line) || gap.has_error_in(line)).map(Gap::to_string)
    }

    fn gaps(&self) -> impl Iterator<Item = &Gap> {
        self.0.iter().map(|(gap, _)| gap)
    }

    /// The names of the gaps that may have stopped a node with this output, the latest first.
    pub(crate) fn suspects(&self, output: &[String]) -> Vec<String> {
        // Many gaps have the same error, and a program reports the latest.
        let reported = self.gaps().find(|gap| output.iter().any(|line| gap.has_error_in(line)));
        let mut names = Vec::new();
        for gap in self.gaps() {
            let is_named = output.iter().any(|line| gap.is_named_in(line));
            let name = gap.to_string();
            if (!gap.is_probe || is_named || reported == Some(gap)) && !names.contains(&name) {
                names.push(name);
            }
        }
        names
    }
}
