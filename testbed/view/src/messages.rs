//! Looks up a message and its delivery or loss by id.

use contract::{Address, Bytes};
use timeline::transaction::Request;
use timeline::{Detail, Text, Timeline, What};

/// A message that was sent.
pub(crate) struct Message<'a> {
    id: u64,
    /// The index of its send event.
    pub(crate) sent: usize,
    pub(crate) from: Address,
    pub(crate) to: Address,
    pub(crate) text: &'a Text,
    /// The index of its first receive event.
    pub(crate) received: Option<usize>,
    /// The reason for its latest loss.
    pub(crate) lost: Option<&'static str>,
    /// What it means, if the system under test says so.
    detail: Option<&'a Detail>,
}

impl<'a> Message<'a> {
    /// Its content, if it is a client's request.
    pub(crate) fn request(&self) -> Option<&'a Request> {
        if let Some(Detail::Asks(request)) = self.detail { Some(request) } else { None }
    }

    /// The key that it is about, in a protocol that decides each key on its own.
    pub(crate) fn key(&self) -> Option<&'a Bytes> {
        if let Some(Detail::Concerns(key)) = self.detail { Some(key) } else { None }
    }
}

/// The messages, sorted by id.
pub(crate) struct SentMessages<'a>(Vec<Message<'a>>);

impl<'a> SentMessages<'a> {
    pub(crate) fn of(timeline: &'a Timeline) -> Self {
        let mut messages = Self(Vec::new());
        for (index, event) in timeline.events.iter().enumerate() {
            match &event.what {
                What::Send { id, to, text } => {
                    let from = event.who.expect("a send event must name its sender");
                    messages.0.push(Message {
                        id: *id,
                        sent: index,
                        from,
                        to: *to,
                        text,
                        received: None,
                        lost: None,
                        detail: None,
                    });
                }
                What::Receive(id) => {
                    let Some(found) = messages.position(*id) else { continue };
                    messages.0[found].received.get_or_insert(index);
                }
                What::Lose(id, why) => {
                    let Some(found) = messages.position(*id) else { continue };
                    messages.0[found].lost = Some(why);
                }
                _ => {}
            }
        }
        for (event, note) in timeline.notes() {
            if let (Detail::Asks(_) | Detail::Concerns(_), What::Send { id, .. }) =
                (&note.detail, &timeline.events[event].what)
                && let Some(found) = messages.position(*id)
            {
                messages.0[found].detail = Some(&note.detail);
            }
        }
        messages
    }

    fn position(&self, id: u64) -> Option<usize> {
        self.0.binary_search_by_key(&id, |message| message.id).ok()
    }

    /// `None` if it was sent before the first event that the timeline has kept.
    pub(crate) fn get(&self, id: u64) -> Option<&Message<'a>> {
        Some(&self.0[self.position(id)?])
    }
}
