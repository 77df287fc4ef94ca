//! Nodes that speak Maelstrom's protocol: lines of JSON on their standard input and output.
//!
//! ```text
//! calls ─▶ CallClient ─┐                      ┌─▶ Relay ─▶ a node's command
//!                      ├─▶ Network, mailboxes ┤
//!       a node's Relay ┘                      └─▶ the services, on one more client machine
//! ```
//!
//! The behaviour follows the source of Maelstrom at `cb7f072`. The load ends with the spec, and the final reads follow
//! in overtime. So shrinking can cut a run anywhere and still ends it healed. Seedbed's own workload `kv` has neither
//! final reads nor services. The command `seedbed maelstrom` only writes a scenario and the results.

mod client;
mod key_value;
mod network;
mod queue;
mod relay;
mod requests;
mod services;
mod verdict;
mod words;

use std::cell::{Cell, RefCell};
use std::collections::BTreeSet;
use std::rc::Rc;
use std::time::Duration;

use checker::models::AnyModel;
use contract::{ClientId, NodeId};
use futures::future::LocalBoxFuture;
use process::Command;
use sim::config::{Latency, LinkRule, Links, NetConfig};

use self::client::CallClient;
use self::key_value::KeyValueClient;
use self::network::Network;
use self::services::Services;
use super::{MessageNamer, Protocol};
use crate::nodes::deployment::Deployment;
use crate::nodes::machine::{GuestMachine, GuestProcess};
use crate::nodes::node::Console;
use harness::client::Driver;
use harness::history::judge::HistoryCheckFn;
use harness::history::records::Records;
use harness::report::{GuestReport, MaelstromReport};
use harness::spec::{ClientSpec, MaelstromSpec, MaelstromWorkload, RunSpec};
use harness::workload::calls::{CallContext, SharedKeys};

/// Maelstrom gives clients no latency, because latency hides anomalies. A pipe still takes a moment.
const CLIENT_LATENCY: Duration = Duration::from_micros(50);

struct Maelstrom {
    deployment: Rc<Deployment>,
    settings: MaelstromSpec,
    /// `None` if Maelstrom defines no messages for the workload.
    workload: Option<MaelstromWorkload>,
    /// `None` with the workload `kv`.
    model: Option<AnyModel>,
    network: Network,
    keys: Rc<RefCell<SharedKeys>>,
    services: RefCell<Services>,
    /// The number of jobs of `word-count` so far.
    jobs: Cell<u64>,
    /// The nodes that have completed a start.
    started: RefCell<BTreeSet<NodeId>>,
    /// The figures of a run that has been judged.
    figures: RefCell<Option<MaelstromReport>>,
}

/// Puts Maelstrom's clients beside their nodes. Also returns the number of further machines: its services need one.
pub(crate) fn extend_world(mut spec: RunSpec) -> (RunSpec, u16) {
    if spec.maelstrom.is_none() || spec.call_model().is_none() {
        return (spec, 0);
    }
    let from = (1..=spec.world.clients).map(|number| ClientId(number).into()).collect();
    let links = Links { from, to: Vec::new(), both_ways: true };
    spec.world
        .links
        .push(LinkRule { links, net: NetConfig::with_latency(Latency::Constant(CLIENT_LATENCY)) });
    (spec, 1)
}

pub(super) fn open(deployment: &Rc<Deployment>, spec: &RunSpec, _: &ClientSpec) -> Rc<dyn Protocol> {
    let settings = spec.maelstrom.clone().expect("a spec with Maelstrom's protocol has its settings");
    let model = spec.call_model();
    Rc::new(Maelstrom {
        deployment: Rc::clone(deployment),
        workload: spec.maelstrom_workload(),
        model,
        network: Network::new(settings.nodes(spec.world.nodes), spec.world.clients, model.is_some()),
        keys: Rc::new(RefCell::new(SharedKeys::new(spec.workloads[0].keys, settings.writes_per_key))),
        services: RefCell::default(),
        jobs: Cell::new(0),
        started: RefCell::default(),
        figures: RefCell::default(),
        settings,
    })
}

impl Protocol for Maelstrom {
    fn run_client(self: Rc<Self>, driver: Driver) -> LocalBoxFuture<'static, ()> {
        Box::pin(async move {
            if driver.me.0 > self.network.clients {
                services::serve(self, driver.machine.rng()).await;
            } else if self.model.is_some() {
                let context =
                    CallContext { spec: Rc::clone(&driver.spec), me: driver.me, keys: Rc::clone(&self.keys) };
                driver.run(context.workload(), &mut CallClient::new(&self, &driver)).await;
            } else {
                driver.run_key_value(KeyValueClient::new(&self, &driver)).await;
            }
        })
    }

    fn console(self: Rc<Self>) -> Option<Rc<dyn Console>> {
        Some(self)
    }

    fn history_check(self: Rc<Self>, _: &RunSpec) -> Option<HistoryCheckFn> {
        let model = self.model?;
        Some(Box::new(move |budget, records, _| Ok(verdict::judge(&self, model, records, budget))))
    }

    fn message_namer(&self) -> Option<MessageNamer> {
        Some(words::message_in_words)
    }

    fn report(&self, records: &mut Records, report: &mut GuestReport) {
        // A run that ended early was not judged, so its history is still open.
        report.maelstrom = self.figures.take().or_else(|| Some(verdict::figures(self, self.model?, records)));
    }
}

impl Console for Maelstrom {
    fn start<'a>(
        self: Rc<Self>,
        node: NodeId,
        machine: &'a GuestMachine,
        command: &'a Command,
    ) -> LocalBoxFuture<'a, Rc<GuestProcess>> {
        Box::pin(async move {
            let process = machine.launch(command).await;
            relay::relay(self, node, &process);
            process
        })
    }
}
