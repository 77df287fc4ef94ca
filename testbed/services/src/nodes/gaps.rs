//! Decides which of Seedbed's own gaps may have stopped a node.
//!
//! Nearly every program probes for something that Seedbed lacks, and then does without. Blaming each probe would hide all
//! bugs at a program's start. So a probe counts only if the program's output points to it.

use process::Gap;

/// The most gaps that a node or a report keeps. A program may try any number of paths.
pub(super) const GAPS_MAX: usize = 100;

/// The gaps that one node has met, the latest first.
#[derive(Clone, Default)]
pub(crate) struct GapLog(Vec<Gap>);

impl GapLog {
    pub(super) fn add(&mut self, gap: &Gap) {
        self.0.retain(|known| known != gap);
        self.0.insert(0, gap.clone());
        self.0.truncate(GAPS_MAX);
    }

    /// The names of the gaps that may have stopped a node with this output, the latest first.
    pub(crate) fn suspects(&self, output: &[String]) -> Vec<String> {
        // Many gaps have the same error, and a program reports the latest.
        let reported = self.0.iter().find(|gap| output.iter().any(|line| gap.has_error_in(line)));
        let mut names = Vec::new();
        for gap in &self.0 {
            let is_named = output.iter().any(|line| gap.is_named_in(line));
            let name = gap.to_string();
            if (!gap.is_probe || is_named || reported == Some(gap)) && !names.contains(&name) {
                names.push(name);
            }
        }
        names
    }
}
