//! The verdict on a finished run: its workload's model first, then Maelstrom's other checks, then the thresholds.

use std::time::Duration;

use checker::formats::Recording;
use checker::models::AnyModel;
use checker::rules::{Flaw, OutcomeCounts, SetStatistics, overlooked_by_maelstrom};
use checker::{Budget, Consistency};

use super::Maelstrom;
use harness::history::models::judge_recording;
use harness::history::records::Records;
use harness::report::{Ending, MaelstromReport, Violation};
use harness::spec::{MaelstromSpec, MaelstromWorkload};

/// Ends the history, and gathers the run's figures.
pub(super) fn figures(maelstrom: &Maelstrom, model: AnyModel, records: &mut Records) -> MaelstromReport {
    let history = Recording::clone(&records.finish_calls(model));
    let has_set = matches!(maelstrom.workload, Some(MaelstromWorkload::Broadcast | MaelstromWorkload::GSet));
    let [of_clients, of_servers] = maelstrom.network.counts.get();
    let set = has_set.then(|| SetStatistics::of(&history));
    let mut figures = MaelstromReport::new(history, of_clients, of_servers);
    figures.set = set;
    figures
}

pub(super) fn judge(maelstrom: &Maelstrom, model: AnyModel, records: &mut Records, budget: Budget) -> Ending {
    let mut figures = figures(maelstrom, model, records);
    let history = &figures.history;
    let have_clients_finished = records.finished_clients == maelstrom.network.clients;
    let (mut verdict, flaw) = match have_clients_finished {
        true => judge_recording(
            history,
            (model, Consistency::Linearizable, &maelstrom.settings.levels),
            budget,
            &records.recorder(),
        ),
        // An ordinary read would pass for a final one.
        false => (Ending::Undecided("the run ended before its clients did".to_owned()), None),
    };
    let last_failure = || records.last_failure.as_ref().map(|reason| format!("the last failure: {reason}"));
    if let (Ending::Violation(finding), Some(flaw)) = (&mut verdict, flaw) {
        let is_refusal = matches!(&flaw, Flaw::Object(reason) if reason.kind == "refused");
        if is_refusal {
            finding.add_all(last_failure());
        }
        finding.add_all(overlooked_by_maelstrom(model, history, &flaw));
    }
    figures.workload_verdict = Some(verdict.clone().into());
    if have_clients_finished && !matches!(verdict, Ending::Violation(_)) {
        let unavailable =
            unavailability(&figures, &maelstrom.settings).map(|finding| finding.with_facts(last_failure()));
        verdict =
            unavailable.or_else(|| excess(&figures, &maelstrom.settings)).map_or(verdict, Ending::Violation);
    }
    maelstrom.figures.replace(Some(figures));
    verdict
}

fn finding(check: &str, kind: &str, message: String) -> Violation {
    Violation::new(check, message).with_shape(kind)
}

fn unavailability(figures: &MaelstromReport, settings: &MaelstromSpec) -> Option<Violation> {
    if let Some((f, counts)) = figures.never_succeeded() {
        return Some(finding("availability", f, format!("no {f} succeeded, of {}", counts.invoked)));
    }
    let least = settings.availability.filter(|least| figures.availability() < *least)?;
    let OutcomeCounts { ok, invoked, .. } = OutcomeCounts::of(&figures.history);
    let message = format!("only {ok} of {invoked} operations succeeded, but a share of {least} is demanded");
    Some(finding("availability", "share", message))
}

fn excess(figures: &MaelstromReport, settings: &MaelstromSpec) -> Option<Violation> {
    let messages = figures.per_operation(figures.of_servers).zip(settings.messages_per_operation);
    if let Some((sent, limit)) = messages.filter(|(sent, limit)| sent >= limit) {
        let message =
            format!("servers sent {sent:.1} messages for each operation, but must stay below {limit}");
        return Some(finding("threshold", "messages", message));
    }
    let latency = |(name, quantile, limit): (&str, f64, Option<Duration>)| {
        let (latency, limit) =
            figures.set.as_ref()?.stable_latency(quantile).zip(limit).filter(|(it, most)| it >= most)?;
        let [latency, limit] = [latency, limit].map(|it| it.as_millis());
        let message = format!("the {name} stable latency is {latency} ms, but must stay below {limit} ms");
        Some(finding("threshold", &format!("{name}-latency"), message))
    };
    [("median", 0.5, settings.median_latency), ("maximum", 1.0, settings.max_latency)]
        .into_iter()
        .find_map(latency)
}
