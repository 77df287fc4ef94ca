//! The machines that are up, and the delivery of packets to them.

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::rc::Rc;
use std::time::Duration;

use contract::{Address, WireSize};
use futures::future::LocalBoxFuture;
use program::{Machine, Packet};
use sim::{Event, World};

/// The world of an isolated task advances in such steps.
const STEP: Duration = Duration::from_millis(1);
/// A machine counts as paused if its first sleep lasts this long.
const WAKE_TIME_MAX: Duration = Duration::from_secs(1);

#[derive(Clone, Copy, PartialEq, Eq)]
enum TaskState {
    Asleep,
    Running,
    Ended,
}

#[derive(Default)]
pub(super) struct LiveMachines {
    pub(super) by_address: RefCell<BTreeMap<Address, Machine>>,
    /// The packets that have arrived from other nodes, and their size.
    pub(super) peer_messages: Cell<u64>,
    pub(super) peer_bytes: Cell<u64>,
}

impl LiveMachines {
    /// Runs a task to its end, while its machine gets only its own packets. One that is down or paused never starts it.
    pub(super) fn run_in_isolation(
        &self,
        world: &World<Packet>,
        address: Address,
        task: LocalBoxFuture<'static, ()>,
    ) {
        let Some(machine) = self.by_address.borrow().get(&address).cloned() else { return };
        let state = Rc::new(Cell::new(TaskState::Asleep));
        let of_task = Rc::clone(&state);
        machine.run(async move {
            program::time::sleep(Duration::from_nanos(1)).await;
            of_task.set(TaskState::Running);
            task.await;
            of_task.set(TaskState::Ended);
        });
        let deadline = world.now() + WAKE_TIME_MAX;
        while state.get() == TaskState::Running || state.get() == TaskState::Asleep && world.now() < deadline
        {
            if let Some(Event::Message { to, from, message }) = world.next(world.now() + STEP)
                && [to, from] == [address; 2]
            {
                machine.receive(from, message);
            }
        }
    }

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
