//! The page of a sweep or a hunt: an overview with a card for each finding, and then the run of each.

use testbed::refresh::Retry;
use testbed::report::{Basis, Properties};
use testbed::show;
use testbed::sweep::KindEffect;
use testbed::timeline::Keep;
use testbed::view::page::{Chapter, FindingCard, Packed, Tone};

use super::{Absent, Finding, LEADS_MAX, Triage};
use crate::basis;
use crate::commands::replay_line;
use crate::interrupt;
use crate::text::{count, counted, percent};

/// Only a merge of shards has more findings. The page must stay within its size.
const CARDS_MAX: usize = 200;
const EVIDENCE_MAX: usize = 40;

/// Adds the findings to the `overview`, and packs it with their runs.
pub(crate) fn chapters(triage: &Triage<'_>, mut overview: Chapter) -> Vec<Packed> {
    let with_run = triage.findings.len().min(LEADS_MAX);
    let cards = triage.findings.iter().enumerate().map(|(index, finding)| card(triage, finding, index));
    overview.findings =
        cards.take(CARDS_MAX).chain(triage.absent.iter().map(absent_card).take(CARDS_MAX)).collect();
    if triage.findings.len() > CARDS_MAX {
        overview
            .evidence
            .push(format!("the page has the {CARDS_MAX} most frequent findings; --json has all"));
    }
    let changes =
        triage.changes().unwrap_or_else(|| "this is the first search with a report here".to_owned());
    overview.facts.insert(0, ("Since the earlier search", changes));
    if overview.tone == Tone::Good && triage.absent.iter().any(|absent| absent.fate == Some(Retry::Continues))
    {
        overview.tone = Tone::Open;
        overview.verdict += ", but an earlier finding continues";
    }
    let runs = triage.findings.iter().take(with_run).enumerate().filter_map(|(index, finding)| {
        let spec = finding.diagnosis().map_or(&finding.lead.spec, |diagnosis| &diagnosis.spec).clone();
        let command = finding.with_replay("replay").or(finding.lead.command.clone()).unwrap_or_default();
        let title = title(finding, index);
        let cause = finding.cause().lines;
        interrupt::wait_for(move || {
            let (run, timeline) = show::record(&spec, Keep::default(), None);
            let mut chapter = show::result_chapter(&spec, &run, command);
            chapter.facts.insert(0, ("Run", std::mem::replace(&mut chapter.title, title)));
            chapter.cause = cause;
            chapter.pack(Some(timeline), 1 + with_run)
        })
    });
    [overview.pack(None, 1 + with_run)].into_iter().chain(runs).collect()
}

/// Adds what the passing runs of a scenario have covered. `of` names the scenario, if the search has several.
pub(crate) fn add_passes(overview: &mut Chapter, of: &str, basis: &Basis, properties: &Properties) {
    let rows = basis::rows(basis).into_iter().map(|(label, words)| [label.to_owned(), words]);
    overview.table(&format!("The passes{of}"), ["Subject", "Facts"], rows);
    show::add_properties(overview, &format!("Properties{of}"), properties);
}

fn title(finding: &Finding<'_>, index: usize) -> String {
    format!("Finding {}: {}", index + 1, finding.lead.signature)
}

fn effect(effect: &KindEffect) -> String {
    let with = percent(effect.failures_with, effect.runs_with);
    format!(
        "{} ({with} with it, {} without)",
        effect.kind,
        percent(effect.failures_without, effect.runs_without)
    )
}

fn card(triage: &Triage<'_>, finding: &Finding<'_>, index: usize) -> FindingCard {
    let lead = &finding.lead;
    let explanation = finding.explanation(EVIDENCE_MAX);
    let cause = finding.cause();
    let mut card = FindingCard::default();
    card.signatures = finding.leads().map(|lead| lead.signature.clone()).collect();
    card.status = finding.status();
    card.tone = if finding.is_new == Some(true) { Tone::Bad } else { Tone::Open };
    card.message = explanation.message;
    card.evidence = explanation.evidence;
    card.chapter = Some(title(finding, index));
    if triage.has_several_scenarios {
        card.facts.push(("Scenario", lead.scenario.name()));
    }
    let failures = finding.leads().map(|lead| lead.failures).sum();
    let rate =
        format!("{} of {}, {}", count(failures), counted(lead.runs, "run"), percent(failures, lead.runs));
    card.facts.push(("Rate", rate));
    let mut seeds = Vec::from_iter(finding.leads().flat_map(|lead| &lead.seeds));
    seeds.sort();
    if !seeds.is_empty() {
        let more = if failures > seeds.len() as u64 { ", …" } else { "" };
        card.facts.push(("Seeds", Vec::from_iter(seeds.iter().map(ToString::to_string)).join(", ") + more));
    }
    if !lead.likelier.is_empty() {
        card.facts.push(("Likelier with", Vec::from_iter(lead.likelier.iter().map(effect)).join(", ")));
    }
    card.commands.extend(finding.with_replay("replay").map(|command| ("Replay", command)));
    card.commands.extend(lead.command.clone().map(|command| ("First seed", command)));
    if cause.is_open {
        card.commands.extend(finding.with_replay("shrink").map(|command| ("Find the cause", command)));
    }
    card.cause = cause.lines;
    card
}

fn absent_card(absent: &Absent) -> FindingCard {
    let mut card = FindingCard::default();
    card.signatures = vec![absent.signature.clone()];
    card.status = Some(absent.status());
    card.tone = if matches!(absent.fate, Some(Retry::Gone(_))) { Tone::Good } else { Tone::Open };
    card.message = absent.reason();
    card.facts = vec![("Scenario", absent.scenario.clone()), ("When saved", absent.message.clone())];
    card.commands = vec![("Replay", replay_line(&absent.replay, absent.has_commands))];
    card
}
