//! `results.edn`, with the keys and the layout of Maelstrom's.

use std::fmt::Display;

use testbed::Verdict;
use testbed::checker::rules::{OutcomeCounts, SetStatistics};
use testbed::report::{MaelstromReport, MessageCounts};
use testbed::spec::MaelstromSpec;

/// A map of keywords to values that are already EDN.
#[derive(Default)]
struct EdnMap(Vec<String>);

impl EdnMap {
    fn with(mut self, key: &str, value: impl Display) -> Self {
        let indent = format!("\n{}", " ".repeat(key.len() + 2));
        self.0.push(format!(":{key} {}", value.to_string().replace('\n', &indent)));
        self
    }

    fn with_some(self, key: &str, value: Option<impl Display>) -> Self {
        value.into_iter().fold(self, |map, value| map.with(key, value))
    }

    fn text(self) -> String {
        format!("{{{}}}", self.0.join(",\n").replace('\n', "\n "))
    }
}

/// JSON's escapes in strings are EDN's too.
fn string(text: &str) -> String {
    serde_json::Value::from(text).to_string()
}

fn verdict(map: EdnMap, verdict: Option<&Verdict>) -> EdnMap {
    match verdict {
        Some(Verdict::Ok) => map.with("valid?", true),
        Some(Verdict::Violation(finding)) => map
            .with("signature", string(&finding.signature))
            .with("error", string(&finding.message))
            .with("valid?", false),
        Some(Verdict::Inconclusive { what }) => map.with("error", string(what)).with("valid?", ":unknown"),
        None => map.with("valid?", ":unknown"),
    }
}

fn outcomes(is_valid: bool, OutcomeCounts { ok, failed, unknown, .. }: OutcomeCounts) -> EdnMap {
    let map = EdnMap::default().with("valid?", is_valid).with("count", ok + failed + unknown);
    map.with("ok-count", ok).with("fail-count", failed).with("info-count", unknown)
}

fn messages(counts: MessageCounts, per_operation: Option<f64>) -> String {
    let map = EdnMap::default().with("send-count", counts.sent).with("recv-count", counts.received);
    map.with("msg-count", counts.sent)
        .with_some("msgs-per-op", per_operation.map(|it| format!("{:?}", it as f32)))
        .text()
}

fn elements(set: &SetStatistics) -> EdnMap {
    let latency = |quantile: f64| Some(format!("{quantile} {}", set.stable_latency(quantile)?.as_millis()));
    let latencies: Option<Vec<_>> = [0.0, 0.5, 0.95, 0.99, 1.0].into_iter().map(latency).collect();
    let stable = set.stable_latencies.len();
    EdnMap::default()
        .with("attempt-count", set.attempts)
        .with("stable-count", stable)
        .with("stale-count", set.stable_latencies.iter().filter(|it| it.as_millis() > 0).count())
        .with("lost-count", set.lost)
        .with("never-read-count", set.attempts - stable - set.lost)
        .with_some("stable-latencies", latencies.map(|all| format!("{{{}}}", all.join(", "))))
}

pub(super) fn text(of_run: &Verdict, figures: &MaelstromReport, settings: &MaelstromSpec) -> String {
    let by_name = OutcomeCounts::by_name(&figures.history).into_iter();
    let by_name = by_name.fold(EdnMap::default(), |map, (f, it)| map.with(f, outcomes(it.ok > 0, it).text()));
    let stats = outcomes(figures.never_succeeded().is_none(), OutcomeCounts::of(&figures.history));
    let availability = EdnMap::default()
        .with("valid?", settings.availability.is_none_or(|least| least <= figures.availability()))
        .with("ok-fraction", format!("{:?}", figures.availability() as f32));
    let (mut all, of_servers) = (figures.of_clients, figures.of_servers);
    (all.sent, all.received) = (all.sent + of_servers.sent, all.received + of_servers.received);
    let net = EdnMap::default()
        .with("all", messages(all, figures.per_operation(all)))
        .with("clients", messages(figures.of_clients, None))
        .with("servers", messages(of_servers, figures.per_operation(of_servers)))
        .with("valid?", true);
    let workload =
        verdict(figures.set.as_ref().map(elements).unwrap_or_default(), figures.workload_verdict.as_ref());
    let map = EdnMap::default()
        .with("stats", stats.with("by-f", by_name.text()).text())
        .with("availability", availability.text())
        .with("net", net.text())
        .with("workload", workload.text());
    verdict(map, Some(of_run)).text() + "\n"
}
