//! The names and the addresses of the machines, as guests see them.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::net::IpAddr;

use contract::Address;
use program::{Node, ip_of};

pub(crate) struct Hosts {
    pub(crate) node: Node,
    /// The names that machines have beside `n1` or `c1`. The first is the host name.
    pub(crate) names: RefCell<BTreeMap<Address, Vec<String>>>,
    /// The addresses that guests see in place of those of the simulated network.
    pub(crate) addresses: RefCell<BTreeMap<Address, IpAddr>>,
    /// The machines to which TCP ports of the loopback lead.
    pub(crate) forwarded_ports: RefCell<BTreeMap<u16, Address>>,
}

impl Hosts {
    pub(crate) fn new(node: &Node) -> Self {
        Self {
            node: node.clone(),
            names: RefCell::default(),
            addresses: RefCell::default(),
            forwarded_ports: RefCell::default(),
        }
    }

    pub(crate) fn own_name(&self) -> String {
        let names = self.names.borrow();
        let own = names.iter().find(|(machine, _)| ip_of(**machine) == self.node.ip());
        own.and_then(|(_, names)| names.first().cloned()).unwrap_or_else(|| self.node.to_string())
    }

    pub(crate) fn to_guest(&self, ip: IpAddr) -> IpAddr {
        self.addresses
            .borrow()
            .iter()
            .find(|(machine, _)| ip_of(**machine) == ip)
            .map_or(ip, |(_, shown)| *shown)
    }

    pub(crate) fn to_network(&self, ip: IpAddr) -> IpAddr {
        self.addresses
            .borrow()
            .iter()
            .find(|(_, shown)| **shown == ip)
            .map_or(ip, |(machine, _)| ip_of(*machine))
    }

    /// The text of hosts(5).
    pub(crate) fn table(&self) -> String {
        let given = self.names.borrow();
        let mut text = "127.0.0.1 localhost\n::1 ip6-localhost ip6-loopback\n".to_owned();
        for machine in self.node.machines() {
            let mut names = given.get(&machine).cloned().unwrap_or_default();
            // A container of Jepsen is called `n1`, whatever its place among the nodes.
            let usual = machine.to_string();
            if !given.iter().any(|(other, names)| *other != machine && names.contains(&usual)) {
                names.push(usual);
            }
            text += &format!("{} {}\n", self.to_guest(ip_of(machine)), names.join(" "));
        }
        text
    }
}
