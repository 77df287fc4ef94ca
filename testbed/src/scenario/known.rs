//! The tables `[[known]]`: findings that a scenario accepts.
//!
//! Each run is matched on its own, by its signature and its [`Subjects`]. So a known finding and a new one may share a
//! signature. Seedbed's messages are never matched, because their wording may change.
//!
//! Shrinking never turns a new failure into a known one: it discards any smaller run that matches an entry.
//!
//! An entry with `node` fits only a failure that blames some of those nodes, and no other. If several entries fit, the
//! first counts. `sweep --verbose` also lists the entries that fit no run.

use std::collections::BTreeSet;

use contract::NodeId;
use run::RunResult;
use run::spec::{CommandSpec, ServiceSpec};
use serde::{Deserialize, Serialize};
use timeline::NodeNames;

use super::decode::{OneOrMany, WithSpan, section};
use super::diagnostic::{ProblemList, suggest};
use super::names::{Faults, NameSet, ValidatedName};
use super::sections::File;
use super::{Scenario, numbered};
use crate::plan::{KINDS, Kind};
use crate::report::{DataLoss, FindingKind, Fired, LossCause, Subjects, Violation};

section! {
    /// A finding that sweeps and hunts count apart. A failure must fit every key that is given.
    Known {
        /// Its name in summaries. By default `known-1`, `known-2` and so on.
        "name" name: Option<WithSpan<String>>,
        /// Why it is accepted. Required.
        "reason" reason: WithSpan<String>,
        /// The failure's signature, or its start up to a slash. A list allows several. Required.
        "signature" signatures: WithSpan<OneOrMany>,
        /// The node that the failure accuses, as in `n1` or `db-1`. A list allows several.
        "node" nodes: Option<WithSpan<OneOrMany>>,
        /// A text within one of the programs' lines that the failure shows.
        "output" output: Option<WithSpan<String>>,
        /// A situation of `cluster.output.sometimes` that the run has reached. A list demands all.
        "situation" situations: Option<WithSpan<OneOrMany>>,
        /// A kind of fault that has struck in the run.
        "fault" fault: Option<ValidatedName<Faults>>,
        /// A loss of data that the failure shows.
        "loss" loss: Option<KnownLoss>,
        /// The row in which it is accepted, or a list of rows. By default all.
        "row" rows: Option<WithSpan<OneOrMany>>,
    }

    /// A loss of data on a command's disk.
    KnownLoss {
        /// Why the data was not durable, as in `no-sync` or `failed-sync`.
        "cause" cause: Option<ValidatedName<LossCauses>>,
        /// The end of the file's path.
        "path" path: Option<String>,
        /// The offset of the lost write, in bytes.
        "offset" offset: Option<u64>,
        /// Whether the data held a value whose write was acknowledged.
        "acknowledged" is_acknowledged: Option<bool>,
    }
}

const LOSS_CAUSES: [(&str, LossCause); 6] = [
    ("no-write", LossCause::NoWrite),
    ("no-sync", LossCause::NoSync),
    ("unfinished-sync", LossCause::UnfinishedSync),
    ("failed-sync", LossCause::FailedSync),
    ("unsynced-creation", LossCause::UnsyncedCreation),
    ("unsynced-removal", LossCause::UnsyncedRemoval),
];

#[derive(Clone, Copy, Debug)]
pub(crate) struct LossCauses;

impl NameSet for LossCauses {
    const WHAT: &'static str = "cause";

    fn known() -> Vec<&'static str> {
        LOSS_CAUSES.map(|(name, _)| name).into()
    }
}

/// A finding that a scenario accepts.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct KnownFinding {
    /// Its name, which is unique in the scenario.
    pub name: String,
    /// Why it is accepted.
    pub reason: String,
    /// Without any, it fits every signature.
    signatures: Vec<String>,
    nodes: Option<BTreeSet<NodeId>>,
    output: Option<String>,
    #[serde(default)]
    situations: BTreeSet<String>,
    fault: Option<String>,
    loss: Option<LossPattern>,
    /// Whether it stands for any failure of a dependency itself.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    is_of_dependency: bool,
    /// Whether it is the one that a search [seeks](Scenario::seeking). No later entry accepts its failures.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    is_sought: bool,
}

impl KnownFinding {
    /// The first of `known` that fits the violation of a run.
    pub fn of_run<'a>(known: &'a [Self], run: &RunResult) -> Option<&'a Self> {
        let violation = run.ending.violation()?;
        let signatures = [&violation.signature, violation.short_signature()];
        let fits =
            |it: &&Self| signatures.iter().any(|own| it.matches(own, &violation.subjects, &run.report.fired));
        known.iter().find(fits).filter(|it| !it.is_sought)
    }

    /// An entry that fits every failure.
    fn of_all(name: String, reason: &str) -> Self {
        Self {
            name,
            reason: reason.to_owned(),
            signatures: Vec::new(),
            nodes: None,
            output: None,
            situations: BTreeSet::new(),
            fault: None,
            loss: None,
            is_of_dependency: false,
            is_sought: false,
        }
    }

    fn fits_signature(&self, fits: impl Fn(&str) -> bool) -> bool {
        self.signatures.is_empty() || self.signatures.iter().any(|listed| fits(listed))
    }

    /// Whether it accepts a failure together with others that have other causes. `signature` is the short form of `full`.
    pub(crate) fn is_broad_for(&self, signature: &str, full: &str) -> bool {
        if self.is_of_dependency || full != signature && self.signatures.iter().any(|listed| listed == full) {
            return false;
        }
        let check = signature.split('/').next().unwrap_or_default();
        if FindingKind::of_check(check) == FindingKind::Test {
            // The whole signature of a test names its assertion or its error. Other lines of its output may be alike.
            let names_error = self.output.as_ref().is_some_and(|text| signature.contains(text));
            return !names_error && self.signatures.iter().all(|listed| listed != signature);
        }
        // Most runs have a kill or a partition, so only a trouble of the disk names a cause.
        let names_rare_fault =
            KINDS.iter().any(|it| it.kind.troubles_disk() && self.fault.as_deref() == Some(it.name));
        self.output.is_none() && !names_rare_fault && self.loss.is_none() && self.situations.is_empty()
    }

    /// Whether it accepts a failed assertion of a Linux program.
    pub fn may_be_assertion(&self) -> bool {
        self.fits_signature(|listed| starts_with_parts(listed, Violation::PROPERTY))
    }

    /// Whether it fits a violation. `fired` has the faults of that run.
    pub fn matches(&self, signature: &str, subjects: &Subjects, fired: &[Fired]) -> bool {
        let Subjects { nodes: accused, output, situations, losses, .. } = subjects;
        let mut actions = fired.iter().filter_map(|fired| fired.action.as_ref());
        self.fits_signature(|start| starts_with_parts(signature, start))
            && self.nodes.as_ref().is_none_or(|nodes| !accused.is_empty() && accused.is_subset(nodes))
            && self.output.as_ref().is_none_or(|text| output.iter().any(|line| line.contains(text)))
            && self.situations.is_subset(situations)
            && self.fault.as_ref().is_none_or(|kind| actions.any(|action| counts_as(action.kind, kind)))
            && self.loss.as_ref().is_none_or(|pattern| losses.iter().any(|loss| pattern.matches(loss)))
    }
}

impl Scenario {
    /// The scenario for a search of one bug. Only the failures that fit its entry are findings, and all others are known.
    #[must_use]
    pub fn seeking(mut self, bug: &KnownFinding) -> Self {
        self.known.retain(|known| known.name != bug.name);
        self.known.insert(0, KnownFinding { is_sought: true, ..bug.clone() });
        let reason = format!("They do not look like {}.", bug.name);
        self.known.push(KnownFinding::of_all("other failures".to_owned(), &reason));
        self
    }
}

/// A weakness that any kill shows is also shown by one that follows a stall.
fn counts_as(fired: Kind, name: &str) -> bool {
    fired.info().name == name || fired == Kind::StallKill && Kind::Kill.info().name == name
}

/// Only whole parts count, so that `node-stopped/1` does not accept `node-stopped/134`.
fn starts_with_parts(signature: &str, start: &str) -> bool {
    signature.strip_prefix(start).is_some_and(|rest| rest.is_empty() || rest.starts_with('/'))
}

/// The demands on a [`DataLoss`]. `None` demands nothing.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
struct LossPattern {
    cause: Option<LossCause>,
    path: Option<String>,
    offset: Option<u64>,
    is_acknowledged: Option<bool>,
}

impl LossPattern {
    fn of(given: &KnownLoss) -> Self {
        let named = given.cause.and_then(|cause| LOSS_CAUSES.iter().find(|(name, _)| *name == cause.text));
        Self {
            cause: named.map(|(_, cause)| *cause),
            path: given.path.clone(),
            offset: given.offset,
            is_acknowledged: given.is_acknowledged,
        }
    }

    fn matches(&self, loss: &DataLoss) -> bool {
        self.cause.is_none_or(|cause| cause == loss.cause)
            && self.path.as_ref().is_none_or(|end| loss.path.as_ref().is_some_and(|path| path.ends_with(end)))
            && self.offset.is_none_or(|offset| Some(offset) == loss.offset)
            && self.is_acknowledged.is_none_or(|is_acknowledged| is_acknowledged == loss.is_acknowledged)
    }
}

/// Checks all tables `[[known]]` of a file, and returns the findings of one row.
pub(super) fn read(
    file: &File,
    row: Option<&str>,
    nodes: &NodeNames,
    problems: &mut ProblemList,
) -> Vec<KnownFinding> {
    let given_names = file.known.iter().map(|it| it.value.name.as_ref().map(|name| name.value.as_str()));
    let names = numbered(given_names.map(|name| (name, "known")));
    let mut findings = Vec::new();
    for (index, WithSpan { value: given, span }) in file.known.iter().enumerate() {
        let name = &names[index];
        if names[..index].contains(name) {
            problems.add::<()>(span.clone(), format!("another known finding is named `{name}` too"));
        }
        refuse_empty_values(given, problems);
        let finding = KnownFinding {
            name: name.clone(),
            reason: Vec::from_iter(given.reason.value.split_whitespace()).join(" "),
            signatures: given.signatures.value.0.iter().map(|it| it.value.clone()).collect(),
            nodes: given.nodes.as_ref().map(|names| read_nodes(&names.value, nodes, problems)),
            output: given.output.as_ref().map(|it| it.value.clone()),
            situations: read_situations(file, given, problems),
            fault: given.fault.map(|kind| kind.text.to_owned()),
            loss: given.loss.as_ref().map(LossPattern::of),
            is_of_dependency: false,
            is_sought: false,
        };
        if let Some(WithSpan { value: OneOrMany(rows), .. }) = &given.rows {
            refuse_unknown_rows(file, rows, problems);
            if rows.iter().all(|it| Some(it.value.as_str()) != row) {
                continue;
            }
        }
        findings.push(finding);
    }
    findings
}

/// A dependency that stops or does not come back says nothing about the application.
pub(super) fn of_dependencies(commands: &CommandSpec) -> Vec<KnownFinding> {
    let reason = "It stopped, or did not get ready again. That is no finding against the application.";
    let finding = |service: &ServiceSpec| KnownFinding {
        signatures: ["node-stopped", "not-ready"].map(str::to_owned).into(),
        nodes: commands.nodes_of(&service.name).map(BTreeSet::from_iter),
        is_of_dependency: true,
        ..KnownFinding::of_all(format!("failure of the dependency {}", service.name), reason)
    };
    commands.services.iter().filter(|service| service.is_dependency).map(finding).collect()
}

fn refuse_empty_values(given: &Known, problems: &mut ProblemList) {
    let mut texts = vec![(&given.reason, "say why this finding is accepted")];
    texts.extend(given.name.iter().map(|it| (it, "give a name, or leave the key out")));
    texts.extend(given.signatures.value.0.iter().map(|it| (it, "copy the signature from a sweep's finding")));
    texts.extend(given.output.iter().map(|it| (it, "it would match any line; quote the program's error")));
    for (text, help) in texts {
        if text.value.trim().is_empty() {
            problems.add_with_help::<()>(text.span.clone(), "the text is empty", help);
        }
    }
    for list in given.nodes.iter().chain(&given.rows).chain([&given.signatures]) {
        if list.value.0.is_empty() {
            problems.add::<()>(list.span.clone(), "the list is empty, so no failure can match");
        }
    }
}

fn refuse_unknown_rows(file: &File, rows: &[WithSpan<String>], problems: &mut ProblemList) {
    let names = Vec::from_iter(file.rows.iter().map(|row| row.name.value.as_str()));
    for WithSpan { value: name, span } in rows {
        if !names.contains(&name.as_str()) {
            let help = suggest(name, names.iter().copied());
            problems.add_with_help::<()>(span.clone(), format!("no row is named `{name}`"), help);
        }
    }
}

fn read_situations(file: &File, given: &Known, problems: &mut ProblemList) -> BTreeSet<String> {
    let patterns = file.cluster.output.iter().flat_map(|output| &output.value.sometimes.0);
    let names = Vec::from_iter(patterns.map(|(name, _)| name.value.as_str()));
    let mut situations = BTreeSet::new();
    for WithSpan { value: name, span } in given.situations.iter().flat_map(|list| &list.value.0) {
        if !names.contains(&name.as_str()) {
            let help = "give it a pattern in `cluster.output.sometimes`";
            problems.add_with_help::<()>(span.clone(), format!("no situation is named `{name}`"), help);
        }
        situations.insert(name.clone());
    }
    situations
}

/// A node may lie beyond the cluster, because a row or an override can make the cluster smaller.
fn read_nodes(names: &OneOrMany, nodes: &NodeNames, problems: &mut ProblemList) -> BTreeSet<NodeId> {
    let read = |WithSpan { value: name, span }: &WithSpan<String>| {
        let numbered =
            name.strip_prefix('n').and_then(|number| number.parse().ok()).filter(|number| *number > 0);
        numbered.map(NodeId).or_else(|| nodes.find(name)).or_else(|| {
            let help = match nodes.all() {
                [] => "nodes are called n1, n2 and so on".to_owned(),
                known => suggest(name, known.iter().map(String::as_str)),
            };
            problems.add_with_help(span.clone(), format!("there is no node `{name}`"), help)
        })
    };
    names.0.iter().filter_map(read).collect()
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn loss_must_fit_every_key_of_its_pattern() {
        let loss = json!({
            "node": 1, "at": contract::Time::ZERO, "cause": "no-sync",
            "path": "/data/store.db", "offset": 0, "is_acknowledged": true,
        });
        let subjects = Subjects::deserialize(json!({ "losses": [loss] })).expect("the subjects should parse");
        let matches = |keys: &str| {
            let text = format!("name = 'a'\n[[known]]\nreason = 'r'\nsignature = 's'\nloss = {{ {keys} }}");
            let scenario = Scenario::parse("a.toml", &text, &[]).expect("the scenario should parse");
            scenario.known_findings()[0].matches("s", &subjects, &[])
        };
        assert!(matches("cause = 'no-sync', path = '/store.db', offset = 0, acknowledged = true"));
        for other in ["cause = 'failed-sync'", "path = '/store'", "offset = 512", "acknowledged = false"] {
            assert!(!matches(other), "{other}");
        }
    }
}
