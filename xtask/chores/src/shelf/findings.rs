//! The findings of `xtask/shelf/findings.toml`. `docs/trophies.md` and `docs/shelf.md` explain each.

use serde::Deserialize;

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
    /// The first finding that can cause the failure. One that names its evidence goes before one that does not.
    pub(super) fn cause(&self, scenario: &str, row: Option<&str>, failure: &Failure) -> Option<&Finding> {
        let all = self.trophy.iter().chain(&self.weakness);
        all.filter(|it| it.explains(scenario, row, failure)).min_by_key(|it| it.evidence.is_empty())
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
    /// A line of its evidence must contain this.
    #[serde(default)]
    evidence: String,
    /// A fault of this kind must have struck.
    fault: Option<String>,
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
        self.signatures.iter().any(|start| failure.signature.starts_with(start))
            && failure.lines.iter().any(|line| line.contains(&self.evidence))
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
    use super::*;

    #[test]
    fn finding_explains_only_its_own_scenario_row_signature_evidence_fault_and_version() {
        let text = "name = 'a'\nsystem = 'db'\nrows = ['crash']\nsignatures = ['node-stopped']\nevidence = 'magic'\n";
        let explains = |more: &str, scenario, row, signature: &str, line: &str| {
            let finding: Finding =
                toml::from_str(&format!("{text}{more}")).expect("the finding should parse");
            let (lines, faults) = (vec![line.into()], vec!["kill".into()]);
            let failure = Failure { replay: "r".into(), signature: signature.into(), lines, faults };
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
            weakness = [{ name = 'narrow', system = 'db', signatures = [''], evidence = 'magic' }]";
        let findings: Findings = toml::from_str(text).expect("the findings should parse");
        let cause = |line: &str| {
            let (lines, faults) = (vec![line.into()], Vec::new());
            let failure = Failure { replay: "r".into(), signature: "output".into(), lines, faults };
            findings.cause("db", None, &failure).map(|finding| finding.name.as_str())
        };
        assert_eq!(["bad magic", "bad checksum"].map(cause), [Some("narrow"), Some("wide")]);
    }
}
