//! The findings in the summary of a job of GitHub Actions.
//!
//! The runner renders the file that `GITHUB_STEP_SUMMARY` names as Markdown. Within a block of HTML, which only a blank
//! line ends, no text is Markdown (GitHub Flavored Markdown, section 4.6).

use std::env;
use std::fs::File;
use std::io::Write;

use quick_xml::escape::escape;
use testbed::job_log;

use super::{Triage, note};
use crate::term::Terminal;
use crate::text::{count, sanitize};

/// GitHub drops a summary of more than 1 MiB.
const ROWS_MAX: usize = 100;

/// Appends a table of the findings, if this is such a job.
pub(crate) fn write(triage: &Triage<'_>, headline: &str, term: &Terminal) {
    let Some(path) = env::var_os("GITHUB_STEP_SUMMARY") else { return };
    if !job_log::is_github() {
        return;
    }
    let file = File::options().append(true).create(true).open(&path);
    if let Err(error) = file.and_then(|mut file| file.write_all(html(triage, headline).as_bytes())) {
        note(&format!("the job's summary was not written: {error}"), term);
    }
}

fn element(tag: &str, text: &str) -> String {
    format!("<{tag}>{}</{tag}>", escape(sanitize(text)).replace('\n', "<br>"))
}

fn html(triage: &Triage<'_>, headline: &str) -> String {
    let found = triage.findings.iter().map(|finding| {
        let signatures = Vec::from_iter(finding.leads().map(|lead| lead.signature.as_str())).join("\n");
        let failures = finding.leads().map(|lead| lead.failures).sum();
        let rate = format!("{} of {}", count(failures), count(finding.lead.runs));
        let status = finding.status().unwrap_or("found").to_owned();
        [status, finding.lead.scenario.name(), signatures, rate, finding.cause().lines.join("\n")]
    });
    let absent = triage.absent.iter().map(|absent| {
        [
            absent.status().to_owned(),
            absent.scenario.clone(),
            absent.signature.clone(),
            "0".to_owned(),
            absent.reason(),
        ]
    });
    let row =
        |tag, cells: [String; 5]| format!("<tr>{}</tr>\n", cells.map(|cell| element(tag, &cell)).concat());
    let rows = String::from_iter(found.chain(absent).take(ROWS_MAX).map(|cells| row("td", cells)));
    let mut html = element("h3", headline) + "\n";
    html.extend(triage.changes().map(|changes| element("p", &changes) + "\n"));
    if !rows.is_empty() {
        let head = row("th", ["Status", "Scenario", "Finding", "Runs", "Cause"].map(str::to_owned));
        html += &format!("<table>\n{head}{rows}</table>\n");
    }
    html + "\n"
}
