//! Gives a node a new address, if a correct system would find it there.

use std::net::{IpAddr, Ipv4Addr};
use std::time::Duration;

use contract::{Address, NodeId};
use timeline::{Sentence, sentence};

use super::deployment::Deployment;

/// A correct client may keep an address this long. The JVM does (`networkaddress.cache.ttl` in `java.security`), and
/// gRPC waits as long between two look-ups. One more second lets it ask again.
const CACHE_TIME: Duration = Duration::from_secs(31);
const FIRST_NEW_ADDRESS: Ipv4Addr = Ipv4Addr::new(10, 3, 0, 1);

impl Deployment {
    /// A machine has got another's present address.
    pub(super) fn note_answer(&self, asker: Address, about: Address) {
        self.names.askers.borrow_mut().entry(about).or_default().insert(asker);
        let Address::Node(node) = about else { return };
        self.names.stale_calls.borrow_mut().remove(&(asker, node));
        if self.lifecycle.stale_caches.borrow_mut().remove(&(asker, node)).is_some() {
            self.lifecycle.announce();
        }
    }

    /// Why a correct system might not find a node at a new address.
    pub(crate) fn reason_to_stay(&self, node: NodeId) -> Option<Sentence> {
        if self.expander.service(node).rules.address.is_some() {
            return Some(sentence!("{node} has a fixed address", node));
        }
        if self.expander.interface_owners.members().any(|member| member == node) {
            return Some(sentence!("{node} shares its address", node));
        }
        if self.expander.has_revealed(node) {
            return Some(sentence!("a placeholder has given the address of {node} away", node));
        }
        let askers = self.names.askers.borrow();
        let Some(askers) = askers.get(&node.into()) else {
            return Some(sentence!("no program has looked up {node}", node));
        };
        let contacts = self.contacts.borrow();
        // The bytes on a connection of the node's own are no calls.
        let is_caller = |other| {
            contacts.connections(other, node).is_some()
                || contacts.last_contact(other, node).is_some() && contacts.connections(node, other).is_none()
        };
        let mut others = self.expander.nodes().filter(|other| *other != node);
        let caller = others.find(|other| is_caller(*other) && !askers.contains(&(*other).into()))?;
        Some(sentence!("{caller} reaches {node} without its name", caller, node))
    }

    pub(crate) fn give_new_address(&self, node: NodeId) {
        let Self { names, expander, lifecycle, .. } = self;
        let is_free = |ip: &IpAddr| {
            !names.former.borrow().contains_key(ip)
                && !expander.addresses.borrow().values().any(|taken| taken == ip)
        };
        let new = (FIRST_NEW_ADDRESS..)
            .map(IpAddr::V4)
            .find(is_free)
            .expect("a run has far fewer faults than addresses");
        names.former.borrow_mut().insert(expander.address_of(node.into()), node);
        expander.addresses.borrow_mut().insert(node.into(), new);
        for linux in self.live_kernels() {
            names.tell_addresses(&linux, expander);
        }
        let expiry = self.control.now() + CACHE_TIME;
        for asker in names.askers.borrow()[&node.into()].iter().filter(|asker| **asker != node.into()) {
            lifecycle.stale_caches.borrow_mut().insert((*asker, node), expiry);
        }
    }
}
