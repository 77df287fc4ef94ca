//! A timeline as the page's script reads it (`assets/run.js`): columns of small numbers, which compress well.
//!
//! Times count from `origin`, so that a double holds them exactly. A text is stored as its index in `texts`. Lanes
//! number the nodes from 0, then the clients. -1 means none.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Display;

use contract::{Address, Time};
use serde::{Serialize, Serializer};
use serde_json::{Value, json};
use timeline::{Holding, Terms, Timeline, What};

use super::figures::FigureSeries;
use crate::measures::{Representative, representatives};
use crate::messages::SentMessages;
use crate::story::{self, Length, Step};
use crate::words::{answer, elided, phrase};

/// How many characters of a text the page keeps.
const TEXT_MAX: usize = 600;
/// The number of buckets in the overview of the whole run.
const OVERVIEW: usize = 300;
/// The summary has one operation per bucket for this many events of the window, so that it shrinks with the page.
const EVENTS_PER_REPRESENTATIVE: usize = 10_000;

/// Delta-encoded numbers.
#[derive(Default)]
struct DeltaColumn(Vec<i64>);

impl Serialize for DeltaColumn {
    fn serialize<S: Serializer>(&self, to: S) -> Result<S::Ok, S::Error> {
        to.collect_seq(self.0.iter().scan(0, |last, number| Some(number - std::mem::replace(last, *number))))
    }
}

/// Distinct texts, in the order of their first use.
#[derive(Default, Serialize)]
#[serde(transparent)]
struct TextTable {
    all: Vec<String>,
    #[serde(skip)]
    indices: BTreeMap<String, i64>,
}

impl TextTable {
    fn intern(&mut self, text: impl Display) -> i64 {
        self.intern_whole(elided(format!("{text:#}"), TEXT_MAX))
    }

    fn intern_whole(&mut self, text: String) -> i64 {
        *self.indices.entry(text).or_insert_with_key(|text| {
            self.all.push(text.clone());
            self.all.len() as i64 - 1
        })
    }
}

#[derive(Default, Serialize)]
struct EventColumns {
    at: DeltaColumn,
    lane: Vec<i64>,
    /// One letter per event, as in the script's `KIND`.
    kind: String,
    text: Vec<i64>,
    /// For a send, the receiver's lane. For an arrival or a loss, the number of events since the send. For a disk
    /// event, the queue length. For an invocation or a return, the operation.
    link: Vec<i64>,
}

/// The replica states before the first event, then one for each event that carries a state.
#[derive(Default, Serialize)]
struct StateColumns {
    group: Vec<u32>,
    role: Vec<i64>,
    epoch: Vec<i64>,
    last: DeltaColumn,
    commit: DeltaColumn,
    written: DeltaColumn,
    /// An index into `logs`.
    log: Vec<usize>,
}

#[derive(Default, Serialize)]
struct OperationColumns {
    lane: Vec<i64>,
    process: Vec<u64>,
    from: DeltaColumn,
    took: Vec<u64>,
    /// Encoded as in the script's `OUTCOME`.
    outcome: Vec<i8>,
    text: Vec<i64>,
    result: Vec<i64>,
}

#[derive(Default, Serialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct TimelineColumns {
    counts_steps: bool,
    /// Whether the nodes are unmodified programs.
    has_guests: bool,
    nodes: u16,
    /// Empty unless the nodes have names of their own.
    node_names: Vec<String>,
    groups: usize,
    origin: u64,
    end: i64,
    left_out: usize,
    texts: TextTable,
    events: EventColumns,
    /// The lanes of the states before the first event.
    held_before: Vec<i64>,
    holdings: StateColumns,
    /// The first index and the term of each run of entries.
    logs: Vec<Vec<(u64, i64)>>,
    #[serde(skip)]
    log_indices: BTreeMap<Terms, usize>,
    operations: OperationColumns,
    bands: Vec<Value>,
    /// How many operations ended in each part of the whole run.
    overview: Vec<u32>,
    /// The whole run for the plots, if it has no failure and the page holds only a window of it.
    summary: Vec<Representative>,
    blame: Option<Value>,
    story: Vec<Step>,
    figures: Vec<FigureSeries>,
}

impl TimelineColumns {
    pub(super) fn of(timeline: &Timeline) -> Self {
        // An imported history may use Unix timestamps, so measure time from its first operation.
        let origin =
            timeline.operations.first().filter(|_| timeline.nodes == 0).map_or(0, |first| first.invoked.0);
        let mut columns = Self {
            counts_steps: timeline.counts_steps,
            has_guests: timeline.guests.is_some(),
            nodes: timeline.nodes,
            node_names: timeline.names.all().to_vec(),
            groups: timeline.groups(),
            origin,
            end: timeline.end.0.saturating_sub(origin) as i64,
            left_out: timeline.left_out,
            overview: vec![0; OVERVIEW],
            story: story::tell(timeline, Length::Short),
            figures: FigureSeries::all(timeline),
            ..Self::default()
        };
        for ((who, _), holding) in &timeline.before {
            columns.held_before.push(columns.lane(*who));
            columns.hold(holding);
        }
        if timeline.left_out > 0 && timeline.nodes > 0 && timeline.blame.is_none() {
            let most = timeline.events.len() / EVENTS_PER_REPRESENTATIVE;
            columns.summary = representatives(timeline, OVERVIEW as u64, most);
        }
        let kept = columns.add_operations(timeline);
        columns.add_events(timeline, &kept);
        for band in &timeline.bands {
            let (from, until) = (columns.time(band.from), band.until.map(|until| columns.time(until)));
            let lanes: Vec<usize> = band.nodes.iter().map(|node| node.slot()).collect();
            columns.bands.push(json!({ "from": from, "until": until, "lanes": lanes, "down": band.is_down, "text": band.text }));
        }
        columns.blame = timeline.blame.as_ref().map(|blame| {
            let new = |index: &usize| kept.binary_search(index).ok();
            json!({
                "at": columns.time(blame.at),
                "culprits": Vec::from_iter(blame.culprits.iter().map(|(index, name)| (new(index), name))),
                "witnesses": Vec::from_iter(blame.witnesses.iter().filter_map(new)),
                "order": Vec::from_iter(blame.order.iter().filter_map(new)),
                "cycle": blame.cycle,
                "cycleName": blame.cycle_name,
            })
        });
        columns
    }

    fn time(&self, at: Time) -> i64 {
        at.0.saturating_sub(self.origin) as i64
    }

    fn lane(&self, who: Address) -> i64 {
        match who {
            Address::Node(node) => node.slot() as i64,
            Address::Client(client) => i64::from(self.nodes) + client.slot() as i64,
        }
    }

    /// Adds the operations that overlap the window or that the failure names. Returns their indices in the timeline.
    fn add_operations(&mut self, timeline: &Timeline) -> Vec<usize> {
        let named: BTreeSet<usize> = timeline.blame.iter().flat_map(|blame| blame.operations()).collect();
        let ((first, last), mut kept) = (timeline.span(), Vec::new());
        for (index, operation) in timeline.operations.iter().enumerate() {
            let until = operation.returned.map_or(timeline.end, |(at, _)| at);
            let part = (self.time(until) as f64 / (self.end + 1) as f64 * OVERVIEW as f64) as usize;
            self.overview[part.min(OVERVIEW - 1)] += u32::from(operation.returned.is_some());
            if (until < first || operation.invoked > last) && !named.contains(&index) {
                continue;
            }
            kept.push(index);
            self.operations.lane.push(self.lane(operation.client.into()));
            self.operations.process.push(operation.process);
            self.operations.from.0.push(self.time(operation.invoked));
            self.operations.took.push(until.0.saturating_sub(operation.invoked.0));
            self.operations.outcome.push(operation.returned.map_or(-1, |(_, outcome)| outcome as i8));
            self.operations.text.push(self.texts.intern(&operation.text));
            self.operations.result.push(self.texts.intern(answer(operation)));
        }
        kept
    }

    fn add_events(&mut self, timeline: &Timeline, kept: &[usize]) {
        let messages = SentMessages::of(timeline);
        let operation = |index| kept.binary_search(index).map_or(-1, |new| new as i64);
        for (index, event) in timeline.events.iter().enumerate() {
            let ago = |id: &u64| messages.get(*id).map_or(-1, |message| (index - message.sent) as i64);
            let words = || Some(phrase(timeline, &messages, index));
            let (kind, text, link) = match &event.what {
                What::Send { to, text, .. } => ('s', Some(timeline.message(text)), self.lane(*to)),
                What::Receive(id) => ('r', None, ago(id)),
                What::Lose(id, why) => ('x', Some((*why).to_owned()), ago(id)),
                What::Holds(holding) => {
                    self.hold(holding);
                    ('h', None, 0)
                }
                What::Disk { queue, .. } => ('d', words(), (*queue).into()),
                What::Flush { queue, .. } => ('f', words(), (*queue).into()),
                What::DiskDone(queue) => ('q', None, (*queue).into()),
                What::Invoke(index) => ('i', None, operation(index)),
                What::Return(index) => ('o', None, operation(index)),
                What::Down(_) => ('c', words(), 0),
                What::Up => ('u', words(), 0),
                What::Log(_) => ('l', words(), 0),
                What::Timer => ('t', words(), 0),
                _ => ('.', words(), 0),
            };
            self.events.at.0.push(self.time(event.at));
            self.events.lane.push(event.who.map_or(-1, |who| self.lane(who)));
            self.events.kind.push(kind);
            self.events.text.push(match (text, &event.what) {
                (None, _) => -1,
                // A search must find a command's line as it was printed. The run has bounded its length.
                (Some(line), What::Log(_)) if self.has_guests => self.texts.intern_whole(line),
                (Some(content), What::Send { .. }) => self.texts.intern(content),
                (Some(phrase), _) => self.texts.intern_whole(elided(phrase, TEXT_MAX)),
            });
            self.events.link.push(link);
        }
    }

    fn hold(&mut self, holding: &Holding) {
        let Self { holdings, texts, logs, log_indices, .. } = self;
        holdings.group.push(holding.group.0);
        holdings.role.push(texts.intern(holding.role));
        holdings.epoch.push(texts.intern(holding.epoch));
        holdings.last.0.push(holding.last.0 as i64);
        holdings.commit.0.push(holding.commit().0 as i64);
        holdings.written.0.push(holding.written().0 as i64);
        holdings.log.push(*log_indices.entry(holding.terms.clone()).or_insert_with(|| {
            let runs = holding.terms.runs().iter();
            logs.push(
                runs.map(|(from, epoch)| (from.0, epoch.map_or(-1, |epoch| texts.intern(epoch)))).collect(),
            );
            logs.len() - 1
        }));
    }
}

#[cfg(test)]
mod tests {
    use std::rc::Rc;

    use contract::ClientId;
    use timeline::Outcome;

    use super::*;

    #[test]
    fn summary_of_a_narrowed_run_counts_all_operations_and_keeps_the_slowest() {
        let mut timeline = Timeline::default();
        timeline.nodes = 1;
        for number in 0..15_000 {
            let (from, took) = (number * 1000, if number == 77 { 900 } else { 10 });
            timeline.invoke(Time(from), ClientId(1), Rc::new("get"));
            timeline.complete(Time(from + took), ClientId(1), Outcome::Answered, None);
        }
        assert_eq!(TimelineColumns::of(&timeline).summary, []);
        timeline.narrow(10_000..30_000);
        let summary = TimelineColumns::of(&timeline).summary;
        assert_eq!(summary.len(), 2 * OVERVIEW);
        assert_eq!(summary.iter().map(|(.., weight)| weight).sum::<f32>(), 15_000.0);
        assert!(summary.iter().any(|(at, took, ..)| (*at, *took) == (77_900, 900)));
    }
}
