//! The key-value operations of a script's clients, and their verdict.

use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;

use checker::{Budget, Verdict};
use contract::kv::{Op, Ret};
use contract::{ClientId, EventKind, History, OpId, Outcome};
use timeline::{Blame, Stage, Text};

/// Records operations in a history and in a timeline. Each has the same number in both.
#[derive(Default)]
pub(crate) struct Operations {
    history: History<Op, Ret>,
    open: BTreeMap<ClientId, OpId>,
}

impl Operations {
    /// The first client that is idle calls an operation. Returns that client.
    pub(crate) fn invoke(&mut self, stage: &Stage, op: &Op) -> ClientId {
        let idle = (1..=u16::MAX).map(ClientId).find(|client| !self.open.contains_key(client));
        let client = idle.expect("a script has fewer open operations than there are client ids");
        stage.step();
        stage.now(|timeline, at| {
            timeline.invoke(at, client, Rc::new(op.clone()));
            self.open.insert(client, self.history.invoke(at, client, op.clone()));
        });
        client
    }

    /// Ends a client's operation. Without an answer, it may or may not have taken effect.
    pub(crate) fn complete(&mut self, stage: &Stage, client: ClientId, answer: Option<Ret>) {
        let id = self.open.remove(&client).expect("only a client with an open operation gets an answer");
        let shown = if answer.is_some() { timeline::Outcome::Answered } else { timeline::Outcome::Unknown };
        stage.step();
        stage.now(|timeline, at| {
            timeline.complete(at, client, shown, answer.clone().map(|answer| Rc::new(answer) as Text));
            self.history.complete(at, client, id, answer.map_or(Outcome::Unknown, Outcome::Ok));
        });
    }

    /// The value that the latest operation has read.
    pub(crate) fn latest_value(&self) -> Option<String> {
        let latest = self.history.events().iter().map(|event| event.op).max()?;
        match &self.history.events().iter().rfind(|event| event.op == latest)?.kind {
            EventKind::Return(Outcome::Ok(Ret::Value(value))) => value.as_ref().map(ToString::to_string),
            _ => None,
        }
    }

    /// Records a violation of linearizability.
    pub(crate) fn judge(&self, stage: &Stage) {
        let verdict = checker::judge_kv(&self.history, Budget::default());
        let violation = match verdict.expect("each client has one operation at a time") {
            Verdict::Ok => return,
            Verdict::Violation(violation) => violation,
            Verdict::Unknown(what) => panic!("the checker gave up on the few operations of a script: {what}"),
        };
        stage.recorder.with(|timeline| {
            // The checker's own sentence gives times in seconds, and a script has none.
            let mut blame = Blame::of_violation(&violation);
            let named =
                BTreeSet::from_iter(blame.operations()).into_iter().map(|index| &timeline.operations[index]);
            let named =
                Vec::from_iter(named.map(|operation| format!("{} → {}", operation.text, operation.result())));
            blame.message = format!("no valid order explains these results: {}", named.join("; "));
            timeline.blame(blame);
        });
    }
}
