//! A sweep as JUnit XML, with one test case per scenario.
//!
//! The file follows `junit-10.xsd` of Jenkins's xUnit plugin. `cargo xtask fleet schemas` validates it.

use std::path::Path;
use std::{fs, slice};

use testbed::sweep::{ScenarioTotals, Sweep, SweepFinding};

use super::notes::{self, SweepCaveat};
use super::xml::XmlElement;
use super::{SweepReport, finding, summary};
use crate::exit::Exit;
use crate::problem::Problem;
use crate::text::counted;
use crate::views;

/// Writes the report that stays if the sweep never ends.
pub(super) fn begin(path: &Path) -> Result<(), Problem> {
    views::prepare(path)?;
    let error = XmlElement::new("error").attribute("message", "the sweep was refused or killed; see its log");
    save(vec![whole_sweep_case(error)], None, path)
}

pub(super) fn write(report: &SweepReport<'_>, path: &Path) -> Result<(), Problem> {
    let sweep = &report.sweep;
    let cases = sweep.scenarios.iter().map(|totals| scenario_case(sweep, totals));
    save(cases.chain(error(&notes::of_sweep(sweep)).map(whole_sweep_case)).collect(), Some(report), path)
}

fn save(cases: Vec<XmlElement>, report: Option<&SweepReport<'_>>, path: &Path) -> Result<(), Problem> {
    let [skipped, errors, failures] = ["skipped", "error", "failure"]
        .map(|status| cases.iter().filter(|case| case.has_child(status)).count());
    // The JUnit schema does not allow a `skipped` attribute on the root element.
    let root = XmlElement::new("testsuites")
        .attribute("name", "seedbed")
        .attribute("tests", cases.len())
        .attribute("failures", failures)
        .attribute("errors", errors);
    let mut suite = XmlElement::new("testsuite")
        .attribute("name", "sweep")
        .attribute("tests", cases.len())
        .attribute("skipped", skipped)
        .attribute("errors", errors)
        .attribute("failures", failures);
    let mut properties = None;
    if let Some(SweepReport { sweep, took, .. }) = report {
        suite = suite.attribute("time", format!("{:.3}", took.as_secs_f64()));
        let seeds =
            XmlElement::new("property").attribute("name", "seeds").attribute("value", &sweep.work.seeds);
        properties = Some(XmlElement::new("properties").children([seeds]));
    }
    let document = root.children([suite.children(properties.into_iter().chain(cases))]).document();
    document.and_then(|xml| fs::write(path, xml)).map_err(|error| Problem::Write(path.to_owned(), error))
}

/// The test case for an error that belongs to no scenario.
fn whole_sweep_case(error: XmlElement) -> XmlElement {
    XmlElement::new("testcase").attribute("name", "the whole sweep").children([error])
}

fn scenario_case(sweep: &Sweep<'_>, totals: &ScenarioTotals<'_>) -> XmlElement {
    let (findings, notes) = (Vec::from_iter(totals.findings()), notes::of_scenario(sweep, totals));
    let skipped = (totals.tally.runs == 0).then(|| XmlElement::new("skipped"));
    let status = failure(&findings).or_else(|| error(&notes)).or(skipped);
    let mut lines = vec![summary::verdicts(sweep, slice::from_ref(totals))];
    lines.extend(notes.iter().map(|note| format!("{}: {}", note.label, note.text)));
    // GitLab and Jenkins's JUnit Attachments plugin turn this syntax into a link to the file.
    let replays = findings.iter().filter_map(|finding| finding.details.replays.first());
    lines.extend(replays.map(|path| format!("[[ATTACHMENT|{}]]", path.display())));
    XmlElement::new("testcase")
        .attribute("name", totals.scenario.name())
        .attribute("classname", &totals.scenario.source().file)
        .children(status.into_iter().chain([XmlElement::new("system-out").text(&lines.join("\n"))]))
}

fn failure(findings: &[SweepFinding<'_>]) -> Option<XmlElement> {
    let first = findings.first()?;
    let described = findings.iter().map(|it| {
        format!("{}: {}\n{}\n", it.signature, counted(it.group.seeds, "seed"), finding::lines(it).join("\n"))
    });
    let failure = XmlElement::new("failure").attribute("message", &first.group.message);
    Some(failure.attribute("type", first.signature).text(&String::from_iter(described)))
}

fn error(notes: &[SweepCaveat<'_>]) -> Option<XmlElement> {
    let SweepCaveat { label, text, .. } = notes.iter().find(|note| note.exit != Exit::Holds)?;
    Some(XmlElement::new("error").attribute("message", format!("{label}: {text}")).attribute("type", label))
}
