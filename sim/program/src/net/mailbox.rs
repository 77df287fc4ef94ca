//! Messages of text between machines.

use std::future::poll_fn;

use contract::{Address, Bytes, Env as _};

use super::UdpSocket;
use crate::address::machine_of;
use crate::machine::Node;
use crate::packet::{MAILBOX_PORT, Packet};

/// A machine's end of a network of messages. They meet the faults of datagrams, but have no limit on their size, and no
/// full buffer drops them. Reports show their text.
#[derive(Debug)]
pub struct Mailbox(UdpSocket);

impl Mailbox {
    /// Opens the mailbox of the caller's machine.
    ///
    /// # Panics
    /// Outside of a program of a simulated machine, or if the mailbox is open.
    pub fn open() -> Self {
        let node = Node::current();
        let address = (node.ip(), MAILBOX_PORT).into();
        assert!(!node.0.datagrams.borrow().is_taken(address), "a machine has only one mailbox");
        Self(UdpSocket::at(node, address))
    }

    /// Sends a message to the mailbox of a machine that exists.
    pub fn send(&self, to: Address, text: &str) {
        let datagram =
            Packet::Datagram { from: MAILBOX_PORT, to: MAILBOX_PORT, data: text.as_bytes().into() };
        self.0.node.0.send(move |env| env.send(to, datagram));
    }

    /// The next message, with its sender.
    pub async fn receive(&self) -> (Address, Bytes) {
        loop {
            let received = poll_fn(|context| self.0.poll_datagram(context, false)).await;
            // A program may send a plain datagram to this port.
            if let Ok((from, text)) = received
                && let Some(machine) = machine_of(from.ip()).filter(|_| from.port() == MAILBOX_PORT)
            {
                return (machine, text);
            }
        }
    }
}
