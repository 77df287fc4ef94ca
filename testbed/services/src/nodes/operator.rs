//! Runs the commands of the fault `operator`.

use std::rc::Rc;

use contract::NodeId;
use program::Node;

use super::deployment::Deployment;
use super::machine::{GuestMachine, Visibility};
use harness::report::PropertyKind;

impl Deployment {
    pub(crate) fn is_operating(&self, operator: &str) -> bool {
        self.lifecycle.operations.borrow().get(operator).is_some_and(|task| task.strong_count() > 0)
    }

    /// The task that runs an operator's command on a node's machine.
    pub(crate) fn operation(
        self: &Rc<Self>,
        node: NodeId,
        operator: &str,
    ) -> impl Future<Output = ()> + use<> {
        let mut operations = self.lifecycle.operations.borrow_mut();
        let entry = operations.entry(operator.to_owned()).or_default();
        let token = entry.upgrade().unwrap_or_default();
        *entry = Rc::downgrade(&token);
        let deployment = Rc::clone(self);
        let operator = operator.to_owned();
        async move {
            // A node that has only just been started has not booted.
            if let Some(machine) = GuestMachine::of_node(&deployment, node) {
                operate(&machine, node, &operator).await;
            }
            drop(token);
            deployment.announce();
        }
    }
}

/// A failure is no finding, because other faults may cause it. But a command that always fails tests nothing.
async fn operate(machine: &GuestMachine, node: NodeId, name: &str) {
    let deployment = &machine.deployment;
    let operator = &deployment.expander.commands.operators[name];
    let command = deployment.expander.command(&operator.command, node);
    let result = machine.complete(&command, operator.timeout, Visibility::Shown).await;
    let property = format!("the operator's `{name}` succeeds");
    deployment.evaluate(&property, PropertyKind::Sometimes, result.is_ok());
    if let Err(why) = result {
        deployment.log(&Node::current(), &format!("the operator's `{name}` {why}"));
    }
}
