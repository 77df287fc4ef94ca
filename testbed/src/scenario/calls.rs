//! Checks the histories that a model of `seedbed check` judges: those of a client's command, and a test's own.

use checker::isolation::IsolationLevel;
use checker::models::AnyModel;

use super::decode::WithSpan;
use super::diagnostic::ProblemList;
use super::sections::File;
use crate::workload::{call_kinds, command_call_kinds, transactions};

/// Whether a command answers the clients' operations as lines of JSON.
pub(super) fn has_lines(file: &File) -> bool {
    file.first_command().is_some()
        && file.cluster.client.as_ref().is_some_and(|it| it.value.speaks.text == "lines")
}

/// Whether such a model judges the run. Its transactions then need no store of Seedbed's.
pub(crate) fn has_own_model(file: &File) -> bool {
    let is_of_calls = |kind| call_kinds().contains(&kind) || transactions::kind(kind).is_some();
    has_lines(file) && file.workloads.iter().any(|workload| is_of_calls(workload.value.kind.value.text))
        || printed_model(file).is_some()
}

fn printed_model(file: &File) -> Option<AnyModel> {
    AnyModel::named(file.test.as_ref()?.value.history.as_ref()?.value.text)
}

pub(super) fn check(file: &File, problems: &mut ProblemList) {
    let kinds = command_call_kinds();
    for (index, WithSpan { value: workload, span }) in file.workloads.iter().enumerate() {
        let kind = workload.kind.value.text;
        if index > 0 {
            let message = "a client's command runs one workload, unless all are of keys and values";
            problems.add_with_help::<()>(span.clone(), message, "leave this one out");
        } else if transactions::kind(kind).is_some() && !kinds.contains(&kind) {
            let help = format!("it runs kv, lock, {}", kinds.join(", "));
            problems.add_with_help::<()>(
                span.clone(),
                format!("a client's command cannot run `{kind}`"),
                help,
            );
        } else if let Some(mix) = workload.mix.as_ref().filter(|_| kinds.contains(&kind)) {
            let message = format!("`{kind}` has operations of its own");
            problems.add_with_help::<()>(mix.span.clone(), message, "give `reads` instead of `mix`");
        }
    }
    let has_transactions = matches!(printed_model(file), Some(AnyModel::Transactions(_)))
        || file.workloads.iter().any(|workload| transactions::kind(workload.value.kind.value.text).is_some());
    if let Some(given) =
        file.check.history.filter(|it| IsolationLevel::named(it.text).is_some() != has_transactions)
    {
        let fitting = if has_transactions { "an isolation level" } else { "a model of consistency" };
        let message = format!("`check.history` is {}, but this history needs {fitting}", given.text);
        problems.add_with_help::<()>(0..0, message, "leave it out, or name such a check");
    }
}
