//! The words in which reports show a program's messages.

use std::fmt;
use std::rc::Rc;

use program::{Packet, Part, Segment};
use sim::World;

use super::Testbed;
use crate::text::shown;

pub(super) type MessageNamer = Rc<dyn Fn(&[u8]) -> Option<String>>;

impl Testbed {
    /// Names messages in reports and in `play`. `name` gets the content of a datagram or of a TCP segment. A write is one
    /// segment if it has at most 1460 bytes. With `None`, the bytes are shown. It is called after the run.
    pub fn name_messages(&mut self, name: impl Fn(&[u8]) -> Option<String> + 'static) {
        self.message_namer = Some(Rc::new(name));
    }
}

pub(super) fn install(world: &World<Packet>, namer: MessageNamer) {
    world.describe_sent(Box::new(move |packet| {
        let (packet, namer) = (packet.clone(), Rc::clone(&namer));
        Rc::new(fmt::from_fn(move |f| {
            let name = match &packet {
                Packet::Datagram { data, .. } | Packet::Segment(Segment { part: Part::Data(data), .. }) => {
                    namer(data)
                }
                Packet::Segment(_) => None,
            };
            match name {
                Some(name) => f.write_str(&shown(&name)),
                None => fmt::Display::fmt(&packet, f),
            }
        }))
    }));
}
