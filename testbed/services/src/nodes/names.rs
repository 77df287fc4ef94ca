//! The names and the addresses of a run's machines, as they change.

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::time::Duration;

use contract::{Address, NodeId, Time};
use harness::report::Fact;
use process::Linux;
use rand_chacha::ChaCha8Rng;
use timeline::sentence;

use super::expansion::Expander;

/// The addresses of the machines that are in the answers.
pub(crate) type Zone = BTreeMap<Address, IpAddr>;

/// A fault of one machine's look-ups.
pub(crate) enum NameFault {
    Slow(Duration),
    Failed,
    Stale(Zone),
}

pub(crate) struct Names {
    /// The host name of each machine, and then its other names.
    of_machines: BTreeMap<Address, Vec<String>>,
    /// Docker leaves these containers out.
    pub(super) stopped: RefCell<BTreeSet<Address>>,
    /// The machines that have got each machine's address in an answer.
    pub(super) askers: RefCell<BTreeMap<Address, BTreeSet<Address>>>,
    /// Each has the id of its fault.
    pub(crate) faults: RefCell<BTreeMap<Address, Vec<(u32, NameFault)>>>,
    /// The time of each machine's latest query.
    pub(crate) last_queries: RefCell<BTreeMap<Address, Time>>,
    /// The node that has had each former address.
    pub(super) former: RefCell<BTreeMap<IpAddr, NodeId>>,
    /// The calls of a node's former addresses since the caller last got its present one.
    pub(super) stale_calls: RefCell<BTreeMap<(Address, NodeId), u64>>,
    /// Each machine's draws for the order of its answers. They begin anew when the run gets another seed.
    pub(super) orders: RefCell<BTreeMap<Address, ChaCha8Rng>>,
}

impl Names {
    pub(super) fn new(expander: &Expander) -> Self {
        // A container gets its names when it starts. Those that wait for no other start together.
        let is_late = |node: &NodeId| {
            let rules = &expander.service(*node).rules;
            rules.container.is_some() && !(rules.after.is_empty() && rules.after_start.is_empty())
        };
        Self {
            of_machines: expander.host_names(),
            orders: RefCell::default(),
            stopped: RefCell::new(expander.nodes().filter(is_late).map(Address::Node).collect()),
            askers: RefCell::default(),
            faults: RefCell::default(),
            last_queries: RefCell::default(),
            former: RefCell::default(),
            stale_calls: RefCell::default(),
        }
    }

    pub(super) fn on_boot(&self, linux: &Linux, expander: &Expander) {
        linux.name_machines(self.of_machines.clone());
        self.tell_addresses(linux, expander);
    }

    pub(super) fn tell_addresses(&self, linux: &Linux, expander: &Expander) {
        linux.address_machines(expander.addresses.borrow().clone());
        self.former.borrow().keys().for_each(|ip| linux.retire_address(*ip));
    }

    pub(crate) fn zone(&self, expander: &Expander) -> Zone {
        let running = self.of_machines.keys().filter(|machine| !self.stopped.borrow().contains(machine));
        running.map(|machine| (*machine, expander.address_of(*machine))).collect()
    }

    /// Whether a fault delays a machine's look-ups.
    pub(super) fn is_slow(&self, machine: Address) -> bool {
        let faults = self.faults.borrow();
        faults.get(&machine).into_iter().flatten().any(|(_, fault)| matches!(fault, NameFault::Slow(_)))
    }

    /// Names have no case (RFC 4343).
    pub(super) fn has_name(&self, machine: Address, name: &str) -> bool {
        let is_in = |names: &Vec<String>| names.iter().any(|own| own.eq_ignore_ascii_case(name));
        // A container of Jepsen is called `n1`, whatever its place among the nodes.
        is_in(&self.of_machines[&machine])
            || machine.to_string() == name && !self.of_machines.values().any(is_in)
    }

    pub(super) fn host_name(&self, machine: Address) -> &str {
        &self.of_machines[&machine][0]
    }

    pub(super) fn note_former_call(&self, caller: Address, ip: IpAddr) {
        *self.stale_calls.borrow_mut().entry((caller, self.former.borrow()[&ip])).or_default() += 1;
    }

    /// The facts that a violation gets.
    pub(crate) fn facts(&self) -> Vec<Fact> {
        let fact = |(&(caller, node), &calls): (&(Address, NodeId), &u64)| {
            let times = if calls == 1 { "once".to_owned() } else { format!("{calls} times") };
            sentence!(
                "{caller} called a former address of {node} {times}, and has not looked up the new one",
                caller,
                node
            )
            .into()
        };
        self.stale_calls.borrow().iter().map(fact).collect()
    }
}
