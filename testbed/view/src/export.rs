//! Exports a timeline in the formats of other tools.

mod shiviz;

use std::collections::BTreeSet;
use std::io::{self, Write};

use contract::{Address, Time};
use serde_json::{Value, json};
use timeline::{Timeline, What};

use crate::measures;
use crate::messages::SentMessages;
use crate::words::phrase;

pub use shiviz::{ShivizWindow, shiviz, shiviz_window};

/// Chrome's trace events, which Perfetto reads: a process for each node and client, and an arrow for each message.
///
/// Phases and fields are those of `TraceEvents.ts` in Chrome's DevTools. Times are microseconds; a step of a script takes a
/// millisecond.
///
/// # Errors
/// If writing to `out` fails.
pub fn perfetto(timeline: &Timeline, out: &mut dyn Write) -> io::Result<()> {
    let micros = |at: Time| if timeline.counts_steps { at.0 as f64 * 1e3 } else { at.0 as f64 / 1e3 };
    let (mut named, mut before) = (BTreeSet::new(), "");
    out.write_all(b"{\"traceEvents\":[\n")?;
    let mut write = |who: Option<Address>, at: Time, mut event: Value| {
        let pid = 1 + match who {
            None => 0,
            Some(Address::Node(node)) => u32::from(node.0),
            Some(Address::Client(client)) => u32::from(timeline.nodes) + u32::from(client.0),
        };
        if named.insert(pid) {
            let name = who.map_or("faults".to_owned(), |who| timeline.names.of(who));
            let naming = json!({ "ph": "M", "name": "process_name", "pid": pid, "tid": pid, "args": { "name": name } });
            write!(out, "{}{naming}", std::mem::replace(&mut before, ",\n"))?;
        }
        (event["pid"], event["tid"], event["ts"]) = (pid.into(), pid.into(), micros(at).into());
        write!(out, ",\n{event}")
    };
    let messages = SentMessages::of(timeline);
    for (index, event) in timeline.events.iter().enumerate() {
        if let Some(traced) = trace_event(timeline, &messages, index) {
            write(event.who, event.at, traced)?;
        }
    }
    // Two faults can overlap without one containing the other. Chrome's trace format allows that only for asynchronous
    // events (`b` and `e`).
    let faults = timeline.bands.iter().map(|band| (None, "fault", band.text.clone(), band.from, band.until));
    let operations = timeline.operations.iter().map(|operation| {
        let (text, until) =
            (format!("{}: {}", operation.text, operation.result()), operation.returned.map(|(at, _)| at));
        (Some(operation.client.into()), "operation", text, operation.invoked, until)
    });
    for (id, (who, kind, text, from, until)) in (1..).zip(faults.chain(operations)) {
        write(
            who,
            from,
            json!({ "ph": "b", "cat": kind, "name": kind, "id": id, "args": { "what": text } }),
        )?;
        write(who, until.unwrap_or(timeline.end), json!({ "ph": "e", "cat": kind, "name": kind, "id": id }))?;
    }
    out.write_all(b"\n]}\n")
}

fn trace_event(timeline: &Timeline, messages: &SentMessages<'_>, index: usize) -> Option<Value> {
    let slice = || json!({ "ph": "X", "dur": 0, "cat": "event", "name": phrase(timeline, messages, index) });
    let flow = |id: u64, direction: &str| {
        let mut slice = slice();
        (slice["bind_id"], slice[direction]) = (format!("{id:#x}").into(), true.into());
        slice
    };
    let arrival = |id: u64| messages.get(id)?.received;
    Some(match &timeline.events[index].what {
        What::Send { id, .. } if arrival(*id).is_some() => flow(*id, "flow_out"),
        What::Receive(id) if arrival(*id) == Some(index) => flow(*id, "flow_in"),
        What::Holds(held) => {
            let args = json!({ "term": held.epoch, "last": held.last, "commit": held.commit() });
            json!({ "ph": "C", "name": held.group.to_string(), "args": args })
        }
        What::Invoke(_) | What::Return(_) | What::Heal(_) => return None,
        what => match what.queue() {
            Some(queue) => json!({ "ph": "C", "name": "disk", "args": { "queue": queue } }),
            None => slice(),
        },
    })
}

/// The [`measures`] as CSV. Every cell is a number, or empty where nothing was answered.
///
/// # Errors
/// If writing to `out` fails.
pub fn csv(timeline: &Timeline, out: &mut dyn Write) -> io::Result<()> {
    writeln!(
        out,
        "from_s,invoked,answered,failed,unknown,waiting,faults,latency_p50_ms,latency_p99_ms,latency_max_ms"
    )?;
    let length = measures::interval(timeline.end);
    for (index, interval) in (0..).zip(measures::over_time(timeline, length)) {
        let measures::Interval { invoked, latencies, failed, unknown, waiting, faults } = &interval;
        let milliseconds =
            |percent| interval.percentile(percent).map(|took| (took.as_nanos() as f64 / 1e6).to_string());
        let took = [50, 99, 100].map(|percent| milliseconds(percent).unwrap_or_default()).join(",");
        let (from, answered) = ((length * index).as_secs_f64(), latencies.len());
        writeln!(out, "{from:.1},{invoked},{answered},{failed},{unknown},{waiting},{faults},{took}")?;
    }
    Ok(())
}
