//! The story of SQL clients: their statements, each with its result.

use std::collections::BTreeMap;

use contract::{Address, Time};
use timeline::{Detail, Text};

use super::draft::Draft;
use super::rank::Importance;
use super::reaction::Reaction;

/// Without a cycle to name the transactions, this many of the latest statements may be told.
const RECENT: usize = 24;

struct Statement<'a> {
    client: Address,
    text: &'a Text,
    result: Option<&'a Text>,
    /// The time and the event of its result, or else of its start.
    at: Time,
    event: usize,
    operation: Option<usize>,
}

/// Tells the statements of these operations, or else those before the failure. Returns whether the run has any.
pub(super) fn tell(draft: &mut Draft<'_>, named: &[usize]) -> bool {
    let all = statements(draft);
    let recent = all.len().saturating_sub(RECENT);
    for (index, Statement { client, text, result, at, event, operation }) in all.iter().enumerate() {
        let is_told =
            if named.is_empty() { index >= recent } else { operation.is_some_and(|it| named.contains(&it)) };
        if is_told {
            let sentence = match result {
                Some(result) => format!("{client} runs `{text}`, and gets {result}."),
                None => format!("{client} sends `{text}`, and has no answer."),
            };
            draft
                .extra
                .push(Reaction { rank: Importance::Evidence, ..Reaction::told(*at, *event, sentence) });
        }
    }
    !all.is_empty()
}

/// The statements up to the failure, in the order of their starts.
fn statements<'a>(draft: &Draft<'a>) -> Vec<Statement<'a>> {
    let timeline = draft.timeline;
    let mut operations = BTreeMap::new();
    for (index, operation) in timeline.operations.iter().enumerate() {
        operations.insert((Address::from(operation.client), operation.invoked), index);
    }
    let (mut all, mut open, end) = (Vec::new(), BTreeMap::new(), timeline.events_to_failure());
    for (event, note) in timeline.notes().take_while(|(event, _)| *event < end) {
        let (client, at) = (note.who, note.at);
        match &note.detail {
            Detail::Statement(text) => {
                let operation =
                    operations.range((client, Time::ZERO)..=(client, at)).next_back().map(|it| *it.1);
                open.insert(client, all.len());
                all.push(Statement { client, text, result: None, at, event, operation });
            }
            Detail::StatementResult(result) => {
                let Some(index) = open.remove(&client) else { continue };
                all[index] = Statement { result: Some(result), at, event, ..all[index] };
            }
            _ => {}
        }
    }
    all
}
