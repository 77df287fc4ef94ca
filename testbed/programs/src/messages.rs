//! The words in which reports show a program's messages.

use std::cell::{OnceCell, RefCell};
use std::fmt;
use std::rc::{Rc, Weak};

use program::{Packet, Part, Segment};
use sim::World;

use super::Testbed;
use harness::text::shown;

pub(super) type MessageNamer = Rc<dyn Fn(&[u8]) -> Option<String>>;

impl Testbed {
    /// Names messages in reports and in `play`. `name` gets the content of a datagram or of a TCP segment. A write is one
    /// segment if it has at most 1460 bytes. With `None`, the bytes are shown. It is called after the run.
    pub fn name_messages(&mut self, name: impl Fn(&[u8]) -> Option<String> + 'static) {
        self.message_namer = Some(Rc::new(name));
    }

    /// Whether the setup has [named the messages](Self::name_messages).
    pub fn names_messages(&self) -> bool {
        self.message_namer.is_some()
    }
}

/// A packet in a timeline.
struct SentPacket {
    packet: Packet,
    name: OnceCell<String>,
}

impl fmt::Display for SentPacket {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.name.get() {
            Some(name) => f.write_str(name),
            None => self.packet.fmt(f),
        }
    }
}

/// Names the recorded packets at the end of a run. Before that, the user's function could alter the run. After it, the
/// timeline may leave the function's thread.
pub(super) struct PacketNames {
    namer: MessageNamer,
    sent: Rc<RefCell<Vec<Weak<SentPacket>>>>,
}

impl PacketNames {
    pub(super) fn install(world: &World<Packet>, namer: MessageNamer) -> Self {
        let names = Self { namer, sent: Rc::default() };
        let sent = Rc::clone(&names.sent);
        world.describe_sent(Box::new(move |packet| {
            let sent = &mut *sent.borrow_mut();
            // A timeline keeps only its latest events, and this list must not outgrow it.
            if sent.len() == sent.capacity() {
                sent.retain(|packet| packet.strong_count() > 0);
                sent.reserve(sent.len());
            }
            let packet = Rc::new(SentPacket { packet: packet.clone(), name: OnceCell::new() });
            sent.push(Rc::downgrade(&packet));
            packet
        }));
        names
    }

    pub(super) fn resolve(self) {
        for sent in self.sent.take().iter().filter_map(Weak::upgrade) {
            if let Packet::Datagram { data, .. } | Packet::Segment(Segment { part: Part::Data(data), .. }) =
                &sent.packet
                && let Some(name) = (self.namer)(data)
            {
                sent.name.get_or_init(|| shown(&name));
            }
        }
    }
}
