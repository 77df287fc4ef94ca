//! The replica type of a run of programs.

use std::fmt;

use contract::{
    Cluster, Command, Effects, Entry, JournalRecord, Mark, Membership, NodeId, Recovered, Replica, RequestId,
    Token, View, WireSize,
};
use serde::{Deserialize, Serialize};

/// A replica type without values. A watch is generic over a replica type, but programs only report to it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub(super) enum ProgramReplica {}

impl fmt::Display for ProgramReplica {
    fn fmt(&self, _: &mut fmt::Formatter<'_>) -> fmt::Result {
        match *self {}
    }
}

impl WireSize for ProgramReplica {
    fn wire_size(&self) -> usize {
        match *self {}
    }
}

/// A change of a reported log.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub(super) enum LogRecord {
    Entry(Entry),
    /// A snapshot that ends with this entry replaces the log.
    Start(Mark),
}

impl JournalRecord for LogRecord {
    fn entry(&self) -> Option<&Entry> {
        if let Self::Entry(entry) = self { Some(entry) } else { None }
    }

    fn log_start(&self) -> Option<Mark> {
        if let Self::Start(mark) = self { Some(*mark) } else { None }
    }

    fn is_hard_state(&self) -> bool {
        false
    }
}

impl Replica for ProgramReplica {
    const NAME: &'static str = "program";
    type Options = ();
    type Message = Self;
    type Timer = Self;
    type Record = LogRecord;

    fn start(_: &Cluster<()>, _: Recovered<LogRecord>, _: &mut Effects<Self>) -> Self {
        unreachable!("ProgramReplica is a placeholder type and must never be started")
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
