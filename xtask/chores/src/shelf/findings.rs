//! The findings of `xtask/shelf/findings.toml`. `docs/trophies.md` and `docs/shelf.md` explain each.

use serde::Deserialize;
use testbed::report::{DataLoss, LossCause, Subjects};

use super::package::{Package, Registry};
use super::search::{self, Failure};

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct Findings {
    /// Bugs, by the rules of `docs/shelf.md`.
    pub(super) trophy: Vec<Finding>,
    /// Failures that the system's documents allow, or do not rule out.
    #[serde(default)]
    pub(super) weakness: Vec<Finding>,
}

impl Findings {
    /// The first finding that can cause the failure. One that names an output or a loss goes before one that does not.
    pub(super) fn cause(&self, scenario: &str, row: Option<&str>, failure: &Failure) -> Option<&Finding> {
        let all = self.trophy.iter().chain(&self.weakness);
        all.filter(|it| it.explains(scenario, row, failure))
            .min_by_key(|it| it.output.is_none() && it.loss.is_none())
    }
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct Finding {
    pub(super) name: String,
    pub(super) system: String,
    /// The scenario below `real/`, if it differs from the system's name.
    scenario: Option<String>,
    /// The rows that can show it. A search takes the first.
    #[serde(default)]
    rows: Vec<String>,
    /// The overrides of a search. They choose the configuration, the workload and kinds of faults, but no fault's moment.
    #[serde(default)]
    set: Vec<String>,
    /// The version that has it. By default the shelf's.
    pub(super) affected: Option<Release>,
    pub(super) fixed: Option<Release>,
    /// A failure's signature must start with one of these.
    signatures: Vec<String>,
    /// One of the tested programs' last lines must contain this.
    output: Option<String>,
    /// One of the losses that may have caused the failure must fit this.
    loss: Option<LossPattern>,
    /// A fault of this kind must have struck.
    fault: Option<String>,
}

/// The demands on a [`DataLoss`]. A missing key demands nothing.
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct LossPattern {
    cause: Option<LossCause>,
    /// The end of the file's path.
    path: Option<String>,
    offset: Option<u64>,
    acknowledged: Option<bool>,
}

impl LossPattern {
    fn matches(&self, loss: &DataLoss) -> bool {
        self.cause.is_none_or(|cause| cause == loss.cause)
            && self.path.as_ref().is_none_or(|end| loss.path.as_ref().is_some_and(|path| path.ends_with(end)))
            && self.offset.is_none_or(|offset| Some(offset) == loss.offset)
            && self.acknowledged.is_none_or(|acknowledged| acknowledged == loss.is_acknowledged)
    }
}

/// Another version of a system. It may come from another package.
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct Release {
    version: String,
    registry: Option<Registry>,
    name: Option<String>,
}

impl Release {
    pub(super) fn of(&self, usual: &Package) -> Package {
        Package {
            registry: self.registry.unwrap_or(usual.registry),
            name: self.name.clone().unwrap_or_else(|| usual.name.clone()),
            version: self.version.clone(),
            with: usual.with.clone(),
        }
    }
}

impl Finding {
    pub(super) fn scenario(&self) -> &str {
        self.scenario.as_deref().unwrap_or(&self.system)
    }

    /// The arguments of the sweep that finds it.
    pub(super) fn arguments(&self) -> Vec<String> {
        search::arguments(self.scenario(), self.rows.first().map(String::as_str), &self.set)
    }

    pub(super) fn matches(&self, failure: &Failure) -> bool {
        let Subjects { output, losses, .. } = &failure.subjects;
        self.signatures.iter().any(|start| failure.signature.starts_with(start))
            && self.output.iter().all(|words| output.iter().any(|line| line.contains(words)))
            && self.loss.iter().all(|pattern| losses.iter().any(|loss| pattern.matches(loss)))
            && self.fault.iter().all(|kind| failure.faults.contains(kind))
    }

    /// Whether it can cause this failure of the shelf's version.
    fn explains(&self, scenario: &str, row: Option<&str>, failure: &Failure) -> bool {
        let is_of_row = row.is_none_or(|row| self.rows.iter().any(|own| own == row));
        self.affected.is_none() && self.scenario() == scenario && is_of_row && self.matches(failure)
    }
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;

    fn failure(signature: &str, subjects: Value) -> Failure {
        let subjects = serde_json::from_value(subjects).expect("the subjects should parse");
        Failure { replay: "r".into(), signature: signature.into(), subjects, faults: vec!["kill".into()] }
    }

    #[test]
    fn loss_must_fit_every_key_of_its_pattern() {
        let loss = json!({
            "node": 1, "at": contract::Time::ZERO, "cause": "no-sync",
            "path": "/data/store.db", "offset": 0, "is_acknowledged": true,
        });
        let failure = failure("linearizable", json!({ "losses": [loss] }));
        let matches = |keys: &str| {
            let text = format!("name = 'a'\nsystem = 'db'\nsignatures = ['']\nloss = {{ {keys} }}");
            toml::from_str::<Finding>(&text).expect("the finding should parse").matches(&failure)
        };
        assert!(matches("cause = 'no-sync', path = '/store.db', offset = 0, acknowledged = true"));
        for other in ["cause = 'failed-sync'", "path = '/store'", "offset = 512", "acknowledged = false"] {
            assert!(!matches(other), "{other}");
        }
    }

    #[test]
    fn finding_explains_only_its_own_scenario_row_signature_evidence_fault_and_version() {
        let text =
            "name = 'a'\nsystem = 'db'\nrows = ['crash']\nsignatures = ['node-stopped']\noutput = 'magic'\n";
        let explains = |more: &str, scenario, row, signature: &str, line: &str| {
            let finding: Finding =
                toml::from_str(&format!("{text}{more}")).expect("the finding should parse");
            let failure = failure(signature, json!({ "output": [line] }));
            finding.explains(scenario, Some(row), &failure)
        };
        assert!(explains("", "db", "crash", "node-stopped/1", "bad magic number"));
        assert!(!explains("", "other", "crash", "node-stopped/1", "bad magic number"));
        assert!(!explains("", "db", "full", "node-stopped/1", "bad magic number"));
        assert!(!explains("", "db", "crash", "liveness", "bad magic number"));
        assert!(!explains("", "db", "crash", "node-stopped/1", "bad checksum"));
        assert!(explains("fault = 'kill'", "db", "crash", "node-stopped/1", "bad magic number"));
        assert!(!explains("fault = 'sync-error'", "db", "crash", "node-stopped/1", "bad magic number"));
        assert!(!explains("affected.version = '1'", "db", "crash", "node-stopped/1", "bad magic number"));
    }

    #[test]
    fn cause_is_the_finding_with_matching_evidence_before_one_without_evidence() {
        let text = "trophy = [{ name = 'wide', system = 'db', signatures = [''] }]
            weakness = [{ name = 'narrow', system = 'db', signatures = [''], output = 'magic' }]";
        let findings: Findings = toml::from_str(text).expect("the findings should parse");
        let cause = |line: &str| {
            let failure = failure("output", json!({ "output": [line] }));
            findings.cause("db", None, &failure).map(|finding| finding.name.as_str())
        };
        assert_eq!(["bad magic", "bad checksum"].map(cause), [Some("narrow"), Some("wide")]);
    }
}
