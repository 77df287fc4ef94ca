//! Messages without a connection, such as those of Maelstrom's nodes.
//!
//! A round of a quorum protocol takes two steps: the broadcast as it leaves, and the equal replies as they arrive.

use std::collections::{BTreeMap, BTreeSet};

use contract::{Address, Time};
use timeline::{GuestMessage, Timeline};

use super::subject::Subject;
use super::transfer::{LATE, Transfer};
use super::{Offer, Relevance, ends};
use crate::story::reaction::{Reaction, Suspicion};
use crate::words::{listed, seconds};

/// How many messages one step tells.
const BATCH_MAX: usize = 8;

/// A message as it leaves or arrives.
struct Sighting<'a> {
    transfer: &'a Transfer<'a>,
    event: usize,
    at: Time,
}

impl Sighting<'_> {
    fn is_send(&self) -> bool {
        self.event == self.transfer.event
    }

    fn machine(&self) -> Address {
        if self.is_send() { self.transfer.from } else { self.transfer.to }
    }

    fn is_duplicate(&self) -> bool {
        self.transfer.arrivals.first().is_some_and(|(first, _)| *first < self.event)
    }
}

pub(super) fn offers(timeline: &Timeline, subject: &Subject, transfers: &[Transfer<'_>]) -> Vec<Offer> {
    let datagrams = transfers.iter().filter(|it| matches!(it.part, GuestMessage::Datagram(_)));
    let is_of_operation = |it: &Transfer<'_>| {
        subject.operations.iter().any(|(client, span)| it.from == *client && span.contains(&it.at))
    };
    // Maelstrom's services run on a client's machine, and have no operations.
    let clients = BTreeSet::from_iter(timeline.operations.iter().map(|it| Address::from(it.client)));
    let is_of_peers = |it: &&Transfer<'_>| !clients.contains(&it.from) && !clients.contains(&it.to);
    let is_about = |it: &&Transfer<'_>| subject.has_value(it.content()) || subject.has_key(it.content());
    let peers = datagrams.clone().filter(is_of_peers);
    let about = batches(peers.clone().filter(is_about));
    // The nodes that the failing operations ask have decided their results.
    let asked = Vec::from_iter(datagrams.filter(|it| is_of_operation(it)));
    let servers = BTreeSet::from_iter(asked.iter().map(|it| it.to));
    let (deciding, others): (Vec<_>, Vec<_>) = about
        .into_iter()
        .partition(|batch| servers.contains(&batch[0].machine()) && subject.is_open(batch[0].at));
    let rest = batches(peers.filter(|it| deciding.is_empty() && subject.is_open(it.at) && !is_about(it)));
    let mut offers = Vec::new();
    for (index, batch) in ends(deciding.iter().enumerate(), 8, 12) {
        let mut step = step(timeline, subject, batch);
        let next =
            deciding[index + 1..].iter().map(|later| &later[0]).find(|it| it.machine() == batch[0].machine());
        if let Some(why) = next.and_then(|next| miscount(timeline, subject, batch, next)) {
            step.hint(Suspicion::Weak, why);
        }
        offers.push((Relevance::Value, step));
    }
    let chosen = [
        (Relevance::Near, ends(batches(asked.into_iter()), 2, 2)),
        (Relevance::Near, ends(others, 6, 6)),
        (Relevance::Background, ends(rest, 4, 8)),
    ];
    for (relevance, batches) in chosen {
        offers.extend(batches.iter().map(|batch| (relevance, step(timeline, subject, batch))));
    }
    offers
}

/// Groups the equal messages that a machine sends or receives in a row.
fn batches<'a>(transfers: impl Iterator<Item = &'a Transfer<'a>>) -> Vec<Vec<Sighting<'a>>> {
    let mut transfers = Vec::from_iter(transfers);
    transfers.sort_by_key(|it| it.from);
    let mut sightings = Vec::new();
    let is_copy = |one: &&Transfer<'_>, next: &&Transfer<'_>| {
        one.from == next.from && one.words == next.words && one.to != next.to && next.at.since(one.at) <= LATE
    };
    for copies in transfers.chunk_by(is_copy) {
        match copies {
            [transfer] if transfer.arrived().is_some() => {
                sightings.extend(transfer.arrivals.iter().map(|&(event, at)| Sighting {
                    transfer,
                    event,
                    at,
                }));
            }
            _ => sightings.extend(copies.iter().map(|it| Sighting {
                transfer: it,
                event: it.event,
                at: it.at,
            })),
        }
    }
    // Maelstrom's relay drops the duplicates of clients and services before a program sees them.
    sightings.retain(|it| {
        !it.is_duplicate()
            || matches!((it.transfer.from, it.transfer.to), (Address::Node(_), Address::Node(_)))
    });
    sightings.sort_by_key(|it| it.event);
    let mut batches: Vec<Vec<Sighting<'_>>> = Vec::new();
    let mut latest: BTreeMap<Address, usize> = BTreeMap::new();
    for sighting in sightings {
        let fits = |batch: &[Sighting<'_>]| {
            batch.len() < BATCH_MAX
                && batch[0].is_send() == sighting.is_send()
                && batch[0].transfer.words == sighting.transfer.words
                && sighting.at.since(batch[0].at) <= LATE
        };
        match latest.get(&sighting.machine()).filter(|batch| fits(&batches[**batch])) {
            Some(batch) => batches[*batch].push(sighting),
            None => {
                latest.insert(sighting.machine(), batches.len());
                batches.push(vec![sighting]);
            }
        }
    }
    batches
}

fn step(timeline: &Timeline, subject: &Subject, batch: &[Sighting<'_>]) -> Reaction<'static> {
    let first = &batch[0];
    let words = subject.quote(&first.transfer.words);
    let name = |machine: Address| timeline.names.of(machine);
    let peer = |it: &Sighting<'_>| match it.transfer {
        sent if it.is_send() => format!("{}{}", name(sent.to), sent.fate(timeline)),
        sent if it.is_duplicate() => format!("{} (a duplicate)", name(sent.from)),
        sent if it.at.since(sent.at) > LATE => {
            format!("{} (sent at {})", name(sent.from), seconds(timeline, sent.at))
        }
        sent => name(sent.from),
    };
    let peers = listed(&Vec::from_iter(batch.iter().map(peer)));
    let action = if first.is_send() { format!("sends {words} to") } else { format!("receives {words} from") };
    Reaction::told(first.at, first.event, format!("{} {action} {peers}.", name(first.machine())))
}

/// The hint for a node that goes on after some messages, of which one is a repetition.
fn miscount(
    timeline: &Timeline,
    subject: &Subject,
    batch: &[Sighting<'_>],
    next: &Sighting<'_>,
) -> Option<String> {
    if batch[0].is_send() || !next.is_send() || next.at.since(batch[0].at) > LATE {
        return None;
    }
    let mut senders = BTreeSet::new();
    let again = batch.iter().find(|it| !senders.insert(it.transfer.from))?.transfer;
    let [from, to] = [again.from, again.to].map(|it| timeline.names.of(it));
    let [received, sent] = [again, next.transfer].map(|it| subject.quote(&it.words));
    Some(format!("{to} receives {received} from {from} more than once, and then sends {sent}."))
}
