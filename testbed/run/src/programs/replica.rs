//! The replica type of a run of programs.

use std::fmt;

use contract::{
    Cluster, Command, Effects, JournalRecord, Membership, NodeId, Recovered, Replica, RequestId, Token, View,
    WireSize,
};
use serde::{Deserialize, Serialize};

/// A replica type without values. A watch is generic over a replica type, but programs report only their views to it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub(super) enum NoReplica {}

impl fmt::Display for NoReplica {
    fn fmt(&self, _: &mut fmt::Formatter<'_>) -> fmt::Result {
        match *self {}
    }
}

impl WireSize for NoReplica {
    fn wire_size(&self) -> usize {
        match *self {}
    }
}

impl JournalRecord for NoReplica {}

impl Replica for NoReplica {
    const NAME: &'static str = "program";
    type Options = ();
    type Message = Self;
    type Timer = Self;
    type Record = Self;

    fn start(_: &Cluster<()>, _: Recovered<Self>, _: &mut Effects<Self>) -> Self {
        unreachable!("NoReplica is a placeholder type and must never be started")
    }

    fn on_message(&mut self, _: NodeId, _: Self, _: &mut Effects<Self>) {}

    fn on_timer(&mut self, _: Self, _: &mut Effects<Self>) {}

    fn on_durable(&mut self, _: Token, _: &mut Effects<Self>) {}

    fn propose(&mut self, _: RequestId, _: Command, _: &mut Effects<Self>) {}

    fn read(&mut self, _: RequestId, _: &mut Effects<Self>) {}

    fn view(&self) -> View {
        match *self {}
    }

    fn membership(&self) -> &Membership {
        match *self {}
    }
}
