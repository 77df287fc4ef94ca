//! Runs the commands of the fault `operator`.

use std::rc::Rc;

use contract::NodeId;
use harness::nemesis::OwnFault;
use harness::report::PropertyKind;
use program::Node;
use timeline::{Sentence, sentence};

use super::{ServiceFault, Task};
use crate::nodes::deployment::Deployment;
use crate::nodes::machine::{GuestMachine, Visibility};

pub(super) struct OperatorCommand;

fn name_of(fault: &OwnFault) -> &str {
    fault.details.operator.as_deref().expect("a fault that names no command is refused")
}

impl ServiceFault for OperatorCommand {
    fn refusal(&self, fault: &OwnFault, deployment: &Deployment) -> Option<Sentence> {
        let Some(name) = &fault.details.operator else { return Some("it names no command".into()) };
        // A command that takes long would otherwise pile up.
        let operations = deployment.lifecycle.operations.borrow();
        let is_running = operations.get(name).is_some_and(|task| task.strong_count() > 0);
        is_running.then(|| sentence!("`{name}` is still running"))
    }

    fn describe(&self, fault: &OwnFault, node: NodeId) -> Sentence {
        sentence!("run `{name}` on {node}", name = name_of(fault), node)
    }

    fn begin(&self, fault: &OwnFault, node: NodeId, deployment: &Rc<Deployment>) -> Option<Task> {
        let name = name_of(fault).to_owned();
        let mut operations = deployment.lifecycle.operations.borrow_mut();
        let entry = operations.entry(name.clone()).or_default();
        let token = entry.upgrade().unwrap_or_default();
        *entry = Rc::downgrade(&token);
        let deployment = Rc::clone(deployment);
        Some(Box::pin(async move {
            // A node that has only just been started has not booted.
            if let Some(machine) = GuestMachine::of_node(&deployment, node) {
                operate(&machine, node, &name).await;
            }
            drop(token);
            deployment.lifecycle.announce();
        }))
    }
}

/// A failure is no finding, because other faults may cause it. But a command that always fails tests nothing.
async fn operate(machine: &GuestMachine, node: NodeId, name: &str) {
    let deployment = &machine.deployment;
    let operator = &deployment.expander.commands.operators[name];
    let command = deployment.expander.command(&operator.command, node);
    let result = machine.complete(&command, operator.timeout, Visibility::Shown).await;
    let property = format!("the operator's `{name}` succeeds");
    deployment.assertions.evaluate(&property, PropertyKind::Sometimes, result.is_ok());
    if let Err(why) = result {
        deployment.output.log(&Node::current(), &format!("the operator's `{name}` {why}"));
    }
}
