//! The findings in a terminal.

use std::collections::BTreeSet;

use super::{Absent, Finding, Lead, Triage};
use crate::term::{OutputStream, Style, Terminal};
use crate::text::{counted, one_line};

/// More than two findings keep their evidence if they take at most this many lines.
const LINES_MAX: usize = 30;
/// Repeats of a signature fill the findings only up to this many lines, which leave the totals on the screen.
const REPEATS_LINES_MAX: usize = 13;
/// Only a merge of shards has more signatures.
const FINDINGS_MAX: usize = 20;
/// The evidence of a shrunk run, if its finding is the only one. Others get half of it.
const EVIDENCE_MAX: usize = 20;

pub(crate) struct FindingsText<'a> {
    pub(crate) triage: &'a Triage<'a>,
    pub(crate) verbose: bool,
    /// Says how often or when a lead showed.
    pub(crate) frequency: &'a dyn Fn(&Lead<'_>) -> String,
    pub(crate) out: OutputStream,
    pub(crate) term: &'a Terminal,
}

impl FindingsText<'_> {
    /// Each finding, with its evidence if there is room.
    pub(crate) fn text(&self) -> String {
        let Triage { findings, absent, .. } = self.triage;
        let mut text = String::from_iter(findings.iter().map(|finding| self.finding(finding, true)));
        if !self.verbose && findings.len() > 2 && text.lines().count() > LINES_MAX {
            text = self.briefly();
        }
        text.extend(absent.iter().map(|absent| self.absent(absent)));
        text.extend(self.triage.changes().map(|changes| format!("  since the earlier search: {changes}\n")));
        text
    }

    /// The findings without their evidence. A signature comes again for another scenario only while there is room.
    fn briefly(&self) -> String {
        let mut text = String::new();
        let mut signatures = BTreeSet::new();
        let mut omitted = 0;
        for finding in &self.triage.findings {
            let own = self.finding(finding, false);
            let is_distinct = signatures.insert(&finding.lead.signature) && signatures.len() <= FINDINGS_MAX;
            if is_distinct || text.lines().count() + own.lines().count() <= REPEATS_LINES_MAX {
                text += &own;
            } else {
                omitted += 1;
            }
        }
        match omitted {
            0 => text + "  --verbose adds the evidence\n",
            _ => format!("{text}  … and {}; --verbose lists all\n", counted(omitted, "more finding")),
        }
    }

    fn folded(&self, text: &str) -> String {
        self.term.folder(self.out).text(text, 2)
    }

    fn heading(&self, lead: &Lead<'_>) -> String {
        let of = self.triage.of_scenario(&lead.scenario.name());
        one_line(&format!("{}{of}{}", lead.signature, (self.frequency)(lead)))
    }

    fn finding(&self, finding: &Finding<'_>, has_evidence: bool) -> String {
        let Self { out, term, .. } = *self;
        let status = finding.status().map_or(String::new(), |status| format!(", {status}"));
        let label = term.paint(out, Style::Red, "finding");
        let mut lines = format!("  {label} {}{status}\n", self.heading(&finding.lead));
        for variant in &finding.variants {
            lines += &format!("    in other words: {}\n", self.heading(variant));
        }
        for other in &finding.others {
            lines += &format!("    with the same cause: {}\n", self.heading(other));
        }
        let is_alone = self.verbose || self.triage.findings.len() == 1;
        let explanation = finding.explanation(if is_alone { EVIDENCE_MAX } else { EVIDENCE_MAX / 2 });
        lines += &format!("    {}\n", one_line(&explanation.message));
        if has_evidence {
            lines.extend(explanation.evidence.iter().map(|line| format!("      {}\n", one_line(line))));
        }
        if let (None, Some(error)) = (finding.replay(), &finding.lead.save_error) {
            lines += &format!("    not saved: {}\n", one_line(error));
        }
        let mut text = self.folded(&lines);
        text += &finding.cause().labelled(4, finding.with_replay("shrink").as_deref(), out, term);
        let commands =
            [("replay:    ", finding.with_replay("replay")), ("reproduce: ", finding.lead.command.clone())];
        for (label, command) in commands {
            text.extend(command.map(|it| term.folder(out).command(&format!("    {label}"), &one_line(&it))));
        }
        text
    }

    fn absent(&self, absent: &Absent) -> String {
        let label = self.term.paint(self.out, Style::Yellow, absent.status());
        let what = one_line(&(absent.signature.clone() + &self.triage.of_scenario(&absent.scenario)));
        self.folded(&format!("  {label} {what}\n    {}\n", absent.reason()))
    }
}
