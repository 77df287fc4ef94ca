//! Tells a hunt the steps that nodes take: their calls on the disk, and their messages to other machines.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::net::SocketAddr;

use contract::{Address, NodeId};
use harness::history::records::SharedRecords;
use harness::nemesis::Wake;
use harness::watch::coverage::{Channel, Coverage, SentMessage};
use process::Observation;
use program::ip_of;

use super::deployment::Deployment;
use crate::traffic::message_kind;

pub(crate) struct StepFeed {
    coverage: Coverage,
    records: SharedRecords,
    requests: RefCell<RequestLog>,
}

/// The kinds of the requests that services get from other services.
#[derive(Default)]
struct RequestLog {
    /// The latest to each service.
    by_service: BTreeMap<String, String>,
    /// The latest from each caller's socket, and whether it has a reply.
    by_caller: BTreeMap<SocketAddr, (String, bool)>,
}

impl RequestLog {
    fn add(&mut self, caller: SocketAddr, service: &str, kind: &str) {
        // A body often follows its header in a call of its own.
        if self.by_caller.get(&caller).is_none_or(|(_, is_answered)| *is_answered) {
            self.by_caller.insert(caller, (kind.to_owned(), false));
            self.by_service.insert(service.to_owned(), kind.to_owned());
        }
    }

    /// The request for which a service sends a message. Only that of a reply is certain.
    fn cause(&mut self, service: &str, to: SocketAddr) -> Option<&str> {
        let Some((kind, is_answered)) = self.by_caller.get_mut(&to) else {
            return self.by_service.get(service).map(String::as_str);
        };
        *is_answered = true;
        Some(kind)
    }
}

impl StepFeed {
    /// `None` if the run collects no coverage.
    pub(crate) fn of(coverage: &Coverage, records: &SharedRecords) -> Option<Self> {
        let feed =
            || Self { coverage: coverage.clone(), records: records.clone(), requests: RefCell::default() };
        coverage.is_on().then(feed)
    }

    pub(super) fn observe(&self, deployment: &Deployment, node: NodeId, observation: &Observation<'_>) {
        let service = |node| deployment.expander.service(node).name.as_str();
        if let Some(Address::Node(leader)) = deployment.output.latest_leader.get() {
            self.coverage.lead(leader);
        }
        let aimed = match *observation {
            // No fault strikes during a set-up.
            _ if deployment.awaits_set_up(node) => return,
            Observation::Intends { call, path, .. } => {
                self.coverage.file_call(service(node), node, call, path)
            }
            Observation::Sends { to, .. } if to.ip().is_loopback() || to.ip() == ip_of(node.into()) => return,
            Observation::Sends { port, to, is_accepted, bytes } => {
                let receiver = deployment.expander.nodes().find(|node| ip_of((*node).into()) == to.ip());
                let channel = match is_accepted {
                    Some(true) => Channel::Reply(port),
                    Some(false) => Channel::Request(to.port()),
                    None => Channel::Datagram,
                };
                let kind = message_kind(bytes);
                let requests = &mut *self.requests.borrow_mut();
                if let Some(callee) = receiver.map(service)
                    && callee != service(node)
                    && is_accepted == Some(false)
                {
                    requests.add(SocketAddr::new(ip_of(node.into()), port), callee, &kind);
                }
                let operation = self.records.borrow().latest_operation;
                let request = requests.cause(service(node), to).unwrap_or(operation);
                self.coverage.message(service(node), node, SentMessage::new(channel, kind, receiver, request))
            }
            Observation::DiskRead => self.coverage.read(service(node), node),
            Observation::DiskError => return self.coverage.disk_error(node),
            _ => return,
        };
        for (delay, fault) in aimed {
            deployment.control.wake_nemesis_after(delay, Wake::Fault(fault));
        }
    }

    pub(super) fn after_down(&self, node: NodeId) {
        self.coverage.restart(node);
    }
}
