//! Passes the rules for stalls on to the nodes, and records the stalls as evidence.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use contract::{NodeId, Time};
use process::{CodeSite, Linux};
use sim::code::StallRule;
use timeline::{Clue, NodeNames};

use super::deployment::Deployment;
use harness::report::ThreadStall;

/// Evidence names this many held threads, or this many places of other stalls.
const NAMED_MAX: usize = 4;
/// Evidence lists this many calls of other threads for each held thread.
const CALLS_MAX: usize = 10;

#[derive(Default)]
pub(crate) struct StallLog {
    /// The rules in force with their keys, by node and id.
    rules: BTreeMap<(NodeId, u32), (StallRule, u64)>,
    records: Vec<StallRecord>,
    /// The index of the record of each thread that stalls now.
    open: BTreeMap<(NodeId, i32), usize>,
}

struct StallRecord {
    node: NodeId,
    thread: i32,
    site: CodeSite,
    armed_at: Time,
    began: Time,
    ended: Option<Time>,
    /// `None` unless the thread is held.
    meanwhile: Option<OtherCalls>,
}

#[derive(Default)]
struct OtherCalls {
    first: Vec<String>,
    count: usize,
}

/// A stall that begins.
pub(super) struct NewStall<'a> {
    pub(super) thread: i32,
    pub(super) site: &'a CodeSite,
    pub(super) armed_for: Duration,
    pub(super) is_held: bool,
}

impl Deployment {
    pub(crate) fn begin_stalls(&self, node: NodeId, id: u32, rule: &StallRule, key: u64) {
        self.stalls.borrow_mut().rules.insert((node, id), (rule.clone(), key));
        if let Some(linux) = self.node(node).linux.upgrade() {
            linux.begin_stalls(id, rule.clone(), key);
        }
    }

    pub(crate) fn end_stalls(&self, node: NodeId, id: u32) {
        self.stalls.borrow_mut().rules.remove(&(node, id));
        if let Some(linux) = self.node(node).linux.upgrade() {
            linux.end_stalls(id);
        }
    }

    pub(super) fn note_stall(
        &self,
        node: NodeId,
        NewStall { thread, site, armed_for, is_held }: NewStall<'_>,
    ) {
        let began = self.now();
        program::sometimes("thread-stalled");
        if is_held {
            self.output.mark(began, node.into(), format!("holds thread {thread} in {}", site.function()));
        }
        let log = &mut *self.stalls.borrow_mut();
        log.open.insert((node, thread), log.records.len());
        let armed_at = Time::ZERO + began.since(Time::ZERO + armed_for);
        let meanwhile = is_held.then(OtherCalls::default);
        log.records.push(StallRecord {
            node,
            thread,
            site: site.clone(),
            armed_at,
            began,
            ended: None,
            meanwhile,
        });
    }

    pub(super) fn note_end_of_stall(&self, node: NodeId, thread: i32) {
        let log = &mut *self.stalls.borrow_mut();
        let Some(index) = log.open.remove(&(node, thread)) else { return };
        let record = &mut log.records[index];
        record.ended = Some(self.now());
        if record.meanwhile.is_some() {
            self.output.mark(self.now(), node.into(), format!("lets thread {thread} go on"));
        }
    }
}

impl StallLog {
    /// Gives a node that has just booted the rules that are in force.
    pub(super) fn resume(&self, node: NodeId, linux: &Linux) {
        for ((_, id), (rule, key)) in self.rules.range((node, 0)..=(node, u32::MAX)) {
            linux.begin_stalls(*id, rule.clone(), *key);
        }
    }

    /// The stalls of a node end with its threads.
    pub(super) fn after_down(&mut self, node: NodeId, now: Time) {
        for (_, index) in self.open.extract_if(.., |(of, _), _| *of == node) {
            self.records[index].ended = Some(now);
        }
    }

    pub(super) fn note_call(&mut self, node: NodeId, call: &str) {
        for (_, index) in self.open.range((node, i32::MIN)..=(node, i32::MAX)) {
            let Some(calls) = &mut self.records[*index].meanwhile else { continue };
            calls.count += 1;
            if calls.first.len() < CALLS_MAX {
                calls.first.push(call.to_owned());
            }
        }
    }

    /// The stalls of a run that has ended at `end`.
    pub(crate) fn stalls(&self, end: Time) -> Vec<ThreadStall> {
        let stall = |record: &StallRecord| {
            let span = record.began..record.ended.unwrap_or(end);
            ThreadStall::new(record.node, record.site.place().clone(), record.armed_at, span)
        };
        self.records.iter().map(stall).collect()
    }

    /// The latest stall at each place up to a time, unless there are too many places to suspect any.
    pub(crate) fn clues(&self, names: &NodeNames, until: Time) -> Vec<Clue> {
        let earlier = self.records.iter().filter(|record| record.began <= until);
        let latest = BTreeMap::from_iter(earlier.map(|record| (record.site.place(), record)));
        let clue =
            |record: &StallRecord| Clue::new(record.began, record.node, record.lines(names).join("\n"));
        if latest.len() > NAMED_MAX { Vec::new() } else { latest.into_values().map(clue).collect() }
    }

    /// The lines that a violation gets.
    pub(crate) fn evidence(&self, names: &NodeNames) -> Vec<String> {
        let (held, drawn): (Vec<_>, Vec<_>) = self.records.iter().partition(|it| it.meanwhile.is_some());
        let latest = &held[held.len().saturating_sub(NAMED_MAX)..];
        let mut lines = Vec::from_iter(latest.iter().flat_map(|record| record.lines(names)));
        let places = BTreeSet::from_iter(drawn.iter().map(|record| record.site.place()));
        if places.len() > NAMED_MAX {
            let counts = format!("{} times at {} places", drawn.len(), places.len());
            lines.push(format!("threads stalled {counts}; shrinking finds those that matter"));
            return lines;
        }
        for place in places {
            let there = Vec::from_iter(drawn.iter().filter(|record| record.site.place() == place));
            let times = if there.len() == 1 { "once".to_owned() } else { format!("{} times", there.len()) };
            lines.push(format!("a thread stalled {times} in {}", there[0].site.description()));
        }
        lines
    }
}

impl StallRecord {
    fn lines(&self, names: &NodeNames) -> Vec<String> {
        let until = self.ended.map_or_else(|| "the end".to_owned(), |end| end.to_string());
        let mut lines = vec![
            format!(
                "thread {} of {} stalled from {} until {until}",
                self.thread,
                names.of(self.node),
                self.began
            ),
            format!("  in {}", self.site.description()),
        ];
        let Some(OtherCalls { first, count }) = &self.meanwhile else { return lines };
        lines.push(
            if first.is_empty() { "  meanwhile, no other thread made a call" } else { "  meanwhile:" }
                .to_owned(),
        );
        lines.extend(first.iter().map(|call| format!("    {call}")));
        lines.extend((*count > first.len()).then(|| format!("    and {} more", count - first.len())));
        lines
    }
}
