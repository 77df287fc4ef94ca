//! What each command of a script does. `docs/reference/scripts.md` has their table.

use std::collections::BTreeSet;
use std::fmt::Write as _;
use std::rc::Rc;

use contract::kv::Op;
use contract::{
    Answers, Bugs, ClientId, Cluster, Command, Control, Membership, NodeId, ProtocolOptions, Replica,
    Request, RequestId, Service, Time,
};
use host::Write;
use protocols::KvService;
use protocols::any::{AnyReplica, AnyTimer, TimerCommand};
use run::watch::Watch;
use timeline::Stage;

use super::clients::{Clients, command_of_put};
use super::output::{EntryDisplay, OutgoingMessageDisplay, joined};
use super::{Link, ScriptCluster};
use crate::by_hand::{Fx, Host};
use crate::protocol::{PROTOCOLS, Protocol};
use crate::subject::{CommandResult, Options, number, unknown, wait_time};

const NODES_MAX: u16 = 64;
/// `stabilize` reports a livelock after this many messages, and `wait` after this many timers.
const STABILIZE_MAX: usize = 100_000;

/// Parses node numbers, links and sets for a cluster of this size.
#[derive(Clone, Copy)]
struct NodeIdParser(u16);

impl NodeIdParser {
    fn one(self, text: &str) -> CommandResult<NodeId> {
        let number = text.trim_start_matches('n').parse().ok().filter(|number| (1..=self.0).contains(number));
        Ok(NodeId(number.ok_or_else(|| format!("`{text}` is no node: write a number from 1 to {}", self.0))?))
    }

    fn link(self, text: &str) -> CommandResult<Link> {
        let (from, to) = text.split_once('-').ok_or_else(|| format!("`{text}` is not a link: write A-B"))?;
        Ok((self.one(from)?, self.one(to)?))
    }

    fn set(self, text: &str) -> CommandResult<BTreeSet<NodeId>> {
        text.split(',').map(|text| self.one(text)).collect()
    }
}

impl ScriptCluster {
    pub(crate) fn start(
        protocol: Option<&'static Protocol>,
        bugs: Bugs,
        monitors: &[String],
        Options(mut options): Options<'_>,
    ) -> CommandResult<Self> {
        let protocol = options.remove("protocol").map_or(protocol, Protocol::named).ok_or_else(|| {
            let names = Vec::from_iter(PROTOCOLS.iter().map(|protocol| protocol.name)).join(", ");
            format!("which protocol? Write protocol=NAME or give --protocol, with one of {names}")
        })?;
        let clients = match options.remove("check") {
            Some("linearizable") => Some(Clients::default()),
            Some(other) => return Err(format!("`{other}` is no check: write check=linearizable").into()),
            None => None,
        };
        let nodes = options
            .remove("nodes")
            .and_then(|nodes| nodes.parse().ok())
            .filter(|nodes| (1..=NODES_MAX).contains(nodes));
        let nodes = nodes.ok_or_else(|| format!("how many nodes? Write nodes=N, from 1 to {NODES_MAX}"))?;
        let mut node_set = |name| options.remove(name).map(|text| NodeIdParser(nodes).set(text)).transpose();
        let (voters, learners, witnesses) =
            (node_set("voters")?, node_set("learners")?, node_set("witnesses")?);
        for (option, value) in protocol.kind.script_options() {
            options.entry(option).or_insert(value);
        }
        // Parse the remaining options as protocol options, as in a scenario file. Treat a value that is not valid
        // JSON as a string.
        let value = |text: &str| serde_json::from_str(text).unwrap_or_else(|_| serde_json::Value::from(text));
        let json: serde_json::Map<_, _> =
            options.iter().map(|(option, text)| ((*option).to_owned(), value(text))).collect();
        let options = protocol.kind.read_options(serde_json::Value::Object(json))?;
        options.check()?;
        let (profile, stage) = (AnyReplica::profile(&options), Stage::new(protocol.name, nodes));
        let watch = Rc::new(Watch::by_hand(profile.log, monitors, nodes.into(), &stage.recorder));
        let mut script = Self { clients, ..Self::new(protocol, profile, stage) };
        for id in (1..=nodes).map(NodeId::new) {
            let mut cluster = Cluster::new(id, nodes, options.clone());
            cluster.bugs = bugs;
            cluster.founders.learners = learners.clone().unwrap_or_default();
            cluster.founders.witnesses = witnesses.clone().unwrap_or_default();
            if let Some(voters) = &voters {
                cluster.founders.voters.clone_from(voters);
            }
            if let (None, Some(learners)) = (&voters, &learners) {
                cluster.founders.voters.retain(|node| !learners.contains(node));
            }
            let (host, effects) = Host::watched(cluster, Rc::<Watch<_>>::clone(&watch));
            effects.iter().for_each(|effect| script.clocks.observe(id, effect));
            script.hosts.insert(id, host);
            script.queue_outbox(id);
        }
        for id in (1..=nodes).map(NodeId::new) {
            script.complete(id);
        }
        // Discard the startup output, so that scripts do not have to list it in their expected output.
        script.output.clear();
        Ok(script)
    }

    fn next_request_id(&mut self) -> RequestId {
        self.requests += 1;
        RequestId(self.requests)
    }

    pub(super) fn run_command(&mut self, name: &str, args: &[&str]) -> CommandResult {
        let count = |index: usize| args.get(index).map_or(Ok(usize::MAX), |count| count.parse());
        let first = args.first().copied();
        let (nodes, down) = (NodeIdParser(self.hosts.len() as u16), self.down.clone());
        let target = || nodes.one(first.ok_or("which node?")?);
        let up = || match target()? {
            id if down.contains(&id) => CommandResult::Err(format!("{id} is down: restart it first").into()),
            id => Ok(id),
        };
        match name {
            "propose" | "read" if self.profile.answers == Answers::Replica => {
                let served = self.profile.operations.join(" and ");
                return Err(format!("{} has no log, and takes only {served}", self.protocol.name).into());
            }
            "propose" => {
                let request = self.next_request_id();
                let data = args.get(1..).unwrap_or_default().join(" ").as_str().into();
                let command = Command { proposed_at: Time::ZERO, data };
                let what = format!("{request} propose {}", command.data);
                self.handle_request(up()?, &what, |host| host.propose(request, command));
            }
            "get" | "put" | "decide" => {
                // A script without a check may leave out an empty key or value.
                if self.clients.is_some() && args.len() != if name == "get" { 2 } else { 3 } {
                    return unknown("`get N KEY`, `put N KEY VALUE` and `decide N KEY VALUE`");
                }
                let text = |index: usize| args.get(index).map_or_else(|| "".into(), |text| (*text).into());
                let op = match name {
                    "get" => Op::Get { key: text(1) },
                    "put" => Op::Put { key: text(1), value: text(2) },
                    _ => Op::Decide { key: text(1), value: text(2) },
                };
                self.call(up()?, op)?;
            }
            "again" => {
                let sent = self.sent.clone().ok_or("nothing was sent that can be repeated")?;
                let request = self.next_request_id();
                self.send(up()?, request, &sent);
            }
            "stand" => self.control(up()?, Control::Campaign),
            "compact" => self.control(up()?, Control::Compact),
            "transfer" => {
                // Accept a node outside the cluster, so that a script can show the replica refusing it.
                let to = NodeIdParser(NODES_MAX).one(args.get(1).ok_or("to whom?")?)?;
                self.control(up()?, Control::Transfer { to });
            }
            "reconfigure" => {
                let mut to = Membership {
                    voters: nodes.set(args.get(1).ok_or("to whom?")?)?,
                    ..Membership::default()
                };
                for argument in &args[2..] {
                    match argument.split_once('=') {
                        Some(("learners", list)) => to.learners = nodes.set(list)?,
                        Some(("witnesses", list)) => to.witnesses = nodes.set(list)?,
                        _ => return Err(format!("`{argument}` is neither learners= nor witnesses=").into()),
                    }
                }
                self.control(up()?, Control::Reconfigure { to });
            }
            "disconnect" => {
                let (a, b) = nodes.link(first.ok_or("which link?")?)?;
                self.lose((a, b), usize::MAX);
                self.lose((b, a), usize::MAX);
                self.disconnected(a, b);
                self.disconnected(b, a);
            }
            "read" => {
                let request = self.next_request_id();
                let what = format!("{request} read");
                self.handle_request(up()?, &what, |host| host.read(request));
            }
            "deliver" => match first {
                Some(text) => self.deliver(nodes.link(text)?, count(1)?),
                None => {
                    let waiting: Vec<_> =
                        self.busy_links().into_iter().map(|link| (link, self.links[&link].len())).collect();
                    for (link, count) in waiting {
                        self.deliver(link, count);
                    }
                }
            },
            "drop" => {
                let links = first
                    .map_or_else(|| Ok(self.busy_links()), |text| nodes.link(text).map(|link| vec![link]))?;
                for link in links {
                    self.lose(link, count(1)?);
                }
            }
            "duplicate" | "postpone" => {
                let queue = self.links.entry(nodes.link(first.ok_or("which link?")?)?).or_default();
                let message = if name == "duplicate" { queue.front().cloned() } else { queue.pop_front() };
                queue.push_back(message.ok_or("nothing waits there")?);
            }
            "isolate" => {
                for text in args {
                    let id = nodes.one(text)?;
                    self.isolated.insert(id);
                    self.stage.step();
                    self.isolations.extend(
                        self.stage.now(|timeline, at| timeline.strike(at, vec![id], format!("isolate {id}"))),
                    );
                }
            }
            "heal" => {
                self.isolated.clear();
                self.stage.step();
                for band in self.isolations.drain(..) {
                    self.stage.now(|timeline, at| timeline.heal(at, band));
                }
            }
            "stabilize" => {
                for _ in 0..STABILIZE_MAX {
                    let Some(link) = self.busy_links().into_iter().find(|link| !self.is_stuck(*link)) else {
                        return Ok(());
                    };
                    self.deliver(link, 1);
                }
                return Err(format!("the replicas still talk after {STABILIZE_MAX} messages").into());
            }
            "clock" => {
                let percent = number(args.get(1).ok_or("at which speed?")?, "percentage", 1..=1000)?;
                self.clocks.set_speed(target()?, percent.into());
            }
            "wait" => {
                let mut budget = wait_time(first.ok_or("how many milliseconds?")?)?;
                for _ in 0..STABILIZE_MAX {
                    let Some((id, timer)) = self.clocks.advance(&mut budget) else { return Ok(()) };
                    self.fire(id, timer, "timer");
                }
                return Err(format!("over {STABILIZE_MAX} timers fire in that time").into());
            }
            "hold-durable" => {
                self.holds_writes.insert(target()?);
            }
            "durable" => {
                self.stage.step();
                for _ in 0..count(1)? {
                    if !self.complete_write(target()?) {
                        break;
                    }
                }
                self.complete(target()?);
            }
            "resume-durable" => {
                self.stage.step();
                self.holds_writes.remove(&target()?);
                self.complete(target()?);
            }
            "hold-service" => {
                self.holds_work.insert(target()?);
            }
            "resume-service" => {
                self.stage.step();
                self.holds_work.remove(&target()?);
                self.complete(target()?);
            }
            "flush" => {
                self.handle_local_event(up()?, ("flushes its service", "flushes its service"), Host::flush)
            }
            "crash" => self.crash(target()?),
            "restart" => self.restart(target()?),
            "fail" => {
                let host = self.host(target()?);
                let Some(Write::Records { token, .. }) = host.writes.front() else {
                    return Err("no write is pending".into());
                };
                let token = *token;
                let what = format!("{token} failed");
                self.handle_local_event(up()?, (&what, "has a write refused"), |host| host.failed(token));
            }
            "status" => {
                for (id, host) in &self.hosts {
                    let broken = host.replica().view().broken;
                    let broken = broken.map_or_else(String::new, |law| format!(", saw {law} broken"));
                    let down = if self.down.contains(id) { ", down" } else { "" };
                    writeln!(self.output, "{id} {}{broken}{down}", host.replica().view())?;
                }
            }
            "log" => {
                let id = target()?;
                let (start, entries) = self.hosts[&id].replica().log().ok_or("there is no log")?;
                let entries = joined(entries.into_iter().map(|entry| EntryDisplay(entry).to_string()));
                writeln!(self.output, "{id} behind {start}: {entries}")?;
            }
            "records" => {
                let id = target()?;
                let records = joined(self.hosts[&id].segments.iter().flatten().map(ToString::to_string));
                writeln!(self.output, "{id} holds: {records}")?;
            }
            "network" => {
                for ((from, to), queue) in &self.links {
                    for message in queue {
                        writeln!(self.output, "{from}->{to} {}", OutgoingMessageDisplay(message))?;
                    }
                }
            }
            _ => {
                let TimerCommand { timer, output, .. } = self.protocol.timer_command(name)?;
                let id = up()?;
                if !self.hosts[&id].timers.contains(&timer) {
                    return Err(format!("the timer {timer:?} of {id} is not armed").into());
                }
                self.fire(id, timer, output);
            }
        }
        Ok(())
    }

    fn fire(&mut self, id: NodeId, timer: AnyTimer, output: &str) {
        self.clocks.disarm(id, timer);
        self.handle_local_event(id, (output, &format!("wakes on its timer `{timer:?}`")), |host| {
            host.fire(timer)
        });
    }

    /// Sends a client's operation to a node.
    fn call(&mut self, id: NodeId, op: Op) -> CommandResult {
        let uses_log = self.clients.is_some() && self.profile.answers == Answers::Service;
        let served = if uses_log { &["get", "put"] } else { self.profile.operations };
        if !served.contains(&op.name()) {
            return Err(format!("{} takes only {}", self.protocol.name, served.join(" and ")).into());
        }
        let request = self.next_request_id();
        let client = self.clients.as_mut().map(|clients| clients.invoke(&self.stage, id, request, &op));
        let what = format!("{request} {op}");
        match op {
            Op::Put { key, value } if uses_log => {
                let command = Command { proposed_at: Time::ZERO, data: command_of_put(&key, &value) };
                self.handle_request(id, &what, |host| host.propose(request, command));
            }
            _ if uses_log => self.handle_request(id, &what, |host| host.read(request)),
            op => {
                let sent = Request { client: client.unwrap_or(ClientId(1)), seq: request.0, op };
                self.send(id, request, &sent);
                self.sent = Some(sent);
            }
        }
        Ok(())
    }

    fn handle_request(
        &mut self,
        id: NodeId,
        what: &str,
        action: impl FnOnce(&mut Host<AnyReplica>) -> Fx<AnyReplica>,
    ) {
        self.handle_local_event(id, (what, &format!("takes the request `{what}`")), action);
    }

    fn send(&mut self, id: NodeId, request: RequestId, sent: &Request<Op>) {
        let command = Command { proposed_at: Time::ZERO, data: KvService::encode(sent) };
        let what = format!("{request} {}", sent.op);
        self.handle_request(id, &what, |host| host.propose(request, command));
    }

    fn control(&mut self, id: NodeId, control: Control) {
        let request = self.next_request_id();
        let what = format!("{request} {control}");
        self.handle_request(id, &what, |host| host.control(request, control));
    }
}
