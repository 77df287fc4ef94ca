//! A log with vector clocks for ShiViz. The sources named here are in the repository `DistributedClocks/shiviz`.

use std::collections::BTreeMap;
use std::io::{self, Write};

use contract::{Address, Time};
use timeline::{Event, Timeline, What};

use crate::messages::SentMessages;
use crate::words::{elided, phrase};

/// The first line of a file is the expression for an event. The second is the delimiter between executions, and stays
/// empty (`js/shiviz.js`).
const SETTINGS: &str = "(?<event>.*)\\n(?<host>\\S*) (?<clock>{.*})\n\n";
/// For each event, ShiViz counts all the lines before it (`js/model/parser.js`), so its time grows with events × bytes.
/// Its own largest examples have 5 000 events and 1.2 MB.
const EVENTS_MAX: usize = 5000;
/// A file has at most 1 MB. It keeps fewer events if that is necessary to fit.
const BYTES_MAX: usize = 1_000_000;
/// In characters. A program's log line can have any length.
const TEXT_MAX: usize = 600;

/// The part of a timeline that [`shiviz`] writes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct ShivizWindow {
    /// The time of the first event.
    pub from: Time,
    /// The time of the last event.
    pub until: Time,
    /// The number of events.
    pub events: usize,
}

/// Writes a log with vector clocks for ShiViz. A long timeline is cut to a [window](shiviz_window).
///
/// The first two lines configure the viewer, so load the file unedited. The clocks count from the start of the window.
///
/// # Errors
/// If writing to `out` fails.
pub fn shiviz(timeline: &Timeline, out: &mut dyn Write) -> io::Result<()> {
    out.write_all(fit(timeline).0.as_bytes())
}

/// The events around the failure that ShiViz can load, or the last ones if nothing failed. `None` if the whole run fits.
pub fn shiviz_window(timeline: &Timeline) -> Option<ShivizWindow> {
    fit(timeline).1
}

fn fit(timeline: &Timeline) -> (String, Option<ShivizWindow>) {
    let is_shown = |index: &usize| {
        let event = &timeline.events[*index];
        event.who.is_some() && event.what.queue().is_none()
    };
    let shown: Vec<usize> = (0..timeline.events.len()).filter(is_shown).collect();
    let (messages, to_failure) = (SentMessages::of(timeline), timeline.events_to_failure());
    let failure = shown.partition_point(|index| *index < to_failure);
    let mut events = shown.len().min(EVENTS_MAX);
    loop {
        // Take nine tenths of the events from before the failure, to show its causes.
        let end = (failure + events / 10).clamp(events, shown.len());
        let window = &shown[end - events..end];
        if let Some(text) = log(timeline, &messages, window) {
            let at = |index: Option<&usize>| index.map_or(timeline.end, |index| timeline.events[*index].at);
            let is_cut = events < shown.len() || timeline.left_out > 0;
            let window = ShivizWindow { from: at(window.first()), until: at(window.last()), events };
            return (text, is_cut.then_some(window));
        }
        // Clocks grow with the number of hosts, so a large cluster gets fewer events.
        events = events * 3 / 4;
    }
}

/// The file for the events at these indices, or `None` if it is too large.
///
/// A host's own clock must start at 1 and rise by 1 with each event (`js/model/modelGraph.js`). So the clocks count only
/// the events in the window.
fn log(timeline: &Timeline, messages: &SentMessages<'_>, window: &[usize]) -> Option<String> {
    type Clock = BTreeMap<Address, u64>;
    let (mut clocks, mut under_way) = (BTreeMap::<Address, Clock>::new(), BTreeMap::<u64, Clock>::new());
    let mut log = SETTINGS.to_owned();
    for &index in window {
        let Event { at, who, what } = &timeline.events[index];
        let who = who.expect("each event in the window has a host");
        let clock = clocks.entry(who).or_default();
        *clock.entry(who).or_default() += 1;
        let mut text = elided(phrase(timeline, messages, index), TEXT_MAX);
        match what {
            What::Send { id, .. } => drop(under_way.insert(*id, clock.clone())),
            What::Receive(id) if messages.get(*id).is_some_and(|message| message.sent < window[0]) => {
                text += ", sent before this log begins";
            }
            // Only the first delivery merges the sender's clock. A duplicate adds no information.
            What::Receive(id) => {
                for (host, time) in under_way.remove(id).unwrap_or_default() {
                    let known = clock.entry(host).or_default();
                    *known = time.max(*known);
                }
            }
            _ => {}
        }
        let at = if timeline.counts_steps { format!("step {}:", at.0) } else { format!("at {at}") };
        // In a JavaScript regex, `.` does not match line terminators.
        let text = text.replace(['\n', '\r', '\u{2028}', '\u{2029}'], " ");
        let name = |host: Address| timeline.names.of(host);
        let times = Vec::from_iter(clock.iter().map(|(host, time)| format!("\"{}\":{time}", name(*host))));
        log += &format!("{at} {text}\n{} {{{}}}\n", name(who), times.join(","));
        if log.len() > BYTES_MAX {
            return None;
        }
    }
    Some(log)
}
