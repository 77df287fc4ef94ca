//! The names of the machines, as guests see them.

use std::cell::RefCell;
use std::collections::BTreeMap;

use contract::Address;
use program::{Node, ip_of};

/// The names that machines have beside `n1` or `c1`. The first is the host name.
#[derive(Default)]
pub(crate) struct HostNames(RefCell<BTreeMap<Address, Vec<String>>>);

impl HostNames {
    pub(crate) fn set(&self, names: BTreeMap<Address, Vec<String>>) {
        self.0.replace(names);
    }

    /// The host name of a machine.
    pub(crate) fn of(&self, node: &Node) -> String {
        let names = self.0.borrow();
        let own = names.iter().find(|(machine, _)| ip_of(**machine) == node.ip());
        own.and_then(|(_, names)| names.first().cloned()).unwrap_or_else(|| node.to_string())
    }

    /// The text of hosts(5).
    pub(crate) fn table(&self, node: &Node) -> String {
        let mut text = "127.0.0.1 localhost\n::1 ip6-localhost ip6-loopback\n".to_owned();
        for machine in node.machines() {
            let mut names = self.0.borrow().get(&machine).cloned().unwrap_or_default();
            names.push(machine.to_string());
            text += &format!("{} {}\n", ip_of(machine), names.join(" "));
        }
        text
    }
}
