//! Workloads of *calls*: operations that are a name and JSON values, as in a history file. Those that Maelstrom has
//! follow its source at `cb7f072`.

pub(super) mod additions;
pub mod kafka;
pub(super) mod lease;
pub(super) mod objects;
pub(super) mod register;
mod shared;
pub(super) mod stateless;
pub(super) mod transactions;
pub(super) mod word_count;

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::fmt;
use std::rc::Rc;

use checker::models::AnyModel;
use contract::ClientId;
use rand_chacha::ChaCha8Rng;
use serde_json::Value;
use sim::rng::{Keys, Purpose};

pub use self::shared::SharedKeys;
use super::table::CallForm;
use super::{Arrival, Operation, Workload, call_kinds, maelstrom_kinds};
use crate::history::leases::Lease;
use crate::spec::plan::WorkloadPlan;
use crate::spec::{ClientProtocol, MaelstromSpec, RunSpec};

/// An operation, with the fields of a history's events (`docs/reference/history-formats.md`).
pub struct Call {
    /// The operation's name.
    pub f: &'static str,
    /// Null if the object has no keys.
    pub key: Value,
    /// Null if the operation has no argument.
    pub value: Value,
    /// A read changes nothing, so it has failed after any error.
    pub is_read: bool,
    /// The offset in each log at which a `poll` starts, or to which an `assign` seeks. The history omits it.
    pub offsets: Option<BTreeMap<String, i64>>,
    /// The lease that an `acquire` asks for.
    pub lease: Option<Lease>,
}

impl Call {
    fn new(f: &'static str, value: impl Into<Value>) -> Self {
        Self { f, key: Value::Null, value: value.into(), is_read: false, offsets: None, lease: None }
    }

    fn read() -> Self {
        Self { is_read: true, ..Self::new("read", Value::Null) }
    }
}

impl fmt::Display for Call {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.f)
    }
}

impl Operation for Call {
    type Answer = Value;

    fn name(&self) -> &'static str {
        self.f
    }

    fn is_write(&self) -> bool {
        !self.is_read
    }
}

pub(crate) type CallWorkload = Box<dyn Workload<Call>>;

/// The inputs of one client's workload.
pub struct CallContext {
    /// The description of the run.
    pub spec: Rc<RunSpec>,
    /// The client's id.
    pub me: ClientId,
    /// The keys that all clients share.
    pub keys: Rc<RefCell<SharedKeys>>,
}

impl CallContext {
    /// The workload that the spec gives to the client.
    pub fn workload(self) -> CallWorkload {
        let form = self.spec.call_form().expect("a client of calls needs a workload of calls");
        (form.create)(self)
    }

    fn plan(&self) -> &WorkloadPlan {
        self.spec.plan_of(self.me)
    }

    /// The random numbers of one arrival.
    fn rng(&self, arrival: Arrival) -> ChaCha8Rng {
        let mut rng = Keys::new(self.spec.seed).stream(Purpose::new("maelstrom"), self.me.0.into());
        rng.set_stream(arrival.number);
        rng
    }
}

impl RunSpec {
    fn call_form(&self) -> Option<CallForm> {
        CallForm::of(&self.workloads.first()?.kind, self.speaks(ClientProtocol::Lines))
    }

    /// The model that judges the history, if the workload is one of calls.
    pub fn call_model(&self) -> Option<AnyModel> {
        Some(
            AnyModel::named(self.call_form()?.model)
                .expect("the table of workloads names only the checker's models"),
        )
    }

    /// Whether the clients, the workload and the nodes agree on the use of Maelstrom's protocol. Those of a scenario
    /// always do.
    pub fn agrees_on_maelstrom(&self) -> bool {
        let speaks = self.speaks(ClientProtocol::Maelstrom);
        let count = |kinds: Vec<&str>| self.workloads.iter().filter(|it| kinds.contains(&&*it.kind)).count();
        let Some(MaelstromSpec { names, tick, .. }) = &self.maelstrom else {
            let has_lines = self.speaks(ClientProtocol::Lines) && self.workloads.len() == 1;
            return !speaks && (has_lines || count(call_kinds()) == 0);
        };
        let own = count(maelstrom_kinds());
        let names_suffice = names.is_empty() || names.len() >= self.world.nodes.into();
        let is_served =
            matches!(&self.workloads[..], [it] if own == 1 || it.kind == MaelstromSpec::OWN_WORKLOAD);
        let ticks = tick.is_none_or(|tick| tick >= MaelstromSpec::TICK_MIN);
        speaks
            && is_served
            && ticks
            && self.transactions.is_none()
            && names_suffice
            && MaelstromSpec::refuse_names(names).is_none()
    }
}
