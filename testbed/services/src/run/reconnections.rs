//! Tells whether a service has come back to a server that restarted. If not, it may stay up and do nothing.

use std::time::Duration;

use contract::NodeId;
use harness::report::BasisFact;

use crate::nodes::deployment::Deployment;

/// A caller gets this time to notice a restart.
const RECONNECTION_TIME: Duration = Duration::from_secs(1);

/// The facts about the servers that a node's present process has called before their restarts.
pub(super) fn of_node(deployment: &Deployment, caller: NodeId) -> Vec<BasisFact> {
    let Deployment { contacts, control, expander, lifecycle, .. } = deployment;
    let contacts = contacts.borrow();
    let start_of = |node| lifecycle.status(node).lives.started();
    if expander.commands.test_on(caller).is_some() {
        return Vec::new();
    }
    let Some(caller_start) = start_of(caller) else { return Vec::new() };
    let name_of = |node| &expander.service(node).name;
    let mut facts = Vec::new();
    for server in expander.nodes().filter(|server| name_of(*server) != name_of(caller)) {
        let Some(restart) = start_of(server) else { continue };
        let Some((first_call, last_call)) = contacts.connections(caller, server) else { continue };
        // A call of the start-up alone, such as for a setting, needs no repeat.
        let last_use = contacts.last_contact(caller, server).max(contacts.last_contact(server, caller));
        if caller_start >= restart || first_call >= restart || last_use < Some(lifecycle.load_start.get()) {
            continue;
        }
        let mut replicas = expander.nodes().filter(|node| name_of(*node) == name_of(server));
        // A server may call others only on demand. With a connection for each request, it has none to lose.
        let is_brief = last_use < Some(last_call + RECONNECTION_TIME);
        let last_request = contacts.ports_of(caller).filter_map(|(_, port)| port.last_call).max();
        let is_idle = last_request.is_some_and(|last| last < restart || is_brief);
        let names = (name_of(caller).clone(), name_of(server).clone());
        // The caller's own messages prove nothing, because it may write to a dead connection.
        let is_in_touch = |replica| {
            contacts.connections(caller, replica).is_some_and(|(_, latest)| latest >= restart)
                || contacts.last_contact(replica, caller) >= Some(restart)
        };
        if replicas.any(is_in_touch) {
            facts.push(BasisFact::Reconnected(names.0, names.1));
        } else if !is_idle && control.now() >= restart + RECONNECTION_TIME {
            facts.push(BasisFact::NotReconnected(names.0, names.1));
        }
    }
    facts
}
