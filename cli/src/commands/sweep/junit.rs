//! A sweep as JUnit XML, with one test case per scenario and per property.

use std::path::Path;
use std::slice;

use testbed::report::{PropertyRuns, PropertyStatus};
use testbed::sweep::{ScenarioTotals, Sweep, SweepFinding};

use super::notes::{self, SweepCaveat};
use super::{SweepReport, finding, summary};
use crate::exit::Exit;
use crate::problem::Problem;
use crate::text::counted;
use crate::xml::XmlElement;
use crate::{junit, views};

/// Writes the report that stays if the sweep never ends.
pub(super) fn begin(path: &Path) -> Result<(), Problem> {
    views::prepare(path)?;
    let error = XmlElement::new("error").attribute("message", "the sweep was refused or killed; see its log");
    save(vec![whole_sweep_case(error)], None, path)
}

pub(super) fn write(report: &SweepReport<'_>, path: &Path) -> Result<(), Problem> {
    let sweep = &report.sweep;
    let cases = sweep.scenarios.iter().map(|totals| scenario_case(sweep, totals));
    let cases = cases.chain(sweep.scenarios.iter().flat_map(property_cases));
    save(cases.chain(error(&notes::of_sweep(sweep)).map(whole_sweep_case)).collect(), Some(report), path)
}

fn save(cases: Vec<XmlElement>, report: Option<&SweepReport<'_>>, path: &Path) -> Result<(), Problem> {
    let describe = |suite: XmlElement| {
        let Some(SweepReport { sweep, took, .. }) = report else { return suite };
        let seeds =
            XmlElement::new("property").attribute("name", "seeds").attribute("value", &sweep.work.seeds);
        let properties = XmlElement::new("properties").children([seeds]);
        suite.attribute("time", format!("{:.3}", took.as_secs_f64())).children([properties])
    };
    junit::save("sweep", cases, describe, path)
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
    lines.extend(notes.iter().filter_map(|note| note.reason.clone()));
    for known in &totals.known_findings {
        let seeds = finding::known_seeds(known);
        lines.push(format!("known {}: {seeds}: {}", known.finding.name, known.finding.reason));
    }
    // GitLab and Jenkins's JUnit Attachments plugin turn this syntax into a link to the file.
    let replays = findings.iter().filter_map(|finding| finding.details.replays.first());
    lines.extend(replays.map(|path| format!("[[ATTACHMENT|{}]]", path.display())));
    XmlElement::new("testcase")
        .attribute("name", totals.scenario.name())
        .attribute("classname", &totals.scenario.source().file)
        .children(status.into_iter().chain([XmlElement::new("system-out").text(&lines.join("\n"))]))
}

fn property_cases(totals: &ScenarioTotals<'_>) -> Vec<XmlElement> {
    let case = |(name, runs): (&str, PropertyRuns)| {
        let result = format!("{} in {}", runs.status(), counted(runs.deciding_runs(), "run"));
        let status = match runs.status() {
            PropertyStatus::Held => None,
            PropertyStatus::Failed if totals.findings().next().is_some() => Some(("failure", result.clone())),
            // A known finding does not fail the sweep.
            PropertyStatus::Failed => Some(("skipped", "only known findings failed it".to_owned())),
            status if runs.is_missed() => Some(("error", status.to_string())),
            status => Some(("skipped", status.to_string())),
        };
        let status = status.map(|(element, message)| XmlElement::new(element).attribute("message", message));
        XmlElement::new("testcase")
            .attribute("name", name)
            .attribute("classname", totals.scenario.name())
            .children(status.into_iter().chain([XmlElement::new("system-out").text(&result)]))
    };
    totals.properties.by_status().into_iter().map(case).collect()
}

fn failure(findings: &[SweepFinding<'_>]) -> Option<XmlElement> {
    let first = findings.first()?;
    let described = findings.iter().map(|it| {
        format!("{}: {}\n{}\n", it.signature, counted(it.group.seeds, "seed"), finding::lines(it).join("\n"))
    });
    let failure = XmlElement::new("failure").attribute("message", &first.group.message);
    Some(failure.attribute("type", &first.details.short_signature).text(&String::from_iter(described)))
}

fn error(notes: &[SweepCaveat<'_>]) -> Option<XmlElement> {
    let SweepCaveat { label, text, .. } = notes.iter().find(|note| note.exit != Exit::Holds)?;
    Some(XmlElement::new("error").attribute("message", format!("{label}: {text}")).attribute("type", label))
}
