//! The parts of a timeline: events, operations and fault bands.

use std::fmt::Display;
use std::rc::Rc;

use contract::{Address, ClientId, NodeId, Time};

use crate::holding::Holding;

/// A value that is formatted only when a view shows it. Views ask for its [alternate form](contract::same_form).
pub type Text = Rc<dyn Display>;

/// An event of a timeline.
pub struct Event {
    /// Its time.
    pub at: Time,
    /// Its node or client. `None` means the world.
    pub who: Option<Address>,
    /// Its kind and details.
    pub what: What,
}

/// The kinds of events. "It" is the event's node or client.
pub enum What {
    /// It sends a message.
    Send {
        /// A unique id, which increases with each message.
        id: u64,
        /// The receiver.
        to: Address,
        /// The message.
        text: Text,
    },
    /// It receives the message with this id, possibly as a duplicate.
    Receive(u64),
    /// The message with this id is lost, for this reason. A stream may retransmit it.
    Lose(u64, &'static str),
    /// One of its timers fires.
    Timer,
    /// It gets some other stimulus. The text follows its name in a sentence.
    Prompt(Text),
    /// Its replica writes a record that must never be forgotten, such as a vote.
    Write(Text),
    /// Its replica does not lead, and sends this message without waiting for the write that it has just begun.
    Hurry(Text),
    /// Its replica learns that a write is durable.
    Durable,
    /// Its replica starts from what the disk holds.
    Recover,
    /// Its replica has changed.
    Holds(Holding),
    /// It asks its disk to read or to write.
    Disk {
        /// Whether the request is a write.
        writes: bool,
        /// The file, behind a thin pointer: every event is as large as the largest.
        path: Rc<String>,
        /// The offset, in bytes.
        offset: u64,
        /// How many bytes.
        bytes: u32,
        /// How many requests are now in flight.
        queue: u32,
    },
    /// It asks its disk to flush.
    Flush {
        /// The file or the directory.
        path: Rc<String>,
        /// How many requests are now in flight.
        queue: u32,
    },
    /// Its disk completes a request, and this many remain.
    DiskDone(u32),
    /// It goes down. The text follows its name in a sentence.
    Down(Text),
    /// It starts again.
    Up,
    /// A fault strikes.
    Fault(Text),
    /// A fault ends.
    Heal(Text),
    /// It logs a line.
    Log(Text),
    /// It invokes the operation with this index.
    Invoke(usize),
    /// The operation with this index ends.
    Return(usize),
}

impl What {
    /// For a disk event, the number of requests in flight afterwards.
    pub fn queue(&self) -> Option<u32> {
        match self {
            Self::Disk { queue, .. } | Self::Flush { queue, .. } | Self::DiskDone(queue) => Some(*queue),
            _ => None,
        }
    }
}

/// An operation or a transaction, as its client saw it.
pub struct Operation {
    /// The client whose lane shows it.
    pub client: ClientId,
    /// The number of its client. In an imported history, successive processes share a lane.
    pub process: u64,
    /// When it began.
    pub invoked: Time,
    /// The request.
    pub text: Text,
    /// When and how it ended, if it did.
    pub returned: Option<(Time, Outcome)>,
    /// The answer.
    pub answer: Option<Text>,
}

/// How an operation ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Outcome {
    /// It took effect.
    Answered,
    /// It took no effect.
    Failed,
    /// It may have taken effect.
    Unknown,
}

impl Operation {
    /// The answer as text, or the outcome if there is no answer.
    pub fn result(&self) -> String {
        match (self.returned, &self.answer) {
            (None, _) => "still open".to_owned(),
            (Some((_, Outcome::Answered)), answer) => {
                answer.as_ref().map_or("done".to_owned(), ToString::to_string)
            }
            (Some((_, Outcome::Failed)), _) => "no effect".to_owned(),
            (Some((_, Outcome::Unknown)), _) => "an unknown outcome".to_owned(),
        }
    }
}

/// The period in which a fault is active.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Band {
    /// Its start.
    pub from: Time,
    /// Its end. `None` means the end of the run.
    pub until: Option<Time>,
    /// The affected nodes. Empty means all.
    pub nodes: Vec<NodeId>,
    /// Whether they are down.
    pub is_down: bool,
    /// A description of the fault.
    pub text: String,
}

#[cfg(test)]
mod tests {
    /// Page faults on fresh memory are half the cost of recording, so events must stay small.
    #[test]
    fn event_fits_in_48_bytes() {
        assert!(
            size_of::<super::Event>() <= 48,
            "an event should fit in 48 bytes, but takes {}",
            size_of::<super::Event>()
        );
    }
}
