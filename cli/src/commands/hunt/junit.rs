//! A hunt as JUnit XML, with one test case for each scenario.

use std::path::Path;
use std::time::Duration;

use testbed::hunt::Hunt;

use super::HuntResults;
use super::summary::{explanation, gaps};
use crate::exit::Exit;
use crate::problem::Problem;
use crate::text::counted;
use crate::xml::XmlElement;
use crate::{junit, views};

const SUITE: &str = "test";

/// Writes the report that stays if the search never ends.
pub(crate) fn begin(path: &Path) -> Result<(), Problem> {
    views::prepare(path)?;
    junit::save(
        SUITE,
        vec![whole_case("error", "the search was refused or killed; see its log")],
        |suite| suite,
        path,
    )
}

pub(super) fn write(
    hunts: &[Hunt<'_>],
    results: &HuntResults,
    exit: Exit,
    took: Duration,
    path: &Path,
) -> Result<(), Problem> {
    let mut cases = Vec::from_iter(hunts.iter().map(|hunt| scenario_case(hunt, results)));
    // The report must not be green if the exit code is not.
    if exit != Exit::Holds && results.found.is_empty() {
        cases.push(match exit {
            Exit::Violation => whole_case("failure", "an earlier finding continues, or a measure is unusual"),
            Exit::BadInput => whole_case("error", "a run had bad input"),
            Exit::Diverged => whole_case("error", "a run was not deterministic"),
            Exit::Interrupted => whole_case("error", "the search was interrupted"),
            _ => whole_case("error", "the search is inconclusive; see its log"),
        });
    }
    junit::save(SUITE, cases, |suite| suite.attribute("time", format!("{:.3}", took.as_secs_f64())), path)
}

fn whole_case(status: &'static str, message: &str) -> XmlElement {
    let status = XmlElement::new(status).attribute("message", message);
    XmlElement::new("testcase").attribute("name", "the whole search").children([status])
}

fn scenario_case(hunt: &Hunt<'_>, results: &HuntResults) -> XmlElement {
    let name = hunt.scenario().name();
    let runs = results.runs_of.get(&name).copied().unwrap_or(0);
    let findings = Vec::from_iter(results.found.iter().filter(|finding| finding.scenario == name));
    let mut details = String::new();
    let mut lines = vec![counted(runs, "run")];
    lines.extend(gaps(hunt, findings.is_empty()).iter().map(|(label, text)| format!("{label}: {text}")));
    for finding in &findings {
        let account = explanation(&finding.violation);
        details += &format!(
            "{}\n{}\n{}\n",
            finding.violation.signature,
            account.message,
            account.evidence.join("\n")
        );
        // GitLab and Jenkins's JUnit Attachments plugin turn this syntax into a link to the file.
        lines.extend(finding.kept.first().map(|path| format!("[[ATTACHMENT|{}]]", path.display())));
    }
    let status = match findings.first() {
        Some(first) => {
            let failure =
                XmlElement::new("failure").attribute("message", explanation(&first.violation).message);
            Some(failure.attribute("type", first.violation.short_signature()).text(&details))
        }
        None => (runs == 0).then(|| XmlElement::new("skipped")),
    };
    XmlElement::new("testcase")
        .attribute("name", name)
        .attribute("classname", &hunt.scenario().source().file)
        .children(status.into_iter().chain([XmlElement::new("system-out").text(&lines.join("\n"))]))
}
