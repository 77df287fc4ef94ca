//! A complete server on one page: a Raft replica, with its journal and service in memory and its timers in a list.
//!
//! A single server is its own majority. It elects itself, and commits each command as soon as that is written.

use contract::{Cluster, Command, NodeId, Recovered, RequestId, Time};
use protocols::raft::{Options, Raft, Record, Timer};
use seedbed_host::{Action, Host, Work, Write};

#[derive(Default)]
struct Server {
    journal: Vec<Record>,
    timers: Vec<Timer>,
    applied: Vec<String>,
}

impl Server {
    /// Performs the host's actions, and those that follow from them, until none is left.
    fn act(&mut self, host: &mut Host<Raft, &'static str>, mut actions: Vec<Action<Raft, &'static str>>) {
        while !actions.is_empty() {
            let mut next = Vec::new();
            for action in actions {
                match action {
                    Action::Send { .. } | Action::Disconnect { .. } => {
                        unreachable!("a single server has no peers")
                    }
                    Action::SetTimer { timer, .. } => self.timers.push(timer),
                    Action::CancelTimer(timer) => self.timers.retain(|other| *other != timer),
                    Action::Write(Write::Records { token, records }) => {
                        self.journal.extend(records);
                        host.durable(token, &mut next);
                    }
                    Action::Work(Work::Apply(entries)) => {
                        for entry in entries {
                            host.check_turn(&entry);
                            let command = entry.command().map(|command| command.data.to_string());
                            self.applied.extend(command);
                            if let Some((_, asked, Ok(place))) =
                                host.applied(entry.mark, Ok(self.applied.len()), &mut next)
                            {
                                println!("{asked}: entry {place} of the log is yours");
                            }
                        }
                        host.tell_applied(&mut next);
                    }
                    Action::Answer { asked, answer, .. } => println!("{asked}: {answer:?}"),
                    Action::Write(Write::Purge { .. }) | Action::Work(_) => {
                        unreachable!("this example never purges, reads or transfers snapshots")
                    }
                }
            }
            actions = next;
        }
    }
}

fn main() {
    let cluster = Cluster::new(NodeId::new(1), 1, Options::default());
    let mut server = Server::default();
    let mut host = Host::recover(&cluster, Recovered::empty());
    let mut actions = Vec::new();
    host.start(&mut actions);
    server.act(&mut host, actions);

    let mut actions = Vec::new();
    host.timer(server.timers.remove(0), &mut actions);
    server.act(&mut host, actions);
    println!("the server is {}", host.view());

    for (request, name) in [(1, "ann"), (2, "bob")] {
        let command = Command { proposed_at: Time::ZERO, data: format!("{name} was here").as_str().into() };
        let mut actions = Vec::new();
        host.propose(RequestId(request), name, command, &mut actions);
        server.act(&mut host, actions);
    }
    assert_eq!(server.applied, ["ann was here", "bob was here"]);
}
