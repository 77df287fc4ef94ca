//! The steps of a counterexample, for a terminal.

use testbed::explore::Explored;

use crate::wrap::wrapped;

/// Carries out the actions, and numbers their steps.
pub(super) fn numbered(explorer: &dyn Explored, actions: &[String]) -> String {
    let line = |(number, step): (u32, String)| wrapped(&format!("{number:>4}  "), &step) + "\n";
    (1..).zip(explorer.narrate(actions)).map(line).collect()
}
