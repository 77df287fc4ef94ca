//! The lines of JSON with which a command reports its role, its state and its log.

use program::Node;
use serde::Deserialize;
use serde_json::{Map, Value};

/// The field that makes a line a report, and names its kind.
pub(crate) const REPORT_FIELD: &str = "seedbed";

/// Each variant stands for the method of [`Node`] with its name.
#[derive(Deserialize)]
#[serde(tag = "seedbed", rename_all = "lowercase", deny_unknown_fields)]
enum ReportLine {
    Lead {
        term: u64,
    },
    Follow {
        term: u64,
        leader: Option<u16>,
    },
    Publish {
        state: Value,
    },
    Appended {
        index: u64,
        term: u64,
        #[serde(default)]
        content: Value,
    },
    Members {
        index: u64,
        term: u64,
        voters: Vec<u16>,
        #[serde(default)]
        outgoing: Vec<u16>,
    },
    Committed {
        index: u64,
        term: u64,
    },
    Applied {
        index: u64,
        state: Value,
    },
}

/// Passes a line on if it is a report. Returns whether it is one.
///
/// # Errors
/// Why the report is invalid.
pub(crate) fn pass_on(node: &Node, line: &str) -> Result<bool, String> {
    let object =
        line.contains(REPORT_FIELD).then(|| serde_json::from_str::<Map<String, Value>>(line).ok()).flatten();
    let Some(object) = object.filter(|object| object.contains_key(REPORT_FIELD)) else { return Ok(false) };
    let are_nodes = |numbers: &[u16]| numbers.iter().all(|number| (1..=node.nodes()).contains(number));
    let no_node = || Err(format!("the nodes have the numbers 1 to {}", node.nodes()));
    match serde_json::from_value(object.into()).map_err(|error| error.to_string())? {
        ReportLine::Appended { index: 0, .. }
        | ReportLine::Members { index: 0, .. }
        | ReportLine::Committed { index: 0, .. } => {
            return Err("a log's first index is 1".to_owned());
        }
        ReportLine::Follow { leader, .. } if !are_nodes(leader.as_slice()) => return no_node(),
        ReportLine::Members { voters, outgoing, .. } if !are_nodes(&voters) || !are_nodes(&outgoing) => {
            return no_node();
        }
        ReportLine::Lead { term } => node.lead(term),
        ReportLine::Follow { term, leader } => node.follow(term, leader),
        ReportLine::Publish { state } => node.publish(state),
        ReportLine::Appended { index, term, content } => node.appended(index, term, content),
        ReportLine::Members { index, term, voters, outgoing } => {
            node.members(index, term, &voters, &outgoing)
        }
        ReportLine::Committed { index, term } => node.committed(index, term),
        ReportLine::Applied { index, state } => node.applied(index, state),
    }
    Ok(true)
}
