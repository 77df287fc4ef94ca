//! The machines that are up, and the delivery of packets to them.

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;

use contract::{Address, WireSize};
use program::{Machine, Packet};
use sim::Event;

#[derive(Default)]
pub(super) struct LiveMachines {
    pub(super) by_address: RefCell<BTreeMap<Address, Machine>>,
    /// The packets that have arrived from other nodes, and their size.
    pub(super) peer_messages: Cell<u64>,
    pub(super) peer_bytes: Cell<u64>,
}

impl LiveMachines {
    pub(super) fn deliver(&self, event: Event<Packet>) {
        let machines = self.by_address.borrow();
        match event {
            Event::Message { to, from, message } => {
                if to != from && matches!((to, from), (Address::Node(_), Address::Node(_))) {
                    self.peer_messages.update(|count| count + 1);
                    self.peer_bytes.update(|bytes| bytes + message.wire_size() as u64);
                }
                if let Some(machine) = machines.get(&to) {
                    machine.receive(from, message);
                }
            }
            Event::Disconnect { at, peer, stream } => {
                if let Some(machine) = machines.get(&at) {
                    machine.disconnected(peer, stream);
                }
            }
            Event::Timer { .. } | Event::Control(_) | Event::DiskOp { .. } => {
                unreachable!(
                    "the simulator should never deliver Timer, Control or DiskOp events to a user program"
                )
            }
        }
    }
}
