//! A counterexample as a timeline.

use std::rc::Rc;

use contract::{ClientId, GroupId, NodeId, Rejection, Replica, RequestId};
use runner::panics;
use timeline::{Blame, Outcome, Stage, Timeline, What};

use crate::bounds::Request;
use crate::model::System;
use crate::node::{Node, Output, Sent, Told};
use crate::state::Action;
use crate::trace::{Ending, follow_with};

pub(crate) fn timeline<R: Replica>(system: &System<R>, protocol: &str, actions: &[String]) -> Timeline {
    let mut stage = Stage::new(protocol, system.bounds.nodes);
    for me in system.nodes() {
        react(&mut stage, system, me, |out| Node::begin(&system.hosting, me, out));
    }
    let followed = follow_with(system, actions, |before, action| {
        stage.step();
        cause(&mut stage, action);
        if let Some((me, input)) = action.node().zip(action.input()) {
            let node = before.sites[me.slot()].node.clone();
            react(&mut stage, system, me, |out| node.take(&input, me, &system.hosting, out));
        }
    });
    let mut timeline = stage.recorder.take();
    if let Ending::Broken { law, message } = &followed.ending {
        timeline.blame(Blame::of_law(law, message));
    }
    timeline
}

fn client(request: RequestId) -> ClientId {
    ClientId(u16::try_from(request.0).expect("clients are few"))
}

fn cause<R: Replica>(stage: &mut Stage, action: &Action<R>) {
    match *action {
        Action::Deliver { from, to, ref message, .. } => stage.receive(from, to, message.value.to_string()),
        Action::Hangup { from, to, .. } => stage.prompt(to, format!("loses its connection to {from}")),
        Action::Disconnect { .. } => {
            stage.now(|timeline, at| timeline.push(at, None, What::Fault(Rc::new(action.to_string()))));
        }
        Action::Fire { node, timer } => stage.prompt(node, format!("wakes on its timer `{timer:?}`")),
        // The node reports this itself.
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
        Action::Ask { request: Request::Operator(ref control), node, .. } => {
            stage.prompt(node, format!("is asked to {control}"))
        }
        Action::Ask { id, request: Request::Client(ref op), node, again } => {
            if !again {
                stage.now(|timeline, at| timeline.invoke(at, client(id), Rc::new(op.clone())));
            }
            stage.send(client(id), node, op.to_string());
            stage.step();
            stage.receive(client(id), node, op.to_string());
        }
    }
}

/// Lets a node act, and writes down all that it does.
fn react<R: Replica>(
    stage: &mut Stage,
    system: &System<R>,
    me: NodeId,
    act: impl FnOnce(&mut Output<R>) -> Node<R>,
) {
    let mut out = Output { told: Some(Vec::new()), ..Output::default() };
    // The ending reports a failed assertion.
    let _ = panics::catch(|| act(&mut out));
    let (who, log) = ((me, GroupId(0)), system.hosting.profile.log);
    for told in out.told.iter().flatten() {
        stage.now(|timeline, at| match told {
            Told::Started(view, records) => timeline.started(at, who, (view, log), records),
            Told::Stepped(view, effects) => timeline.stepped(at, who, view, effects),
            Told::Durable(token) => timeline.durable(at, who, *token),
        });
    }
    for (to, sent) in out.sent {
        if let Sent::Message(message) = sent {
            stage.send(me, to, message.value.to_string());
        }
    }
    for (id, result) in out.answers {
        let outcome = match (system.hosting.request(id), &result) {
            (Request::Operator(_), _) | (_, Err(Rejection::Lost)) => continue,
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
