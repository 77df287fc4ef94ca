//! The protocol to explore and its bounds, as plain data that a counterexample can carry.

use std::fmt;

use contract::kv::Op;
use contract::{Bugs, Channel, Control, Membership, NodeId};
use serde::{Deserialize, Serialize};

/// A protocol, and how far it is explored.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub struct Exploration {
    /// The protocol's name in the registry.
    pub protocol: String,
    /// Its options, as in a scenario.
    pub options: serde_json::Value,
    /// The planted bugs.
    pub bugs: Bugs,
    /// The bounds.
    pub bounds: Bounds,
}

/// Limits on the events of one run, counted over all nodes.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case", default, deny_unknown_fields)]
pub struct Bounds {
    /// How many nodes there are.
    pub nodes: u16,
    /// How many nodes are initial members, from the first; all by default. The others may be added.
    pub founders: Option<u16>,
    /// The highest epoch; a state in which a node has seen a higher one is out of bounds.
    pub epochs: Option<u64>,
    /// The maximum number of actions on a path.
    pub depth: Option<u16>,
    /// How many nodes receive client requests, from the first; all by default. This loses no behaviour if the nodes are
    /// otherwise interchangeable.
    pub asked: Option<u16>,
    /// How many clients write, each once.
    pub writes: u8,
    /// How many clients read, each once.
    pub reads: u8,
    /// Operator requests. Each is sent once, to any node.
    pub controls: Vec<Control>,
    /// How often timers fire.
    pub timers: u8,
    /// How often nodes crash, and restart from what is durable.
    pub crashes: u8,
    /// How often a node takes another input while one of its writes is in flight. Even at 0, a crash can lose the
    /// write.
    pub overtakes: u8,
    /// How often a datagram is duplicated: it arrives and also stays in flight.
    pub duplicates: u8,
    /// How often a connection breaks (streams).
    pub disconnects: u8,
    /// How often a service's state becomes durable, which allows log compaction.
    pub flushes: u8,
    /// How often a client retries an unanswered request.
    pub retries: u8,
    /// Whether the protocol treats all nodes alike, whatever their numbers. If so, nodes take their first step in
    /// numerical order. The claim is not checked.
    pub symmetric: bool,
    /// Whether the service applies entries, reads and installs snapshots in separate steps. Otherwise its work
    /// completes immediately.
    pub slow_service: bool,
    /// The size of one part of a snapshot, in bytes.
    pub chunk_bytes: u32,
}

impl Default for Bounds {
    fn default() -> Self {
        Self {
            nodes: 3,
            founders: None,
            epochs: None,
            asked: None,
            depth: None,
            writes: 1,
            reads: 0,
            controls: Vec::new(),
            timers: 2,
            crashes: 1,
            overtakes: 0,
            duplicates: 0,
            disconnects: 0,
            flushes: 0,
            retries: 0,
            symmetric: false,
            slow_service: false,
            chunk_bytes: 1 << 20,
        }
    }
}

/// The maximum number of nodes.
const NODES_MAX: u16 = 9;
/// The maximum number of requests. It is small because the history is checked at every answer.
const REQUESTS_MAX: usize = 8;

/// A request to a node.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum NodeRequest {
    Client(Op),
    Operator(Control),
}

impl fmt::Display for NodeRequest {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Client(op) => op.fmt(f),
            Self::Operator(control) => control.fmt(f),
        }
    }
}

impl Bounds {
    /// Checks that the bounds are consistent with each other and with the protocol's channel.
    fn check(&self, channel: Channel) -> Result<(), String> {
        let Self { nodes, founders, asked, .. } = *self;
        if !(1..=NODES_MAX).contains(&nodes) {
            return Err(format!("nodes: must be from 1 to {NODES_MAX}, not {nodes}"));
        }
        let some_of_them = |some: Option<u16>| some.is_none_or(|some| (1..=nodes).contains(&some));
        if !some_of_them(founders) {
            return Err(format!("founders: must be from 1 to {nodes}, the number of nodes"));
        }
        if !some_of_them(asked) {
            return Err(format!("asked: must be from 1 to {nodes}, the number of nodes"));
        }
        if usize::from(self.writes) + usize::from(self.reads) + self.controls.len() > REQUESTS_MAX {
            return Err(format!("writes, reads, controls: their total must be at most {REQUESTS_MAX}"));
        }
        if self.chunk_bytes == 0 {
            return Err("chunk: must be at least 1 byte".to_owned());
        }
        if channel == Channel::Stream && self.duplicates > 0 {
            return Err("duplicates: must be 0, because the protocol uses streams".to_owned());
        }
        if channel == Channel::Datagram && self.disconnects > 0 {
            return Err("disconnects: must be 0, because the protocol uses datagrams".to_owned());
        }
        Ok(())
    }

    /// The initial membership.
    pub(crate) fn group(&self) -> Membership {
        Membership::of((1..=self.founders.unwrap_or(self.nodes)).map(NodeId))
    }

    /// The requests of writers, readers and operators, in that order. Writers prefer append to put, because a read then
    /// shows which writes took effect, how often and in which order.
    ///
    /// # Errors
    /// If the bounds conflict, or the protocol does not serve such operations.
    pub(crate) fn requests(&self, served: &[&str], channel: Channel) -> Result<Vec<NodeRequest>, String> {
        self.check(channel)?;
        let write = |number: u8| -> Result<NodeRequest, String> {
            let (key, value) = ("x".into(), number.to_string().as_str().into());
            let serves = |name: &&&str| served.contains(*name);
            Ok(NodeRequest::Client(match ["append", "put", "decide"].iter().find(serves) {
                Some(&"append") => Op::Append { key, value },
                Some(&"put") => Op::Put { key, value },
                Some(_) => Op::Decide { key, value },
                None => return Err("writes: must be 0, because the protocol serves none".to_owned()),
            }))
        };
        let mut requests = (1..=self.writes).map(write).collect::<Result<Vec<_>, _>>()?;
        if self.reads > 0 && !served.contains(&"get") {
            return Err("reads: must be 0, because the protocol serves none".to_owned());
        }
        requests.extend((0..self.reads).map(|_| NodeRequest::Client(Op::Get { key: "x".into() })));
        requests.extend(self.controls.iter().cloned().map(NodeRequest::Operator));
        Ok(requests)
    }
}

/// Parses an operator request: `campaign`, `compact`, `transfer=n2` or `reconfigure=n1,n2`.
///
/// # Errors
/// If it is none of these.
pub fn control(text: &str) -> Result<Control, String> {
    let node = |name: &str| {
        let number = name.strip_prefix('n').and_then(|number| number.parse().ok()).filter(|n| *n > 0);
        number.map(NodeId).ok_or_else(|| format!("`{name}` is not a node: write n1, n2 and so on"))
    };
    match text.split_once('=') {
        None if text == "campaign" => Ok(Control::Campaign),
        None if text == "compact" => Ok(Control::Compact),
        Some(("transfer", to)) => Ok(Control::Transfer { to: node(to)? }),
        Some(("reconfigure", to)) => {
            let voters = to.split(',').map(node).collect::<Result<Vec<_>, _>>()?;
            Ok(Control::Reconfigure { to: Membership::of(voters) })
        }
        _ => Err("expected one of campaign, compact, transfer=NODE, reconfigure=NODE,NODE".to_owned()),
    }
}

/// Parses a protocol's options from a TOML table, as in a scenario.
///
/// # Errors
/// If the text is not a table.
pub fn options(text: &str) -> Result<serde_json::Value, String> {
    let table: toml::Table =
        format!("options = {text}").parse().map_err(|error: toml::de::Error| error.message().to_owned())?;
    serde_json::to_value(&table["options"]).map_err(|error| error.to_string())
}
