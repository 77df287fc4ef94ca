//! The messages that wait at a Unix socket. A stream is made of messages too, because descriptors travel with them.

use std::collections::VecDeque;
use std::rc::Rc;

use bytemuck::bytes_of;
use nix::libc;

use super::{Ancillary, Identity, Received, SocketName};
use crate::descriptor::Description;

/// What Linux charges for a small message beside its bytes: the `truesize` of its `sk_buff`.
const OVERHEAD_BYTES: usize = 768;

pub(super) struct Message {
    pub(super) bytes: Vec<u8>,
    /// `None` if the sender has no name.
    pub(super) sender: Option<SocketName>,
    pub(super) identity: Identity,
    pub(super) rights: Vec<Rc<Description>>,
}

impl Message {
    /// All but the bytes and the descriptors.
    fn header(&self, passes_credentials: bool) -> Received {
        let credentials = passes_credentials.then(|| Ancillary {
            level: libc::SOL_SOCKET,
            kind: libc::SCM_CREDENTIALS,
            data: bytes_of(&self.identity).to_vec(),
        });
        Received {
            sender: self.sender.clone(),
            ancillary: Vec::from_iter(credentials),
            ..Received::default()
        }
    }
}

/// No method drops a descriptor, because that may close a socket whose queue is borrowed.
#[derive(Default)]
pub(super) struct Queue {
    messages: VecDeque<Message>,
    /// How much of a stream's first message has been read.
    offset: usize,
    /// The bytes of all messages.
    bytes: usize,
}

impl Queue {
    pub(super) fn is_empty(&self) -> bool {
        self.messages.is_empty()
    }

    pub(super) fn unread(&self) -> usize {
        self.bytes - self.offset
    }

    pub(super) fn first_len(&self) -> usize {
        self.messages.front().map_or(0, |message| message.bytes.len())
    }

    /// How much of a sender's buffer it fills.
    pub(super) fn charge(&self) -> usize {
        self.bytes + self.messages.len() * OVERHEAD_BYTES
    }

    pub(super) fn push(&mut self, message: Message) {
        self.bytes += message.bytes.len();
        self.messages.push_back(message);
    }

    fn pop(&mut self) {
        self.bytes -= self.first_len();
        self.messages.pop_front();
    }

    pub(super) fn read_datagram(
        &mut self,
        room: usize,
        peeks: bool,
        passes_credentials: bool,
    ) -> Option<Received> {
        let message = self.messages.front()?;
        let len = message.bytes.len().min(room);
        let received = Received {
            bytes: message.bytes[..len].to_vec(),
            cut: message.bytes.len() - len,
            rights: message.rights.clone(),
            ..message.header(passes_credentials)
        };
        if !peeks {
            self.pop();
        }
        Some(received)
    }

    /// A read ends after a message with descriptors, and before one with other credentials (`unix_stream_read_generic` in
    /// Linux's `net/unix/af_unix.c`).
    pub(super) fn read_stream(
        &mut self,
        room: usize,
        peeks: bool,
        passes_credentials: bool,
    ) -> Option<Received> {
        let first = self.messages.front()?;
        let identity = first.identity;
        let mut received = first.header(passes_credentials);
        let mut start = self.offset;
        for message in &mut self.messages {
            if passes_credentials && message.identity != identity {
                break;
            }
            let rest = &message.bytes[std::mem::take(&mut start)..];
            received.bytes.extend(&rest[..rest.len().min(room - received.bytes.len())]);
            received.rights =
                if peeks { message.rights.clone() } else { std::mem::take(&mut message.rights) };
            if received.bytes.len() == room || !received.rights.is_empty() {
                break;
            }
        }
        if !peeks {
            self.offset += received.bytes.len();
            while !self.is_empty() && self.offset >= self.first_len() {
                self.offset -= self.first_len();
                self.pop();
            }
        }
        Some(received)
    }
}
