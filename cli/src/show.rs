//! Formats a run's report as text.

use std::fmt::Write;
use std::time::Duration;

use testbed::RunSpec;
use testbed::report::{
    Ending, Explanation, FaultLog, FiredFault, GuestReport, NodeAnswers, Violation, notable_faults,
};
use testbed::spec::{MaelstromSpec, Place};
use testbed::timeline::NodeNames;
use testbed::timeline::sentence::rounded_time;
use testbed::{Bug, NodeId, Report, RunResult, Verdict};

use crate::basis;
use crate::properties;
use crate::term::{OutputStream, Style, Terminal};
use crate::text::{bytes, count, counted, one_line, short, span, table};
use crate::wrap::wrapped;

/// How many faults the summary of a run of commands lists.
const FAULTS_MAX: usize = 5;

/// The maximum number of evidence lines printed. `--json` has all of them.
const EVIDENCE_MAX: usize = 60;

/// The verdict in its colour.
pub(crate) fn verdict(verdict: &Verdict, out: OutputStream, term: &Terminal) -> String {
    let style = match verdict {
        Verdict::Ok => Style::Green,
        Verdict::Violation(_) => Style::Red,
        Verdict::Inconclusive { .. } => Style::Yellow,
    };
    term.paint(out, style, verdict.headline()).to_string()
}

/// A line of a list of faults.
pub(crate) fn fault(FiredFault { at, name, trigger, effect, .. }: &FiredFault, names: &NodeNames) -> String {
    let cause = trigger.as_ref().map_or(String::new(), |it| format!(" ({})", it.for_people(names)));
    format!("  {} {name}{cause}: {}", rounded_time(*at), effect.for_people(names))
}

/// The faults that fired, under a heading.
pub(crate) fn faults(spec: &RunSpec, log: &FaultLog) -> String {
    fault_list(spec, &Vec::from_iter(&log.faults))
}

fn fault_list(spec: &RunSpec, faults: &[&FiredFault]) -> String {
    let names = spec.node_names();
    let heading = if faults.is_empty() { "" } else { "faults\n" };
    heading.to_owned() + &String::from_iter(faults.iter().map(|fired| fault(fired, &names) + "\n"))
}

/// Some of the faults before a run's failure. A long list would push the output of a command off the screen.
fn few_faults(spec: &RunSpec, run: &RunResult) -> String {
    let all = &run.faults.faults;
    if all.len() <= FAULTS_MAX {
        return faults(spec, &run.faults);
    }
    let notable = notable_faults(run.strikes(), FAULTS_MAX);
    let heading = if notable.is_empty() { "faults\n" } else { "" };
    let others = counted((all.len() - notable.len()) as u64, "other");
    format!("{heading}{}  {others}; --verbose lists them\n", fault_list(spec, &notable))
}

/// The last line of a failure's summary.
pub(crate) fn reproduce_line(command: &str, out: OutputStream, term: &Terminal) -> String {
    term.folder(out).command(&format!("{} ", term.paint(out, Style::Bold, "reproduce: ")), command)
}

/// The message, signature and evidence of an ending's violation.
pub(crate) fn evidence(ending: &Ending) -> String {
    ending.violation().map_or(String::new(), violation)
}

pub(crate) fn violation(violation: &Violation) -> String {
    let Explanation { message, evidence, .. } = violation.account().summary(EVIDENCE_MAX);
    let mut text = format!("{:<11} {message}\n{:<11} {}\n", "", "signature", violation.signature);
    if !evidence.is_empty() {
        text += "evidence\n";
    }
    for line in &evidence {
        let _ = writeln!(text, "  {line}");
    }
    if let Some(more) = violation.evidence.len().checked_sub(EVIDENCE_MAX).filter(|more| *more > 0) {
        let _ = writeln!(text, "  … and {more} lines more; --json has all of them");
    }
    text
}

/// A warning line if no run reached the planted bug.
pub(crate) fn unreached(bug: Option<Bug>, out: OutputStream, term: &Terminal) -> String {
    bug.filter(|bug| !bug.was_consulted()).map_or(String::new(), |bug| {
        format!("{}: {}\n", term.paint(out, Style::Yellow, "inconclusive"), bug_not_reached(bug))
    })
}

pub(crate) fn bug_not_reached(bug: Bug) -> String {
    format!("execution never reached {bug}")
}

/// The first line adds up. The second counts attempts, and a stream repeats an attempt that failed.
fn message_figures(report: &Report, line: &mut impl FnMut(&str, String)) {
    let world = &report.world;
    let mut sent = format!("{} sent", count(world.messages_sent));
    if world.messages_duplicated > 0 {
        let _ = write!(sent, " and {} duplicated", count(world.messages_duplicated));
    }
    let missing = (world.messages_sent + world.messages_duplicated).saturating_sub(world.messages_delivered);
    line(
        "messages",
        format!("{sent}: {} delivered, {} not", count(world.messages_delivered), count(missing)),
    );
    let setbacks = [
        (world.messages_lost, "lost"),
        (world.messages_corrupted, "corrupted"),
        (world.messages_overflowed, "dropped by a full queue"),
        (world.messages_partitioned, "cut by a partition or a dead connection"),
        (world.messages_to_down, "to nodes that were down"),
        (world.segments_resent, "sent again"),
    ];
    let seen = setbacks.iter().filter(|(times, _)| *times > 0);
    let seen = Vec::from_iter(seen.map(|(times, setback)| format!("{} {setback}", count(*times))));
    if !seen.is_empty() {
        line("packets", seen.join(", "));
    }
}

/// The lines about a run of Maelstrom's protocol.
fn maelstrom_figures(
    spec: &RunSpec,
    settings: &MaelstromSpec,
    guests: &GuestReport,
    line: &mut dyn FnMut(&str, String),
) {
    let Some(figures) = &guests.maelstrom else { return };
    let renamed = settings.nodes(spec.world.nodes).into_iter().filter(|(name, id)| *name != id.to_string());
    let renamed = Vec::from_iter(renamed.map(|(name, id)| format!("{name} is {id}")));
    if !renamed.is_empty() {
        line("names", format!("{} in faults and reports", renamed.join(", ")));
    }
    line("available", format!("{:.1} % of the operations succeeded", 100.0 * figures.availability()));
    if let Some(messages) = figures.per_operation(figures.of_servers) {
        line("msgs-per-op", format!("{messages:.2} between servers"));
    }
    let latency = |quantile| Some(figures.set.as_ref()?.stable_latency(quantile)?.as_millis());
    if let [Some(median), Some(max)] = [0.5, 1.0].map(latency) {
        line("stable in", format!("{median} ms in the median, and {max} ms at most"));
    }
    guests.malformed_reply.iter().for_each(|reply| line("warning", reply.clone()));
}

/// The answers and errors by node and operation.
fn answer_table(answers: &[NodeAnswers], names: &NodeNames) -> String {
    if answers.is_empty() {
        return String::new();
    }
    let mut cells = vec![Vec::from(["by node", "answers", "errors"].map(str::to_owned))];
    let mut errors = vec![Some("commonest error")];
    for row in answers {
        let node = row.node.map_or("any".to_owned(), |node| names.of(node));
        cells.push(vec![format!("  {node} {}", row.operation), count(row.answered), count(row.errors)]);
        errors.push(row.commonest_error.as_deref());
    }
    let line = |(counts, error): (&str, Option<&str>)| match error {
        Some(error) => wrapped(&format!("{counts}  "), &one_line(error)) + "\n",
        None => format!("{counts}\n"),
    };
    table(0, &cells).lines().zip(errors).map(line).collect()
}

/// The nodes and the clients.
fn cluster(spec: &RunSpec) -> String {
    let program = testbed::registry::summary(&spec.system);
    let has_engine = spec.system.commands.is_none() && program.is_none();
    let engine = if has_engine { format!(" on {}", spec.engine) } else { String::new() };
    let number = if program.is_none_or(|program| program.has_clients) { spec.world.clients } else { 0 };
    let clients = counted(number.into(), "client");
    match spec.node_names().all() {
        [] => format!("{} of {}{engine}, {clients}", counted(spec.world.nodes.into(), "node"), spec.system),
        names if number == 0 => names.join(", "),
        names => format!("{}, {clients}", names.join(", ")),
    }
}

/// The zone of each node, and its number in the scenario if that differs.
fn places(spec: &RunSpec) -> String {
    let place = |node: NodeId| {
        let Place { listed_as, zone, .. } = spec.place_of(node);
        let zone = zone.map_or(String::new(), |zone| format!(" in {zone}"));
        let number = if listed_as == node { String::new() } else { format!(" (the scenario's {listed_as})") };
        format!("{node}{zone}{number}")
    };
    Vec::from_iter((1..=spec.world.nodes).map(NodeId).map(place)).join(", ")
}

/// The whole report of a run that took `took` on this machine.
pub(crate) fn report(
    spec: &RunSpec,
    run @ RunResult { report, measurements, guests, answers, warnings, load_start, .. }: &RunResult,
    took: Duration,
    verbose: bool,
    out: OutputStream,
    term: &Terminal,
) -> String {
    let mut text = String::new();
    let mut line = |label: &str, value: String| {
        let _ = writeln!(text, "{label:<11} {value}");
    };
    let names = spec.node_names();
    let bug = report.bug.map_or(String::new(), |bug| format!(", with the bug {bug} planted"));
    line("scenario", format!("{}, seed {}{bug}", report.scenario, report.seed));
    line("cluster", cluster(spec));
    if !spec.places.is_empty() {
        line("nodes", places(spec));
    }
    line("verdict", verdict(&report.verdict, out, term));
    for (label, words) in basis::rows(&run.basis) {
        line(label, one_line(&words));
    }
    let simulated = Duration::from_nanos(report.simulated.0);
    line(
        "simulated",
        format!(
            "{} in {}: {} times as fast as real time, {} events",
            span(simulated),
            span(took),
            short(simulated.as_secs_f64() / took.as_secs_f64().max(1e-9)),
            count(report.world.events)
        ),
    );
    if spec.has_start_up() {
        line("start-up", span(Duration::from_nanos(load_start.0)));
    }
    let operations = &report.operations;
    if spec.world.clients > 0 || operations.invoked > 0 {
        line(
            "operations",
            format!(
                "{} invoked, {} answered, {} of unknown outcome, {} still open",
                count(operations.invoked),
                count(operations.answered),
                count(operations.unknown),
                count(operations.open)
            ),
        );
    }
    message_figures(report, &mut line);
    match spec.maelstrom.as_ref().zip(guests.as_ref()) {
        Some((settings, guests)) => maelstrom_figures(spec, settings, guests, &mut line),
        None => {
            line(
                "disks",
                format!(
                    "{} fsyncs, {} writes of {}, {} reads",
                    count(report.world.disk_flushes),
                    count(report.world.disk_writes),
                    bytes(report.world.disk_bytes_written),
                    count(report.world.disk_reads)
                ),
            );
            // Only the built-in servers and programs report these.
            if guests.is_none() {
                line(
                    "cluster did",
                    format!(
                        "{}, {}, {} entries applied, {} journal records in {} group commits",
                        counted(report.seen.elections, "election"),
                        counted(report.world.crashes, "crash"),
                        count(report.seen.entries_applied),
                        count(report.storage.journal_records),
                        count(report.storage.journal_flushes)
                    ),
                );
            }
        }
    }
    let value = |name: &str| measurements.value(name).expect("the summary should name only known measures");
    let percentiles = |of: &str| {
        let millis = ["p50", "p90", "p99", "max"].map(|rank| (rank, value(&format!("{of}-{rank}-ms"))));
        let known = millis.iter().filter(|(_, millis)| millis.is_finite());
        Vec::from_iter(
            known.map(|(rank, millis)| format!("{rank} {}", span(Duration::from_secs_f64(millis / 1e3)))),
        )
        .join(", ")
    };
    if value("answered") > 0.0 {
        let [offered, completed] = ["offered", "completed"].map(|name| short(value(name) / value("seconds")));
        let from = span(Duration::from_nanos(measurements.start().0));
        line("load", format!("from {from} on: {offered} offered and {completed} completed a second"));
        line("latency", percentiles("latency"));
        line("response", percentiles("response") + ", from arrival");
    }
    if measurements.includes_preload() && report.verdict == Verdict::Ok {
        line("warning", "the preload outlasted the warm-up; write `preload = true`".to_owned());
    }
    for warning in warnings {
        line("warning", warning.sentence().for_people(&names));
    }
    // A command promises nothing to Seedbed, so the fault limit matters only where it has had an effect.
    if guests.is_none() || report.extent.withheld > 0 || !report.extent.damaged.is_empty() {
        line("faults", report.extent.sentence().for_people(&names));
    }
    line("digest", report.digest.to_string());
    text += &evidence(&run.ending);
    if let Some(guests) = guests {
        text += &answer_table(answers, &names);
        text += &properties::run_table(&guests.properties, verbose);
    }
    // Most situations are those of the built-in servers, and no command can reach them.
    let shown = run.counts().filter(|(_, n)| *n > 0 || verbose && guests.is_none());
    let table_lines: Vec<_> = shown.map(|(name, n)| vec![name.to_owned(), count(n)]).collect();
    if !table_lines.is_empty() {
        text += "what happened\n";
    }
    text += &table(2, &table_lines);
    text += &if guests.is_some() && !verbose { few_faults(spec, run) } else { faults(spec, &run.faults) };
    if report.verdict == Verdict::Ok {
        text += &unreached(report.bug, out, term);
        if operations.invoked > 0 && operations.answered == 0 {
            let _ = writeln!(
                text,
                "{}: no operation was answered",
                term.paint(out, Style::Yellow, "inconclusive")
            );
        }
    }
    text
}
