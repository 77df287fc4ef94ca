//! Requests over TCP, each in one step with its reply.

use std::collections::{BTreeMap, BTreeSet};

use contract::{Address, StreamId, Time};
use timeline::{GuestMessage, Timeline};

use super::subject::Subject;
use super::transfer::{LATE, Transfer};
use super::{Offer, Relevance, ends};
use crate::story::reaction::{Reaction, Suspicion};
use crate::words::seconds;

/// How many requests of its connection are told on each side of one with the value. A commit does not name its values.
const NEIGHBOURS: usize = 2;
/// How many of the latest faults get the requests around them.
const FAULTS_MAX: usize = 2;
/// A request that gets the same reply this often is a poll, and no retry.
const POLLS_MIN: usize = 3;
/// How many retries are told.
const RETRIES_MAX: usize = 3;

struct Exchange<'a> {
    connection: StreamId,
    /// A request, or a server's message whose request is unclear.
    first: &'a Transfer<'a>,
    reply: Option<&'a Transfer<'a>>,
    close: Option<&'a Transfer<'a>>,
    /// Whether it lacks a reply, although its sender gets others from the same receiver.
    is_unanswered: bool,
    /// Whether other requests were open with it, so that nothing says which reply is its own.
    is_pipelined: bool,
}

pub(super) fn offers(timeline: &Timeline, subject: &Subject, transfers: &[Transfer<'_>]) -> Vec<Offer> {
    let mut all = exchanges(transfers);
    if !subject.is_doubled {
        drop_polls(&mut all, subject);
    }
    let mut chosen = choose(timeline, subject, &all);
    let retries = retries(subject, &all);
    for (retry, earlier) in &retries {
        chosen.extend([(*retry, Relevance::Value), (*earlier, Relevance::Value)]);
    }
    let offer = |(index, relevance): (usize, Relevance)| {
        let exchange = &all[index];
        let mut step =
            Reaction::told(exchange.first.at, exchange.first.event, exchange.sentence(timeline, subject));
        if let Some(earlier) = retries.get(&index) {
            let suspicion = if subject.is_doubled { Suspicion::Strong } else { Suspicion::Weak };
            step.hint(suspicion, exchange.repetition(&all[*earlier], timeline, subject));
        }
        (relevance, step)
    };
    chosen.into_iter().map(offer).collect()
}

/// Some requests with the value that repeat an earlier one, each with that one. Those after a missing reply come first.
fn retries(subject: &Subject, all: &[Exchange<'_>]) -> BTreeMap<usize, usize> {
    let is_attempt = |exchange: &Exchange<'_>| {
        let first = exchange.first;
        matches!(first.part, GuestMessage::Request(_))
            && first.arrived().is_some()
            && subject.has_value(&first.words)
    };
    let mut attempts: BTreeMap<&str, Vec<usize>> = BTreeMap::new();
    let mut retries = Vec::new();
    for (index, exchange) in all.iter().enumerate().filter(|(_, exchange)| is_attempt(exchange)) {
        let alike = attempts.entry(&exchange.first.words).or_default();
        // A pipelined request may be a poll that had its answer.
        if let Some(earlier) = alike.iter().rfind(|earlier| exchange.repeats(&all[**earlier]))
            && (subject.is_doubled || !all[*earlier].is_pipelined)
        {
            retries.push((index, *earlier));
        }
        alike.push(index);
    }
    retries.sort_by_key(|(retry, earlier)| !all[*earlier].lacks_reply_at(all[*retry].first.at));
    retries.into_iter().take(RETRIES_MAX).collect()
}

fn exchanges<'a>(transfers: &'a [Transfer<'a>]) -> Vec<Exchange<'a>> {
    let mut all: Vec<Exchange<'_>> = Vec::new();
    let mut open: BTreeMap<StreamId, usize> = BTreeMap::new();
    // Once two requests are open together, nothing says which one a reply answers.
    let mut pipelined = BTreeSet::new();
    // When the latest reply of each connection arrived.
    let mut replied: BTreeMap<StreamId, Time> = BTreeMap::new();
    for transfer in transfers {
        let alone = |connection| Exchange {
            connection,
            first: transfer,
            reply: None,
            close: None,
            is_unanswered: false,
            is_pipelined: false,
        };
        match *transfer.part {
            GuestMessage::Request(connection) => {
                if let Some(earlier) = open.insert(connection, all.len()) {
                    all[earlier].is_pipelined = true;
                    pipelined.insert(connection);
                } else if replied.get(&connection).is_some_and(|at| transfer.at.since(*at) > LATE) {
                    // After a silence, the earlier requests have all had their replies.
                    pipelined.remove(&connection);
                }
                all.push(Exchange { is_pipelined: pipelined.contains(&connection), ..alone(connection) });
            }
            GuestMessage::Reply(connection) => {
                replied.insert(connection, transfer.arrived().unwrap_or(Time::FAR));
                match open.remove(&connection) {
                    Some(request) if !pipelined.contains(&connection) => all[request].reply = Some(transfer),
                    _ => all.push(alone(connection)),
                }
            }
            GuestMessage::Close(connection) => {
                if let Some(request) = open.get(&connection) {
                    all[*request].close = Some(transfer);
                }
            }
            _ => {}
        }
    }
    let answering =
        BTreeSet::from_iter(all.iter().filter_map(|it| it.reply).map(|reply| (reply.to, reply.from)));
    for (_, request) in open.into_iter().filter(|(connection, _)| !pipelined.contains(connection)) {
        let exchange = &mut all[request];
        exchange.is_unanswered = answering.contains(&(exchange.first.from, exchange.first.to));
    }
    all
}

/// Keeps only the last of the requests with which a program waits for the value.
fn drop_polls(all: &mut Vec<Exchange<'_>>, subject: &Subject) {
    let mut alike: BTreeMap<_, Vec<usize>> = BTreeMap::new();
    for Exchange { first, reply, close, .. } in all.iter().filter(|it| subject.has_value(&it.first.words)) {
        if let Some(reply) = reply.filter(|reply| close.is_none() && reply.arrived().is_some()) {
            alike.entry((first.from, &first.words, &reply.words)).or_default().push(first.event);
        }
    }
    let polls = alike.into_values().filter(|events| events.len() >= POLLS_MIN);
    let earlier = BTreeSet::from_iter(polls.flat_map(|events| events.into_iter().rev().skip(1)));
    all.retain(|exchange| !earlier.contains(&exchange.first.event));
}

/// The indices of the exchanges to offer.
fn choose(timeline: &Timeline, subject: &Subject, all: &[Exchange<'_>]) -> BTreeMap<usize, Relevance> {
    let find = |is: &dyn Fn(&Exchange<'_>) -> bool| Vec::from_iter((0..all.len()).filter(|it| is(&all[*it])));
    let mut chosen = BTreeMap::new();
    let mut offer = |relevance: Relevance, indices: Vec<usize>| {
        for index in indices {
            let best = chosen.entry(index).or_insert(relevance);
            *best = relevance.max(*best);
        }
    };
    let carriers = ends(find(&|it| subject.has_value(&it.first.words)), 8, 4);
    let readers = ends(find(&|it| it.reply.is_some_and(|reply| subject.has_value(&reply.words))), 2, 1);
    offer(Relevance::Value, [&carriers[..], &readers].concat());

    // A workload's client has one operation on each request, so its next ones are about other things.
    for &index in carriers.iter().filter(|it| matches!(all[**it].first.from, Address::Node(_))) {
        let is_along = |it: &usize| all[*it].connection == all[index].connection;
        offer(Relevance::Near, (index + 1..all.len()).filter(is_along).take(NEIGHBOURS).collect());
        offer(Relevance::Background, (0..index).rev().filter(is_along).take(NEIGHBOURS).collect());
    }
    for (client, span) in ends(&subject.operations, 1, 3) {
        let is_its =
            |it: &Transfer<'_>| span.contains(&it.at) && (it.from == *client || subject.has_key(&it.words));
        offer(Relevance::Near, ends(find(&|it| is_its(it.first)), 4, 2));
    }
    // Without a value to follow, coincidence is the best lead.
    let coincident = if carriers.is_empty() { Relevance::Near } else { Relevance::Background };
    for band in timeline.bands.iter().rev().filter(|band| band.from <= subject.until).take(FAULTS_MAX) {
        let is_struck =
            |it: &Transfer<'_>| band.nodes.iter().any(|node| [it.from, it.to].contains(&(*node).into()));
        offer(coincident, ends(find(&|it| is_struck(it.first) && it.first.at <= band.from), 0, 2));
        let is_after = |it: &Transfer<'_>| band.until.is_some_and(|until| it.at >= until);
        offer(coincident, ends(find(&|it| is_struck(it.first) && is_after(it.first)), 1, 0));
    }
    for (_, span) in ends(&subject.operations, 1, 1) {
        offer(coincident, ends(find(&|it| span.contains(&it.first.at)), 4, 3));
    }
    if carriers.is_empty() && subject.operations.is_empty() {
        // The last replies, and the first requests of the silence after them.
        let silence = all.iter().rposition(|it| it.reply.is_some()).map_or(0, |last| last + 1);
        offer(Relevance::Background, (silence.saturating_sub(4)..all.len().min(silence + 3)).collect());
    }
    chosen
}

impl Exchange<'_> {
    /// A broadcast is no repetition: it goes to several receivers at once.
    fn repeats(&self, earlier: &Self) -> bool {
        let own = self.first;
        let earlier = earlier.first;
        own.words == earlier.words
            && (own.to == earlier.to || own.from == earlier.from && own.at.since(earlier.at) > LATE)
    }

    fn lacks_reply_at(&self, time: Time) -> bool {
        !self.is_pipelined && self.reply.and_then(Transfer::arrived).is_none_or(|at| at > time)
    }

    fn repetition(&self, earlier: &Self, timeline: &Timeline, subject: &Subject) -> String {
        let route = |it: &Transfer<'_>| {
            let [from, to] = [it.from, it.to].map(|machine| timeline.names.of(machine));
            format!("by {from} to {to} at {}", seconds(timeline, it.at))
        };
        format!(
            "{} is sent twice, and arrives twice: {}, and {}.{}",
            subject.quote(&self.first.words),
            route(earlier.first),
            route(self.first),
            if earlier.lacks_reply_at(self.first.at) {
                " No reply to the first had arrived by then."
            } else {
                ""
            }
        )
    }

    fn sentence(&self, timeline: &Timeline, subject: &Subject) -> String {
        let Transfer { from, to, words, at, .. } = self.first;
        let [from, to] = [from, to].map(|machine| timeline.names.of(*machine));
        let mut text = format!("{from} sends {} to {to}{}.", subject.quote(words), self.first.fate(timeline));
        if let Some(close) = self.close.filter(|_| self.is_unanswered || self.reply.is_some()) {
            let closer = timeline.names.of(close.from);
            text += &format!(" {closer} closes the connection at {}.", seconds(timeline, close.at));
        }
        if let Some(reply) = self.reply {
            let when = (reply.at.since(*at) > LATE).then(|| format!(" at {}", seconds(timeline, reply.at)));
            // The node's writes and syncs follow this step, and must not seem to follow the reply.
            let is_delayed = self.first.arrived().is_some_and(|arrival| arrival < reply.at);
            let later = if is_delayed && when.is_none() { " later" } else { "" };
            text += &format!(
                " {to}{later} replies {}{}{}.",
                subject.quote(&reply.words),
                when.unwrap_or_default(),
                reply.fate(timeline)
            );
        } else if self.is_unanswered {
            text += " No reply follows.";
        }
        text
    }
}
