//! Presents the services and the test as the programs of the nodes.

use std::path::PathBuf;
use std::rc::Rc;
use std::sync::Arc;

use contract::NodeId;
use futures::future::LocalBoxFuture;
use program::Node;
use sim::code::StallRule;
use sim::fault::Fault;

use crate::nodes::deployment::Deployment;
use crate::nodes::lifecycle::Phase;
use crate::nodes::node::{self, Console};
use crate::nodes::shell::session;
use crate::suite::{Progress, Suite};
use harness::report::Ending;
use harness::shell::Shell;
use programs::{Supervisor, Testbed};

pub(super) struct ServiceSupervisor {
    pub(super) deployment: Rc<Deployment>,
    pub(super) suite: Option<Rc<Suite>>,
    pub(super) console: Option<Rc<dyn Console>>,
    /// The nodes that clients talk to.
    pub(super) served: Vec<NodeId>,
    /// See [`RunContext::cores`](harness::RunContext::cores).
    pub(super) cores: Option<PathBuf>,
    pub(super) shell: Option<Arc<dyn Shell>>,
}

impl ServiceSupervisor {
    pub(super) fn add_servers(self: &Rc<Self>, bed: &mut Testbed) {
        let programs = (0..self.deployment.expander.commands.versions()).map(|version| {
            let this = Rc::clone(self);
            let program = move |node: Node| Rc::clone(&this).run(NodeId(node.number()), version);
            (format!("version {}", version + 1), program)
        });
        bed.supervised(programs, Rc::<Self>::clone(self));
    }

    async fn run(self: Rc<Self>, node: NodeId, version: usize) -> Result<(), String> {
        if let Some(suite) =
            self.suite.clone().filter(|_| self.deployment.expander.commands.test_on(node).is_some())
        {
            return suite.run().await;
        }
        let console = self.console.clone().filter(|_| self.served.contains(&node));
        node::run(Rc::clone(&self.deployment), node, version, console).await
    }

    /// Whether the services are settled, and the test has come this far.
    fn has_reached(&self, progress: Progress) -> bool {
        match &self.suite {
            Some(suite) => suite.progress.get() >= progress,
            None => self.deployment.are_services_settled(),
        }
    }
}

impl Supervisor for ServiceSupervisor {
    fn ending(&self) -> Option<Ending> {
        self.deployment.ending.borrow().clone()
    }

    fn is_ready_for_load(&self) -> bool {
        self.has_reached(Progress::Prepared)
    }

    fn begin_load(&self) {
        self.deployment.enter(Phase::Load);
    }

    fn has_load_ended(&self) -> bool {
        self.suite.as_ref().is_some_and(|suite| suite.progress.get() == Progress::Exhausted)
    }

    fn end_load(&self) {
        if self.deployment.has_start_up && self.deployment.phase() == Phase::Load {
            self.deployment.enter(Phase::Recovery);
        }
    }

    fn needs_overtime(&self) -> bool {
        self.deployment.phase() == Phase::Recovery && !self.has_reached(Progress::Done)
    }

    fn stopped_on_working_disk(&self, node: NodeId) -> bool {
        let state = self.deployment.node(node);
        state.exit.is_some() && state.disk_errors == 0
    }

    fn awaits_set_up(&self, node: NodeId) -> bool {
        self.deployment.awaits_set_up(node)
    }

    fn note_damage(&self, nodes: &[NodeId]) {
        self.deployment.lifecycle.damaged.replace(nodes.to_vec());
    }

    fn before_down(&self, node: NodeId) {
        self.deployment.before_down(node);
    }

    fn after_down(&self, node: NodeId, fault: &Fault) {
        let lost_power = !matches!(fault, Fault::Kill(_));
        self.deployment.after_down(node, lost_power);
    }

    fn begin_stop(&self, node: NodeId) {
        self.deployment.begin_stop(node);
    }

    fn is_stopping(&self, node: NodeId) -> bool {
        self.deployment.node(node).status.is_stopping
    }

    fn is_ready(&self, node: NodeId) -> bool {
        !self.deployment.node(node).status.is_awaited
    }

    fn operate(&self, node: NodeId, operator: &str) -> LocalBoxFuture<'static, ()> {
        Box::pin(self.deployment.operation(node, operator))
    }

    fn is_operating(&self, operator: &str) -> bool {
        self.deployment.is_operating(operator)
    }

    fn begin_stalls(&self, node: NodeId, id: u32, rule: &StallRule, key: u64) {
        self.deployment.begin_stalls(node, id, rule, key);
    }

    fn end_stalls(&self, node: NodeId, id: u32) {
        self.deployment.end_stalls(node, id);
    }

    fn shell(&self) -> Option<(NodeId, LocalBoxFuture<'static, ()>)> {
        let shell = self.shell.clone()?;
        Some((shell.node(), Box::pin(session(Rc::clone(&self.deployment), shell))))
    }

    fn close(&self) {
        if let Some(folder) = &self.cores {
            self.deployment.write_cores(folder);
        }
    }
}
