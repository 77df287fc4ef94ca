//! Loses a reply after its request has taken effect. A client that repeats the request then does the work twice.

use std::rc::Rc;

use contract::NodeId;
use harness::nemesis::OwnFault;
use harness::plan::{Kind, KindInfo, Length, Scope};
use harness::spec::FaultDetails;
use timeline::{Sentence, sentence};

use super::{ServiceFault, Task};
use crate::nodes::deployment::Deployment;
use crate::nodes::machine::GuestMachine;

pub(super) const INFO: KindInfo = KindInfo {
    kind: Kind::Operator,
    name: FaultDetails::LOST_REPLY,
    about: "a Linux program's next reply is lost, and its connection is reset",
    scope: Scope::Nodes,
    length: Length::For,
    measures: &[],
    settings: &[],
};

pub(super) struct LostReply;

impl ServiceFault for LostReply {
    fn describe(&self, _: &OwnFault, node: NodeId) -> Sentence {
        sentence!("lose {node}'s next reply, and reset that connection", node)
    }

    fn begin(&self, _: &OwnFault, node: NodeId, deployment: &Rc<Deployment>) -> Option<Task> {
        GuestMachine::of_node(deployment, node)?.linux.lose_next_reply(true);
        None
    }

    fn end(&self, _: &OwnFault, node: NodeId, deployment: &Rc<Deployment>) -> Option<Task> {
        GuestMachine::of_node(deployment, node)?.linux.lose_next_reply(false);
        None
    }
}
