//! Logs by key, with the anomalies of `jepsen.tests.kafka` that need no transaction.
//!
//! | Operation | Value | Answer |
//! |---|---|---|
//! | `send` | `[["send", key, message]]` | `[["send", key, [offset, message]]]` |
//! | `poll` | `[["poll"]]` | `[["poll", {key: [[offset, message], …]}]]` |
//! | `assign` | the keys that the process polls from now on | |
//! | `crash` | | none: the process starts afresh, as after any unknown outcome |
//!
//! Messages are unique within a key. Offsets may have gaps.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Bound::Excluded;

use serde_json::Value;

use super::exchange::{Exchange, unlike};
use crate::formats::{FormatError, Kind, Recording};
use crate::judge::Verdict;

/// The kind of violation in which no poll returns an acknowledged message.
pub(super) const UNSEEN: &str = "unseen";

const CHECK: &str = "kafka";

/// A message at its offset, as an answer shows it.
struct Sighting<'a> {
    key: String,
    offset: i64,
    message: String,
    source: &'a Exchange<'a>,
}

impl Sighting<'_> {
    fn is_polled(&self) -> bool {
        self.source.call.f == "poll"
    }

    fn breaks(&self, kind: &str, but: &str, others: &[&Exchange<'_>]) -> Box<Verdict> {
        let Self { key, offset, message, source } = self;
        let claim = format!("has message {message} at offset {offset} of key {key}, but {but}");
        Box::new(source.breaks((CHECK, kind), &claim, others))
    }
}

/// The sightings by key and offset. A poll's replaces a send's.
type Logs<'a> = BTreeMap<&'a str, BTreeMap<i64, &'a Sighting<'a>>>;

/// Keys of maps are text, so a number as a key becomes text too.
fn key_text(key: &Value) -> String {
    key.as_str().map_or_else(|| key.to_string(), str::to_owned)
}

/// The messages of an answer, in its order. `None` if it has another shape.
fn sightings<'a>(source: &'a Exchange<'a>, answer: &Value) -> Option<Vec<Sighting<'a>>> {
    let sighting = |key: String, pair: &Value| {
        Some(Sighting { key, offset: pair.get(0)?.as_i64()?, message: pair.get(1)?.to_string(), source })
    };
    let mut all = Vec::new();
    match (source.call.f.as_str(), &answer.get(0)?.as_array()?[..]) {
        ("send", [_, key, pair]) => all.push(sighting(key_text(key), pair)?),
        ("poll", [_] | [_, Value::Null]) => {}
        ("poll", [_, Value::Object(logs)]) => {
            for (key, pairs) in logs.iter().filter(|(_, pairs)| !pairs.is_null()) {
                for pair in pairs.as_array()? {
                    all.push(sighting(key.clone(), pair)?);
                }
            }
        }
        _ => return None,
    }
    Some(all)
}

pub(super) fn judge(_: &Recording, exchanges: &[Exchange<'_>]) -> Result<Verdict, FormatError> {
    let (mut sends, mut answers) = (BTreeMap::new(), Vec::new());
    for exchange in exchanges {
        exchange.require(&["send", "poll", "assign", "crash"])?;
        if exchange.call.f == "send" {
            let action = exchange.call.value.get(0).and_then(|action| Some((action.get(1)?, action.get(2)?)));
            let (key, message) = action.ok_or_else(|| unlike(exchange.call, "[[send key message]]"))?;
            sends.insert((key_text(key), message.to_string()), exchange);
        }
        let end = exchange.end.filter(|end| end.kind == Kind::Ok && matches!(&*end.f, "send" | "poll"));
        let parse = |end: &crate::formats::Record| {
            sightings(exchange, &end.value)
                .ok_or_else(|| unlike(end, "one action, with offsets and messages"))
        };
        answers.push(end.map(parse).transpose()?.unwrap_or_default());
    }
    let checked = logs(answers.iter().flatten(), &sends).and_then(|logs| {
        check_order(exchanges, &answers, &logs).and_then(|()| check_delivery(&logs, exchanges))
    });
    Ok(checked.map_or_else(|verdict| *verdict, |()| Verdict::Ok))
}

/// Fails unless all answers agree on one offset for each message, and a send explains each message.
fn logs<'a>(
    sightings: impl Iterator<Item = &'a Sighting<'a>>,
    sends: &BTreeMap<(String, String), &Exchange<'_>>,
) -> Result<Logs<'a>, Box<Verdict>> {
    let (mut logs, mut places) = (Logs::new(), BTreeMap::new());
    for seen in sightings {
        match sends.get(&(seen.key.clone(), seen.message.clone())) {
            None => return Err(seen.breaks("never-sent", "nobody sent it", &[])),
            Some(send) if send.outcome() == Kind::Fail => {
                return Err(seen.breaks("failed-send", &format!("{} failed", send.named()), &[send]));
            }
            Some(_) => {}
        }
        let slot = logs.entry(&seen.key).or_default().entry(seen.offset).or_insert(seen);
        if slot.message != seen.message {
            let but = format!("{} has message {} there", slot.source.named(), slot.message);
            return Err(seen.breaks("inconsistent-offsets", &but, &[slot.source]));
        }
        if !slot.is_polled() {
            *slot = seen;
        }
        let first: &Sighting<'_> = places.entry((&seen.key, &seen.message)).or_insert(seen);
        if first.offset != seen.offset {
            let but = format!("{} has it at offset {}", first.source.named(), first.offset);
            return Err(seen.breaks("duplicate", &but, &[first.source]));
        }
    }
    Ok(logs)
}

/// The offsets of a process's sends must grow, and those of its polls must follow each other.
fn check_order(
    exchanges: &[Exchange<'_>],
    answers: &[Vec<Sighting<'_>>],
    logs: &Logs<'_>,
) -> Result<(), Box<Verdict>> {
    let mut processes: BTreeMap<u64, BTreeMap<(&str, bool), &Sighting<'_>>> = BTreeMap::new();
    for (exchange, answer) in exchanges.iter().zip(answers) {
        let latest = processes.entry(exchange.call.process).or_default();
        match (exchange.call.f.as_str(), exchange.outcome()) {
            (_, Kind::Info) => latest.clear(),
            // A key that was not assigned in between may be polled from another offset.
            ("assign", Kind::Ok) => {
                let keys = Vec::from_iter(exchange.call.value.as_array().into_iter().flatten().map(key_text));
                latest.retain(|(key, _), _| keys.iter().any(|kept| kept == key));
            }
            _ => {}
        }
        for seen in answer {
            let Some(before) = latest.insert((&seen.key, seen.is_polled()), seen) else { continue };
            if seen.offset <= before.offset {
                let but = format!("the process had already reached offset {}", before.offset);
                return Err(seen.breaks("backwards", &but, &[before.source]));
            }
            let mut between = logs[&*seen.key].range((Excluded(before.offset), Excluded(seen.offset)));
            if let Some((offset, skipped)) = between.next().filter(|_| seen.is_polled()) {
                let but = format!("it skips offset {offset}, which {} shows", skipped.source.named());
                return Err(seen.breaks("skip", &but, &[before.source, skipped.source]));
            }
        }
    }
    Ok(())
}

/// Some poll must return each acknowledged message: if it returns a later one, or if the last `assign` has its key.
///
/// Maelstrom's last `assign` has numbers where its sends have strings. So its final polls fetch nothing, and prove nothing.
fn check_delivery(logs: &Logs<'_>, exchanges: &[Exchange<'_>]) -> Result<(), Box<Verdict>> {
    let last = exchanges.iter().rfind(|it| it.call.f == "assign").and_then(|it| it.call.value.as_array());
    let assigned: BTreeSet<_> = last.into_iter().flatten().map(Value::to_string).collect();
    let is_assigned = |sent: &Sighting<'_>| assigned.contains(&sent.source.call.value[0][1].to_string());
    let unpolled = logs.values().filter_map(|log| {
        let mut rest = log.values().skip_while(|seen| seen.is_polled());
        Some((rest.next()?, rest.find(|seen| seen.is_polled())))
    });
    // A later offset proves the loss, so that case is the better evidence.
    match unpolled
        .filter(|(sent, later)| later.is_some() || is_assigned(sent))
        .min_by_key(|(_, later)| later.is_none())
    {
        Some((sent, Some(later))) => {
            let but =
                format!("no poll returned it, and {} returned offset {}", later.source.named(), later.offset);
            Err(sent.breaks("lost", &but, &[later.source]))
        }
        Some((sent, None)) => Err(sent.breaks(UNSEEN, "no poll returned it", &[])),
        None => Ok(()),
    }
}
