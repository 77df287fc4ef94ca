//! Looks up a message and its delivery or loss by id.

use contract::Address;
use timeline::{Text, Timeline, What};

/// A message that was sent.
pub(crate) struct Message<'a> {
    id: u64,
    /// The index of its send event.
    pub(crate) sent: usize,
    pub(crate) from: Address,
    pub(crate) text: &'a Text,
    /// The index of its first receive event.
    pub(crate) received: Option<usize>,
    /// The reason for its latest loss.
    pub(crate) lost: Option<&'static str>,
}

/// The messages, sorted by id.
pub(crate) struct SentMessages<'a>(Vec<Message<'a>>);

impl<'a> SentMessages<'a> {
    pub(crate) fn of(timeline: &'a Timeline) -> Self {
        let mut messages = Self(Vec::new());
        for (index, event) in timeline.events.iter().enumerate() {
            match &event.what {
                What::Send { id, text, .. } => {
                    let from = event.who.expect("a send event must name its sender");
                    messages.0.push(Message { id: *id, sent: index, from, text, received: None, lost: None });
                }
                What::Receive(id) if let Some(found) = messages.position(*id) => {
                    messages.0[found].received.get_or_insert(index);
                }
                What::Lose(id, why) if let Some(found) = messages.position(*id) => {
                    messages.0[found].lost = Some(why)
                }
                _ => {}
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
