//! Two machines of a world, and whoever drives it.

use std::cell::RefCell;
use std::future::Future;
use std::rc::Rc;
use std::time::Duration;

use contract::{NodeId, Seed, Time};
use seedbed_program as program;
use seedbed_program::{Machine, Packet, Shared};
use sim::config::{Latency, NetConfig};
use sim::{Event, World, WorldConfig};

pub(crate) const ONE: NodeId = NodeId(1);
pub(crate) const TWO: NodeId = NodeId(2);

/// A world of two nodes, and whoever drives it.
pub(crate) struct Lab {
    pub(crate) world: World<Packet>,
    pub(crate) shared: Rc<Shared>,
    pub(crate) machines: [Machine; 2],
}

/// What a program came to.
pub(crate) type Outcome<T> = Rc<RefCell<Option<T>>>;

impl Lab {
    pub(crate) fn new(seed: u64, net: NetConfig) -> Self {
        let world = World::new(&WorldConfig { seed: Seed(seed), nodes: 2, net, ..WorldConfig::default() });
        let shared = Shared::new(Seed(seed), 2, 0);
        let machines = [ONE, TWO].map(|node| Self::machine(&world, &shared, node));
        Self { world, shared, machines }
    }

    /// Each message takes 10 ms.
    pub(crate) fn steady() -> Self {
        Self::new(1, NetConfig::with_latency(Latency::Constant(ms(10))))
    }

    pub(crate) fn machine(world: &World<Packet>, shared: &Rc<Shared>, node: NodeId) -> Machine {
        Machine::start(shared, node.into(), world.env(node), Some(world.fs(node)))
    }

    pub(crate) fn restart(&mut self, node: NodeId) {
        self.world.restart(node);
        self.machines[node.slot()] = Self::machine(&self.world, &self.shared, node);
    }

    pub(crate) fn run<T: 'static>(
        &self,
        node: NodeId,
        program: impl Future<Output = T> + 'static,
    ) -> Outcome<T> {
        let outcome = Outcome::default();
        let place = Rc::clone(&outcome);
        self.machines[node.slot()].run(async move {
            let done = program.await;
            *place.borrow_mut() = Some(done);
        });
        outcome
    }

    pub(crate) fn go(&self, until: Time) {
        while let Some(event) = self.world.next(until) {
            let machine = |address| {
                let machine =
                    self.machines.iter().find(|machine| machine.node().ip() == program::ip_of(address));
                machine.expect("only nodes take part")
            };
            match event {
                Event::Message { to, from, message } => machine(to).receive(from, message),
                Event::Disconnect { at, peer, stream } => machine(at).disconnected(peer, stream),
                other => panic!("{other:?}"),
            }
        }
    }

    pub(crate) fn go_for(&self, duration: Duration) {
        self.go(self.world.now() + duration);
    }
}

pub(crate) fn ms(number: u64) -> Duration {
    Duration::from_millis(number)
}

pub(crate) fn seconds(number: u64) -> Duration {
    Duration::from_secs(number)
}

pub(crate) fn taken<T>(outcome: &Outcome<T>) -> T {
    outcome.borrow_mut().take().expect("the program is done")
}

/// Loses, delays and reorders.
pub(crate) fn bad(loss: f64) -> NetConfig {
    let latency = Latency::Exponential { mean: ms(2) };
    NetConfig { loss, reorder: 0.1, reorder_by: ms(10), duplicate: 0.1, ..NetConfig::with_latency(latency) }
}

pub(crate) fn pattern(length: usize) -> Vec<u8> {
    (0..length).map(|place| (place * 7 + place / 251) as u8).collect()
}
