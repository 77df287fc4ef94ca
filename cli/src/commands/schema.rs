//! `seedbed schema`

use testbed::scenario;

use crate::exit::Exit;
use crate::term::Terminal;

/// Prints the schema of scenario files.
pub(crate) fn run(term: &Terminal) -> Exit {
    let text = serde_json::to_string_pretty(&scenario::schema())
        .expect("the scenario schema should serialize to JSON");
    term.data(&(text + "\n"));
    Exit::Holds
}
