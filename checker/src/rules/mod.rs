//! Models that are rules about a whole history, and need no search for an order.
//!
//! They judge the workloads of Maelstrom (`src/maelstrom/workload/` there) whose results are not linearizable. Each is
//! in [`MODELS`](crate::models::MODELS).
//!
//! A *final read* is the last operation of a process, if it is a read that was invoked after every add.

mod counter;
mod exchange;
mod kafka;
mod replies;
mod set;
mod word_count;

use std::collections::BTreeMap;

use serde_json::Value;

use self::exchange::Exchange;
pub use self::set::SetStatistics;
use crate::formats::{FormatError, Judged, Kind, Record, Recorder, Recording};
use crate::isolation::AnomalyKind;
use crate::judge::{Budget, Verdict};
use crate::models::AnyModel;
use crate::spec::Reason;

/// The check of one model.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Rule {
    judge: fn(&Recording, &[Exchange<'_>]) -> Result<Verdict, FormatError>,
    /// Why a history without a violation shows nothing.
    gap: fn(&[Exchange<'_>]) -> Option<&'static str>,
}

impl Rule {
    pub(crate) const ECHO: Self = Self { judge: replies::judge_echoes, gap: |_| None };
    pub(crate) const UNIQUE_IDS: Self = Self { judge: replies::judge_ids, gap: |_| None };
    pub(crate) const SET: Self = Self { judge: set::judge, gap: set::gap };
    pub(crate) const COUNTER: Self = Self { judge: counter::judge, gap: counter::gap };
    pub(crate) const KAFKA: Self = Self { judge: kafka::judge, gap: |_| None };
    pub(crate) const WORD_COUNT: Self = Self { judge: word_count::judge, gap: |_| None };

    pub(crate) fn judge(self, recording: &Recording) -> Result<Judged, FormatError> {
        let exchanges = Exchange::all(recording);
        let verdict = (self.judge)(recording, &exchanges)?;
        let line = match &verdict {
            Verdict::Violation(violation) => Some(exchanges[violation.failing.0 as usize].call.line),
            Verdict::Ok | Verdict::Unknown(_) => None,
        };
        let answered = exchanges.iter().filter(|exchange| exchange.answer().is_some()).count();
        Ok(Judged { verdict, operations: exchanges.len(), answered, line })
    }

    pub(crate) fn gap(self, recording: &Recording) -> Option<&'static str> {
        (self.gap)(&Exchange::all(recording))
    }
}

/// The kind of a history's violation.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub enum Flaw {
    /// The reason that the model of an object gives.
    Object(Reason),
    /// An anomaly among transactions.
    Anomaly(AnomalyKind),
}

/// Why Maelstrom's checker would pass a history in which ours found this flaw. `None` if it would not, or if we cannot
/// tell.
pub fn overlooked_by_maelstrom(model: AnyModel, recording: &Recording, flaw: &Flaw) -> Option<&'static str> {
    match (model, model.name(), flaw) {
        (_, "eventual-set", _) => {
            let set = SetStatistics::of(recording);
            (set.lost == 0 && !set.stable_latencies.is_empty()).then_some(
                "Maelstrom would pass this: it looks only for elements that the very last read lacks",
            )
        }
        (_, "rw-register", Flaw::Anomaly(AnomalyKind::G0)) => {
            Some("Maelstrom would pass this anomaly: it finds no G0 among registers")
        }
        (_, "rw-register", Flaw::Anomaly(AnomalyKind::GarbageRead)) => Some(
            "Maelstrom would pass this anomaly: it allows values that nobody wrote. A missing key must read null",
        ),
        (_, "kafka", Flaw::Object(reason)) if reason.kind == kafka::UNSEEN => {
            Some("Maelstrom may pass this: its final polls can ask for the wrong keys")
        }
        (AnyModel::Object(model), "cas-register", _) => {
            let judged = model.judge(&without_refusals(recording), Budget::default()).ok()?;
            (judged.verdict == Verdict::Ok)
                .then_some("Maelstrom would pass this: it does not check whether errors 20 and 22 are true")
        }
        _ => None,
    }
}

/// The history in which reads of nothing and refused compare-and-sets have failed, as Maelstrom records them.
fn without_refusals(recording: &Recording) -> Recording {
    let mut recorder = Recorder::new(None, recording.initial.clone());
    for record in recording.records() {
        let refusal = if record.f == "read" { Value::Null } else { Value::Bool(false) };
        let kind = if record.kind == Kind::Ok && record.value == refusal { Kind::Fail } else { record.kind };
        recorder.add(Record { kind, ..record.clone() }, None).expect("the order of the events is unchanged");
    }
    recorder.finish()
}

/// How the operations of one name ended.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct OutcomeCounts {
    /// All of them, with those that never ended.
    pub invoked: u64,
    /// Those that were answered.
    pub ok: u64,
    /// Those that took no effect.
    pub failed: u64,
    /// Those of unknown outcome.
    pub unknown: u64,
}

impl OutcomeCounts {
    /// The counts of a history, by the names of its operations.
    pub fn by_name(recording: &Recording) -> BTreeMap<&str, Self> {
        let mut all: BTreeMap<&str, Self> = BTreeMap::new();
        recording.records().iter().for_each(|record| all.entry(&record.f).or_default().count(record.kind));
        all
    }

    /// The counts of a whole history.
    pub fn of(recording: &Recording) -> Self {
        let mut all = Self::default();
        recording.records().iter().for_each(|record| all.count(record.kind));
        all
    }

    fn count(&mut self, kind: Kind) {
        *match kind {
            Kind::Invoke => &mut self.invoked,
            Kind::Ok => &mut self.ok,
            Kind::Fail => &mut self.failed,
            Kind::Info => &mut self.unknown,
        } += 1;
    }
}
