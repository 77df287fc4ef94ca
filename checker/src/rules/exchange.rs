//! An operation of a recorded history, with its end.

use std::collections::BTreeMap;

use contract::OpId;
use serde_json::Value;

use crate::explain::{Violation, format_time, short};
use crate::formats::{FormatError, Kind, Record, Recording};
use crate::judge::Verdict;
use crate::models::Expected;
use crate::spec::Reason;

#[derive(Clone, Copy)]
pub(super) struct Exchange<'r> {
    pub(super) id: OpId,
    pub(super) call: &'r Record,
    pub(super) end: Option<&'r Record>,
    /// The positions of both among the events. An open operation ends at `usize::MAX`.
    pub(super) invoked: usize,
    pub(super) returned: usize,
}

impl<'r> Exchange<'r> {
    /// The operations in the order of their invocations.
    pub(super) fn all(recording: &'r Recording) -> Vec<Self> {
        let (mut all, mut open) = (Vec::new(), BTreeMap::new());
        for (position, record) in recording.records().iter().enumerate() {
            if record.kind == Kind::Invoke {
                let id = OpId(all.len().try_into().expect("a history has fewer than 2^32 operations"));
                open.insert(record.process, all.len());
                all.push(Self { id, call: record, end: None, invoked: position, returned: usize::MAX });
            } else {
                let index =
                    open.remove(&record.process).expect("a recording has no return without an invocation");
                (all[index].end, all[index].returned) = (Some(record), position);
            }
        }
        all
    }

    /// The answered [final reads](super).
    pub(super) fn final_reads(all: &[Self]) -> Vec<Self> {
        let after_adds = all.iter().rposition(|it| it.call.f != "read").map_or(0, |last| last + 1);
        let last: BTreeMap<_, _> = all[after_adds..].iter().map(|read| (read.call.process, *read)).collect();
        last.into_values().filter(|read| read.answer().is_some()).collect()
    }

    /// An operation that never ended has an unknown outcome.
    pub(super) fn outcome(&self) -> Kind {
        self.end.map_or(Kind::Info, |end| end.kind)
    }

    pub(super) fn answer(&self) -> Option<&'r Value> {
        self.end.filter(|end| end.kind == Kind::Ok).map(|end| &end.value)
    }

    /// Refuses an operation whose name is none of these.
    pub(super) fn require(&self, names: &[&str]) -> Result<(), FormatError> {
        if names.contains(&&*self.call.f) {
            return Ok(());
        }
        Err(FormatError::Line {
            line: self.call.line,
            what: Expected::operation(&names.join(", "), &self.call.f),
        })
    }

    fn text(&self) -> String {
        let Record { f, value, .. } = self.call;
        if value.is_null() { f.clone() } else { format!("{f}({})", short(value)) }
    }

    /// The operation in a sentence: `add(3) by c2 at 1.500s`.
    pub(super) fn named(&self) -> String {
        let time = format_time(self.end.unwrap_or(self.call).time);
        format!("{} by c{} at {time}", self.text(), self.call.process)
    }

    fn line(&self) -> String {
        let ending = match self.end.map(|end| (end, format_time(end.time))) {
            Some((Record { kind: Kind::Ok, value: Value::Null, .. }, at)) => format!("returned at {at}"),
            Some((Record { kind: Kind::Ok, value, .. }, at)) => format!("returned {} at {at}", short(value)),
            Some((Record { kind: Kind::Fail, .. }, at)) => format!("failed at {at}"),
            _ => "never returned".to_owned(),
        };
        format!("{} c{} {} {ending}", format_time(self.call.time), self.call.process, self.text())
    }

    /// The verdict that this operation breaks a rule. `claim` follows the operation in a sentence, and names `others`.
    pub(super) fn breaks(&self, (check, kind): (&str, &str), claim: &str, others: &[&Self]) -> Verdict {
        let mut shown = [&[self], others].concat();
        shown.sort_by_key(|it| it.id);
        shown.dedup_by_key(|it| it.id);
        let line = |it: &&Self| format!("{} {}", if it.id == self.id { '>' } else { ' ' }, it.line());
        Verdict::Violation(Violation {
            check: check.to_owned(),
            keys: Vec::new(),
            failing: self.id,
            operation: self.call.f.clone(),
            placed: Vec::new(),
            reason: Reason {
                kind: kind.to_owned(),
                sentence: format!("{} {claim}", self.named()),
                named: others.iter().map(|other| other.id).collect(),
            },
            core: Vec::new(),
            window: shown.iter().map(line).collect(),
        })
    }
}

/// The error for a record whose value is not `what`.
pub(super) fn unlike(record: &Record, what: &str) -> FormatError {
    FormatError::Line { line: record.line, what: Expected::instead(what, &record.value) }
}
