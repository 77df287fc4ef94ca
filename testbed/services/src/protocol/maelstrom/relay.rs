//! Passes messages between a node's mailbox and the pipes of its command, and greets the command at each start.

use std::cell::{Cell, RefCell};
use std::collections::BTreeSet;
use std::pin::pin;
use std::rc::Rc;
use std::time::Duration;

use contract::{Address, NodeId, Time};

use futures::future::{Either, select};
use program::net::Mailbox;
use program::time::{sleep, timeout};
use program::{Node, spawn};
use serde_json::{Map, Value, json};

use super::Maelstrom;
use super::network::{Message, Network, STARTER};
use super::queue::Queue;
use crate::nodes::machine::GuestProcess;
use crate::nodes::reports::REPORT_FIELD;
use harness::report::{Ending, Violation};
use harness::spec::MaelstromWorkload;
use harness::text::shown;

const LINE_BYTES_MAX: usize = 64 << 20;
/// A node has 10 s to answer a greeting. They are counted in steps, so a pause of the node uses up only one.
const GREETING_STEPS: u32 = 100;
const GREETING_STEP: Duration = Duration::from_millis(100);
/// Each request of a client raises the storm limit by this. So a node may resend all that it was ever told ten times a
/// second to ten peers. An exchange that never ends takes 2000 messages a second at Maelstrom's least latency.
const MESSAGES_PER_REQUEST: u64 = 100;
const STORM_WINDOW: Duration = Duration::from_secs(1);

/// The messages that a node has sent within [`STORM_WINDOW`].
#[derive(Default)]
struct RecentMessages {
    since: Time,
    count: u64,
}

struct Relay {
    maelstrom: Rc<Maelstrom>,
    node: NodeId,
    process: Rc<GuestProcess>,
    mailbox: Mailbox,
    /// The lines for the command. It may be slow to read them.
    input: Queue<Vec<u8>>,
    /// The bodies that it has sent to [`STARTER`].
    answers: Queue<Value>,
    /// The lines that wait for the end of the greetings. `None` after that.
    held: RefCell<Option<Vec<Vec<u8>>>>,
    /// The machines that the node has written to during the greetings. It may need their answers to give its own.
    asked: RefCell<BTreeSet<Address>>,
    /// The output after the last newline.
    partial: RefCell<Vec<u8>>,
    lines: Cell<u64>,
    recent: RefCell<RecentMessages>,
}

/// Starts the tasks that serve a node's command.
pub(super) fn relay(maelstrom: Rc<Maelstrom>, node: NodeId, process: &Rc<GuestProcess>) {
    let relay = Rc::new(Relay {
        maelstrom,
        node,
        process: Rc::clone(process),
        mailbox: Mailbox::open(),
        input: Queue::default(),
        answers: Queue::default(),
        held: RefCell::new(Some(Vec::new())),
        asked: RefCell::default(),
        partial: RefCell::default(),
        lines: Cell::new(0),
        recent: RefCell::default(),
    });
    let [writer, receiver, reader] = [(); 3].map(|()| Rc::clone(&relay));
    drop(spawn(async move {
        loop {
            let mut line = writer.input.pop().await;
            line.push(b'\n');
            // A command that has ended is reported as that.
            let _ = writer.process.child.stdin.write(&line).await;
        }
    }));
    drop(spawn(async move { receiver.receive().await }));
    drop(spawn(async move { reader.read_output().await }));
    drop(spawn(async move {
        if relay.greet().await {
            relay.tick().await;
        }
    }));
}

impl Relay {
    fn network(&self) -> &Network {
        &self.maelstrom.network
    }

    /// Ends the run. `what` follows the node's name in a sentence.
    fn fail(&self, kind: &str, what: &str, evidence: Vec<String>) {
        let deployment = &self.maelstrom.deployment;
        let message = format!("{} {what}", self.network().name_of(self.node));
        let mut violation =
            Violation::new("protocol", message).with_shape(kind).with_nodes([self.node]).with_facts(evidence);
        deployment.output.add_last_lines(self.node.into(), &mut violation);
        deployment.control.end(Ending::Violation(violation));
    }

    async fn receive(&self) {
        loop {
            let (from, line) = self.network().receive(&self.mailbox).await;
            match self.held.borrow_mut().as_mut() {
                Some(held) if !self.asked.borrow().contains(&from) => held.push(line.to_vec()),
                _ => self.input.push(line.to_vec()),
            }
        }
    }

    /// Sends each line of the command on its way.
    async fn read_output(&self) {
        loop {
            let bytes = self.process.child.stdout.read().await;
            // A node that prints for ever would keep the run from its end. Unread, it blocks on its pipe.
            if bytes.is_empty() || self.is_storming() {
                return;
            }
            for part in bytes.split_inclusive(|byte| *byte == b'\n') {
                self.partial.borrow_mut().extend(part);
                if part.ends_with(b"\n") {
                    self.lines.update(|lines| lines + 1);
                    self.route(&self.partial.take());
                } else if self.partial.borrow().len() > LINE_BYTES_MAX {
                    return self.fail("long-line", "printed over 64 MiB without a newline", Vec::new());
                }
            }
        }
    }

    fn route(&self, line: &[u8]) {
        let refuse = |kind, what: &str, help: &str| {
            let place = format!(
                "line {} of its standard output: {}",
                self.lines.get(),
                shown(&String::from_utf8_lossy(line))
            );
            self.fail(kind, what, vec![place, help.to_owned()]);
        };
        let (network, object) = (self.network(), || serde_json::from_slice::<Map<String, Value>>(line).ok());
        let message: Message = match serde_json::from_slice(line) {
            Ok(message) => message,
            Err(_) if line.trim_ascii().is_empty() => return,
            Err(_) if object().is_some_and(|object| object.contains_key(REPORT_FIELD)) => {
                return self
                    .maelstrom
                    .deployment
                    .output
                    .record_line(&Node::current(), String::from_utf8_lossy(line).trim_end());
            }
            Err(error) if object().is_some() => {
                let help = "A message has the strings `src` and `dest`, and a `body`.";
                return refuse("malformed", &format!("printed a malformed message: {error}"), help);
            }
            Err(_) => {
                let help = "Each line must be one whole message. Print everything else to standard error.";
                return refuse("not-json", "printed a line that is not a JSON object", help);
            }
        };
        let unknown = [("source", &message.src), ("destination", &message.dest)]
            .into_iter()
            .find(|(_, name)| *name != STARTER && network.address(name).is_none());
        if let Some((role, name)) = unknown {
            let what = format!("sent a message with the unknown {role} {}", shown(&format!("{name:?}")));
            return refuse(&format!("unknown-{role}"), &what, "`init` gives the names of the nodes.");
        }
        self.count(&message);
        let Some(to) = network.address(&message.dest) else {
            if self.held.borrow().is_some() {
                self.answers.push(message.body.clone());
            }
            return drop(network.pass_directly(message));
        };
        self.asked.borrow_mut().extend(self.held.borrow().as_ref().map(|_| to));
        network.send(&self.mailbox, message);
    }

    /// Counts a message of the node, and ends the run in a storm. The budget of events would take hours to do that.
    fn count(&self, message: &Message) {
        let deployment = &self.maelstrom.deployment;
        let now = deployment.control.now();
        if now.since(self.recent.borrow().since) >= STORM_WINDOW {
            self.recent.replace(RecentMessages { since: now, count: 0 });
        }
        self.recent.borrow_mut().count += 1;
        if self.is_storming() {
            deployment.control.end(Ending::Undecided(format!(
                "a storm of messages: {} sent {} within a second, the last of type {} to {}; \
                 if that is meant, raise maelstrom.storm-limit",
                self.network().name_of(self.node),
                self.recent.borrow().count,
                shown(&message.body["type"].to_string()),
                message.dest,
            )));
        }
    }

    fn is_storming(&self) -> bool {
        let explained = MESSAGES_PER_REQUEST * self.network().requests.get();
        let unexplained = self.recent.borrow().count.saturating_sub(explained);
        self.maelstrom.settings.storm_limit.is_some_and(|limit| unexplained > limit)
    }

    /// Sends `init`, and `topology` if the workload has one. A node that has lost its memory needs both again.
    /// Returns whether the node has answered.
    async fn greet(&self) -> bool {
        let maelstrom = &self.maelstrom;
        let network = self.network();
        let (name, names) =
            (network.name_of(self.node), Vec::from_iter(network.nodes.iter().map(|it| &it.0)));
        let mut greetings = vec![("init", json!({ "node_id": name, "node_ids": names }))];
        if maelstrom.workload == Some(MaelstromWorkload::Broadcast) {
            let neighbours = |node| maelstrom.settings.topology.neighbours(node, names.len()).into_iter();
            let entry =
                |node: usize| (names[node].clone(), neighbours(node).map(|it| names[it].as_str()).collect());
            greetings.push(("topology", json!({ "topology": Map::from_iter((0..names.len()).map(entry)) })));
        }
        for (id, (kind, mut body)) in (1..).zip(greetings) {
            (body["type"], body["msg_id"]) = (kind.into(), id.into());
            self.input.push(
                network
                    .pass_directly(Message { src: STARTER.to_owned(), dest: name.to_owned(), body })
                    .into(),
            );
            if !self.await_answer(kind, id).await {
                return false;
            }
        }
        maelstrom.started.borrow_mut().insert(self.node);
        self.held.take().into_iter().flatten().for_each(|line| self.input.push(line));
        true
    }

    /// Sends the ticks that the spec asks for. They spare a node its own timers and threads.
    async fn tick(&self) {
        let Some(period) = self.maelstrom.settings.tick else { return };
        let line =
            json!({ "src": STARTER, "dest": self.network().name_of(self.node), "body": { "type": "tick" } });
        loop {
            sleep(period).await;
            self.input.push(line.to_string().into());
        }
    }

    /// Returns whether the node gives the right answer to a greeting. If not, the run ends.
    async fn await_answer(&self, kind: &str, id: u64) -> bool {
        let expected = format!("{kind}_ok");
        let mut stray = None;
        for _ in 0..GREETING_STEPS {
            match timeout(GREETING_STEP, self.answers.pop()).await {
                Ok(body) if body["in_reply_to"] == id && body["type"] == *expected => return true,
                Ok(body) => stray = Some(body),
                Err(_) => {}
            }
        }
        let partial = shown(&String::from_utf8_lossy(&self.partial.borrow()));
        if let Some(body) = stray {
            let help = format!("The answer needs \"type\": \"{expected}\" and \"in_reply_to\": {id}.");
            self.fail(
                "wrong-answer",
                &format!("answered {kind} with {}", shown(&body.to_string())),
                vec![help],
            );
        } else if !partial.is_empty() {
            let evidence =
                vec![format!("its output so far: {partial}"), "End each message with a newline.".to_owned()];
            self.fail("no-newline", &format!("did not end the line that follows {kind}"), evidence);
        } else {
            // Most programs exit at the end of their input, and flush their output then. That exit is no finding.
            self.process.child.stdin.close();
            let help = vec!["Flush standard output after each message.".to_owned()];
            let (answer, exit) = (pin!(self.answers.pop()), pin!(self.process.child.wait()));
            match timeout(10 * GREETING_STEP, select(answer, exit)).await {
                Ok(Either::Left(_)) => {
                    self.fail("not-flushed", &format!("answered {kind} only when its input ended"), help)
                }
                _ => self.fail("no-answer", &format!("did not answer {kind} within 10 s"), help),
            }
        }
        false
    }
}
