//! A counterexample as a timeline.

use std::rc::Rc;

use contract::{ClientId, GroupId, NodeId, Rejection, Replica, RequestId};
use run::panics;
use timeline::{Blame, Outcome, Stage, Timeline, What};

use crate::bounds::NodeRequest;
use crate::model::SystemModel;
use crate::node::{Node, NodeOutput, PeerOutput, ReplicaEvent};
use crate::state::Action;
use crate::trace::follow_with;

pub(crate) fn timeline<R: Replica>(system: &SystemModel<R>, protocol: &str, actions: &[String]) -> Timeline {
    let mut stage = Stage::new(protocol, system.bounds.nodes);
    for me in system.nodes() {
        record_reaction(&mut stage, system, me, |out| Node::begin(&system.config, me, out));
    }
    let (_, last) = follow_with(system, actions, |before, action| {
        stage.step();
        record_action(&mut stage, action);
        if let Some((me, input)) = action.node().zip(action.input()) {
            let node = before.nodes[me.slot()].node.clone();
            record_reaction(&mut stage, system, me, |out| node.handle(&input, me, &system.config, out));
        }
    });
    let mut timeline = stage.recorder.take();
    if let Some(broken) = &last.broken {
        let blame = Blame::of_law(broken.invariant.name(), &broken.message);
        timeline.blame(blame.with_nodes(broken.nodes.iter().copied()));
    }
    timeline
}

fn client(request: RequestId) -> ClientId {
    ClientId(u16::try_from(request.0).expect("a request id should fit a client id"))
}

fn record_action<R: Replica>(stage: &mut Stage, action: &Action<R>) {
    match *action {
        Action::Deliver { from, to, ref message, .. } => stage.receive(from, to, message.value.to_string()),
        Action::Hangup { from, to, .. } => stage.prompt(to, format!("loses its connection to {from}")),
        Action::Disconnect { .. } => {
            stage.now(|timeline, at| timeline.push(at, None, What::Fault(Rc::new(action.to_string()))));
        }
        Action::Fire { node, timer } => stage.prompt(node, format!("wakes on its timer `{timer:?}`")),
        // Nothing to add here: `record_reaction` puts the completed write on the timeline.
        Action::Written { .. } => {}
        Action::Worked { node } => stage.prompt(node, "lets its service work"),
        Action::Flushed { node } => stage.prompt(node, "flushes its service"),
        Action::Crash { node } => {
            stage.now(|timeline, at| {
                timeline.down(at, node, "loses power, and every write under way".to_owned())
            });
            stage.step();
            stage.now(|timeline, at| timeline.up(at, node));
        }
        Action::Ask { request: NodeRequest::Operator(ref control), node, .. } => {
            stage.prompt(node, format!("is asked to {control}"))
        }
        Action::Ask { id, request: NodeRequest::Client(ref op), node, again } => {
            if !again {
                stage.now(|timeline, at| timeline.invoke(at, client(id), Rc::new(op.clone())));
            }
            stage.send(client(id), node, op.to_string());
            stage.step();
            stage.receive(client(id), node, op.to_string());
        }
    }
}

/// Lets a node act, and records its events, messages and answers in the timeline.
fn record_reaction<R: Replica>(
    stage: &mut Stage,
    system: &SystemModel<R>,
    me: NodeId,
    act: impl FnOnce(&mut NodeOutput<R>) -> Node<R>,
) {
    let mut out = NodeOutput { events: Some(Vec::new()), ..NodeOutput::default() };
    // Ignore a panic here: `timeline` reports it as the violation that ends the trace.
    let _ = panics::catch(|| act(&mut out));
    let (replica, log) = ((me, GroupId(0)), system.config.profile.log);
    for event in out.events.iter().flatten() {
        stage.now(|timeline, at| match event {
            ReplicaEvent::Started(view, records) => timeline.started(at, replica, (view, log), records),
            ReplicaEvent::Stepped(view, effects) => timeline.stepped(at, replica, view, effects),
            ReplicaEvent::Durable(token) => timeline.durable(at, replica, *token),
        });
    }
    for (to, sent) in out.sent {
        if let PeerOutput::Message(message) = sent {
            stage.send(me, to, message.value.to_string());
        }
    }
    for (id, result) in out.answers {
        let outcome = match (system.config.request(id), &result) {
            (NodeRequest::Operator(_), _) | (_, Err(Rejection::Lost)) => continue,
            (_, Ok(_)) => Outcome::Answered,
            (_, Err(_)) => Outcome::Failed,
        };
        let text = result.map_or_else(|why| why.to_string(), |ret| ret.to_string());
        stage.send(me, client(id), text.clone());
        stage.step();
        stage.receive(me, client(id), text.clone());
        stage.now(|timeline, at| timeline.complete(at, client(id), outcome, Some(Rc::new(text))));
    }
}
