//! The story of a transactional store: timestamps, reads, prewrites, commits and rollbacks.
//!
//! An *exchange* is a request with its reply. `anomalies.rs` finds the exchanges that break a rule of Percolator. The
//! story tells the transactions of the first such exchange, as far as they touch its key.

mod anomalies;
mod words;

use std::collections::{BTreeMap, BTreeSet};

use contract::{Address, Bytes, GroupId, Time};
use timeline::transaction::{Intent, Reply};
use timeline::{Detail, What};

use self::anomalies::Anomaly;
use super::draft::Draft;
use super::rank::Importance;
use super::reaction::Reaction;

/// How many anomalies of the same transactions are told.
const ANOMALIES_MAX: usize = 3;

/// A request with its reply.
struct Exchange<'a> {
    /// The index of the event that sends the reply, and its time.
    event: usize,
    at: Time,
    /// When the client first sent the request.
    asked: Time,
    client: Address,
    server: Address,
    group: GroupId,
    intent: &'a Intent,
    reply: &'a Reply,
    /// The start timestamp of the transaction that it serves or asks about.
    transaction: Option<u64>,
    /// The client's open operation when it asked.
    operation: Option<usize>,
}

impl Exchange<'_> {
    fn touches(&self, key: &Bytes) -> bool {
        match self.intent {
            Intent::Get { key: own, .. } => own == key,
            Intent::Prewrite { writes, .. } => writes.iter().any(|(own, _)| own == key),
            Intent::Lock { keys, .. }
            | Intent::Commit { keys, .. }
            | Intent::Rollback { keys, .. }
            | Intent::Status { keys, .. } => keys.contains(key),
            Intent::Scan { span, .. }
            | Intent::Freeze(span)
            | Intent::Install(span)
            | Intent::Release(span) => span.contains(key),
            _ => false,
        }
    }
}

/// Returns whether the run has transactions.
pub(super) fn tell(draft: &mut Draft<'_>) -> bool {
    let all = exchanges(draft);
    if all.is_empty() {
        return false;
    }
    let (timeline, last) = (draft.timeline, &draft.steps[draft.steps.len() - 1]);
    let mut named = BTreeSet::from_iter(timeline.blame.iter().flat_map(|blame| blame.operations()));
    // A client that sees a violation itself reports it during its latest operation.
    if named.is_empty() {
        let is_its = |it: &timeline::Operation| Some(it.client.into()) == last.who && it.invoked < last.at;
        named.extend(timeline.operations.iter().rposition(is_its));
    }
    let is_named = |it: &&Exchange<'_>| {
        *it.intent == Intent::Timestamp && it.operation.is_some_and(|it| named.contains(&it))
    };
    let culprits = BTreeSet::from_iter(all.iter().filter(is_named).filter_map(|it| it.transaction));
    let found = anomalies::all(&all);
    let involved = |anomaly: &Anomaly<'_>| {
        BTreeSet::from_iter([anomaly.at].iter().chain(&anomaly.because).filter_map(|it| all[*it].transaction))
    };
    let is_on_blamed_key = |it: &&Anomaly<'_>| {
        timeline.blame.iter().any(|blame| it.key.is_some_and(|key| blame.keys.contains(key)))
    };
    let first = found.iter().find(|it| !involved(it).is_disjoint(&culprits));
    let first = first.or_else(|| found.iter().find(is_on_blamed_key)).or(found.first());
    let is_of_oracle = first.is_some_and(|it| *all[it.at].intent == Intent::Timestamp);
    let transactions = first.map_or(culprits.clone(), involved);
    let shown =
        Vec::from_iter(found.iter().filter(|it| involved(it).is_subset(&transactions)).take(ANOMALIES_MAX));

    let mut ranks = BTreeMap::new();
    let mut seen = Vec::new();
    for (index, it) in
        all.iter().enumerate().filter(|(_, it)| it.transaction.is_some_and(|it| transactions.contains(&it)))
    {
        let is_read = matches!(it.intent, Intent::Get { .. } | Intent::Scan { .. });
        let matters = !is_read
            || shown.is_empty()
            || shown.iter().any(|anomaly| anomaly.key.is_some_and(|key| it.touches(key)));
        // A retry with the same reply says nothing new.
        if matters
            && (!is_of_oracle || *it.intent == Intent::Timestamp)
            && *it.reply != Reply::Retry
            && !seen.contains(&(it.intent, it.reply))
        {
            seen.push((it.intent, it.reply));
            ranks.insert(index, if shown.is_empty() { Importance::Evidence } else { Importance::Related });
        }
    }
    for anomaly in &shown {
        ranks.extend([anomaly.at].iter().chain(&anomaly.because).map(|it| (*it, Importance::Evidence)));
        tell_failover(draft, &all, anomaly);
    }
    let names = words::Names::of(timeline, &all);
    for (index, rank) in ranks {
        let it = &all[index];
        let mut step = Reaction { rank, ..Reaction::told(it.at, it.event, names.sentence(it)) };
        shown
            .iter()
            .filter(|anomaly| anomaly.at == index)
            .for_each(|anomaly| step.suspect(anomaly.why.clone()));
        draft.extra.push(step);
    }
    for reaction in &mut draft.steps {
        if reaction.event_kinds(timeline).any(|what| matches!(what, What::Return(it) if named.contains(it))) {
            reaction.raise(Importance::Evidence);
        }
    }
    true
}

/// Tells the elections and restarts of an anomaly's group since its first exchange. They erase what only memory held.
fn tell_failover(draft: &mut Draft<'_>, all: &[Exchange<'_>], anomaly: &Anomaly<'_>) {
    let involved = || [anomaly.at].into_iter().chain(anomaly.because.iter().copied()).map(|it| &all[it]);
    let (Some(from), Some(until)) = (involved().map(|it| it.at).min(), involved().map(|it| it.at).max())
    else {
        return;
    };
    let own = &all[anomaly.at];
    for reaction in
        draft.steps.iter_mut().filter(|it| (from..=until).contains(&it.at) && it.group() == Some(own.group))
    {
        if reaction.new_leader().is_some()
            || reaction.is_recovery() && involved().any(|it| Some(it.server) == reaction.who)
        {
            reaction.raise(Importance::Evidence);
        }
    }
}

/// The exchanges up to the failure, in the order of their replies.
fn exchanges<'a>(draft: &Draft<'a>) -> Vec<Exchange<'a>> {
    let timeline = draft.timeline;
    let mut operations: BTreeMap<Address, Vec<usize>> = BTreeMap::new();
    for (index, operation) in timeline.operations.iter().enumerate() {
        operations.entry(operation.client.into()).or_default().push(index);
    }
    let (mut asked, mut starts, mut all) = (BTreeMap::new(), BTreeMap::new(), Vec::new());
    let end = timeline.events_to_failure();
    for (event, note) in timeline.notes().take_while(|(event, _)| *event < end) {
        match (&note.detail, &timeline.events[event].what) {
            (Detail::Asks(request), _) => {
                let Some(intent) = &request.intent else { continue };
                asked.entry((note.who, request.seq)).or_insert((note.at, intent));
            }
            (Detail::Answers(seq, reply), What::Send { to: client, .. }) => {
                let Some(&(asked, intent)) = asked.get(&(*client, *seq)) else { continue };
                let operation = operations.get(client).and_then(|own| {
                    own[..own.partition_point(|it| timeline.operations[*it].invoked <= asked)].last().copied()
                });
                let transaction = match (intent, &**reply, operation) {
                    (Intent::Lock { start, .. } | Intent::Prewrite { start, .. }, ..)
                    | (Intent::Commit { start, .. } | Intent::Rollback { start, .. }, ..)
                    | (Intent::Status { start, .. }, ..) => Some(*start),
                    // The first reply that reaches the client gives the start timestamp.
                    (_, Reply::Timestamp(timestamp), Some(operation)) if arrives(draft, event) => {
                        Some(*starts.entry(operation).or_insert(*timestamp))
                    }
                    (.., operation) => operation.and_then(|operation| starts.get(&operation).copied()),
                };
                let (at, client, server, group) = (note.at, *client, note.who, note.group);
                all.push(Exchange {
                    event,
                    at,
                    asked,
                    client,
                    server,
                    group,
                    intent,
                    reply,
                    transaction,
                    operation,
                });
            }
            _ => {}
        }
    }
    all
}

fn arrives(draft: &Draft<'_>, send: usize) -> bool {
    let What::Send { id, .. } = draft.timeline.events[send].what else { return false };
    draft.messages.get(id).is_some_and(|message| message.received.is_some())
}
