//! A message of a program, with its words and its fate.

use std::time::Duration;

use contract::{Address, Time};
use timeline::{GuestMessage, GuestRecord, Timeline, What};

use crate::story::draft::Draft;
use crate::story::rank::Importance;
use crate::words::seconds;

/// A step mentions a longer delay.
pub(super) const LATE: Duration = Duration::from_millis(50);

pub(super) struct Transfer<'a> {
    pub(super) part: &'a GuestMessage,
    pub(super) from: Address,
    pub(super) to: Address,
    pub(super) words: String,
    /// The index and the time of its send event.
    pub(super) event: usize,
    pub(super) at: Time,
    /// The same for each arrival before the failure.
    pub(super) arrivals: Vec<(usize, Time)>,
    /// The reason for its latest loss.
    pub(super) lost: Option<&'static str>,
}

/// The messages up to the failure, in the order of sending, without those whose arrival is told already.
pub(super) fn all<'a>(draft: &Draft<'_>, guests: &'a GuestRecord) -> Vec<Transfer<'a>> {
    let timeline = draft.timeline;
    let mut all: Vec<Transfer<'_>> = Vec::new();
    for (index, event) in timeline.events.iter().enumerate().take(timeline.events_to_failure()) {
        let (What::Send { id, .. } | What::Receive(id)) = &event.what else { continue };
        let Some((message, part)) = draft.messages.get(*id).zip(guests.messages.get(id)) else { continue };
        if index == message.sent {
            all.push(Transfer {
                part,
                from: message.from,
                to: message.to,
                words: message.text.to_string(),
                event: index,
                at: event.at,
                arrivals: Vec::new(),
                lost: message.lost,
            });
        } else if let Ok(sent) = all.binary_search_by_key(&message.sent, |transfer| transfer.event) {
            all[sent].arrivals.push((index, event.at));
        }
    }
    let is_told = |(event, _): &(usize, Time)| {
        draft.step_of(*event).is_some_and(|step| draft.steps[step].rank >= Importance::Related)
    };
    // A reply must stay with its request.
    all.retain(|it| !(matches!(it.part, GuestMessage::Datagram(_)) && it.arrivals.iter().any(is_told)));
    all
}

impl Transfer<'_> {
    /// The text in which to look for a value.
    pub(super) fn content(&self) -> &str {
        match self.part {
            GuestMessage::Datagram(bytes) => str::from_utf8(bytes).unwrap_or(&self.words),
            _ => &self.words,
        }
    }

    pub(super) fn arrived(&self) -> Option<Time> {
        self.arrivals.first().map(|(_, at)| *at)
    }

    /// A remark in brackets, unless it arrives in time.
    pub(super) fn fate(&self, timeline: &Timeline) -> String {
        match (self.arrived(), self.lost) {
            (None, why) => format!(" ({})", why.unwrap_or("not received")),
            (Some(at), _) if at.since(self.at) <= LATE => String::new(),
            (Some(at), None) => format!(" (arrives at {})", seconds(timeline, at)),
            (Some(at), Some(why)) => format!(" ({why} at first, arrives at {})", seconds(timeline, at)),
        }
    }
}
