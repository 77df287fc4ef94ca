//! The points of a run of Linux programs, and the moments at which it comes to them.
//!
//! A *point* is a step of a service in its context. A hunt strikes each point, so that no window depends on luck. Sieve
//! does so with delays (Sun and others, OSDI 2022).

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

use contract::{NodeId, Time};
use serde::{Deserialize, Serialize};
use sim::fault::FileCall;

/// Further names with one extension count as one kind of file. A package may have thousands.
const NAMES_PER_EXTENSION: usize = 4;
const NAMES_WITHOUT_EXTENSION: usize = 24;
/// Further kinds on one channel count as one, because the guess of a kind may have found an id.
const KINDS_PER_CHANNEL: usize = 12;
const REQUESTS_PER_SERVICE: usize = 8;
/// A run records no further points.
const POINTS_MAX: usize = 1024;

/// The way that a message takes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[non_exhaustive]
pub enum Channel {
    /// On a connection to this port of another machine.
    Request(u16),
    /// On a connection to this port of its own.
    Reply(u16),
    /// In a datagram.
    Datagram,
}

/// An action that other machines or a later life of the node can see.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[non_exhaustive]
pub enum NodeStep {
    /// A call on a kind of file.
    File(FileCall, String),
    /// A read that has missed the page cache.
    DiskRead,
    /// A kind of message. It has no name if its channel has too many.
    Message(Channel, Option<String>),
}

/// What a node is busy with. It is back at work once it has sent a message.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[non_exhaustive]
pub enum NodeTask {
    /// Its usual work.
    #[default]
    Work,
    /// That work, as the leader that its output names.
    Leading,
    /// Its recovery after a restart.
    Recovery,
    /// An error of its disk.
    DiskError,
}

/// A step in its context.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Point {
    /// The replicas of a service share their points.
    pub service: String,
    /// The node's task.
    pub task: NodeTask,
    /// The step.
    pub step: NodeStep,
    /// The node's previous call on its disk. A message has one only if no other message has followed that call.
    pub after: Option<NodeStep>,
    /// For a message: the kind of the latest request to the service. It is empty before the first.
    pub request: String,
}

/// A moment at which a node comes to a point.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Occurrence {
    /// The time of the spec at which a call begins, or a message leaves.
    pub at: Time,
    /// The node.
    pub node: NodeId,
    /// The node that gets the message. `None` for a client, or for a call on the disk.
    pub receiver: Option<NodeId>,
    /// The time of the node's previous call of the same kind.
    pub previous: Time,
}

/// The occurrences of one point in a run.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Occurrences {
    /// Their number.
    pub count: u64,
    /// The first four, and then two in each doubling of their number.
    pub sample: Vec<Occurrence>,
}

/// A message that a node sends.
pub struct SentMessage<'a> {
    channel: Channel,
    kind: String,
    receiver: Option<NodeId>,
    request: &'a str,
}

impl<'a> SentMessage<'a> {
    /// See [`Occurrence::receiver`] and [`Point::request`].
    pub fn new(channel: Channel, kind: String, receiver: Option<NodeId>, request: &'a str) -> Self {
        Self { channel, kind, receiver, request }
    }
}

#[derive(Default)]
struct NodeContext {
    task: NodeTask,
    latest_call: Option<NodeStep>,
    has_sent_since: bool,
    call_times: BTreeMap<FileCall, Time>,
}

#[derive(Default)]
pub(super) struct PointLog {
    nodes: BTreeMap<NodeId, NodeContext>,
    /// By the service and the extension.
    names: BTreeMap<(String, String), BTreeSet<String>>,
    kinds: BTreeMap<(String, Channel), BTreeSet<String>>,
    /// The kinds of requests to each service.
    requests: BTreeMap<String, BTreeSet<String>>,
    pub(super) leader: Option<NodeId>,
    pub(super) points: BTreeMap<Point, Occurrences>,
}

impl PointLog {
    pub(super) fn file_call(
        &mut self,
        service: &str,
        node: NodeId,
        at: Time,
        call: FileCall,
        path: &str,
    ) -> (Point, Occurrence) {
        let step = NodeStep::File(call, self.kind_of_file(service, path));
        let context = self.nodes.entry(node).or_default();
        let after = context.latest_call.replace(step.clone());
        context.has_sent_since = false;
        let previous = context.call_times.insert(call, at).unwrap_or(Time::ZERO);
        let point =
            Point { service: service.to_owned(), task: context.task, step, after, request: String::new() };
        (point, Occurrence { at, node, receiver: None, previous })
    }

    pub(super) fn message(
        &mut self,
        service: &str,
        node: NodeId,
        at: Time,
        SentMessage { channel, kind, receiver, request }: SentMessage<'_>,
    ) -> (Point, Occurrence) {
        let known = self.kinds.entry((service.to_owned(), channel)).or_default();
        let kind = admitted(known, kind, KINDS_PER_CHANNEL);
        let known = self.requests.entry(service.to_owned()).or_default();
        let request = admitted(known, request.to_owned(), REQUESTS_PER_SERVICE).unwrap_or_default();
        let context = self.nodes.entry(node).or_default();
        let after = if context.has_sent_since { None } else { context.latest_call.clone() };
        context.has_sent_since = true;
        let task = std::mem::take(&mut context.task);
        let step = NodeStep::Message(channel, kind);
        let point = Point { service: service.to_owned(), task, step, after, request };
        (point, Occurrence { at, node, receiver, previous: at })
    }

    pub(super) fn read(&mut self, service: &str, node: NodeId, at: Time) -> (Point, Occurrence) {
        let context = self.nodes.entry(node).or_default();
        let task = context.task;
        let after = context.latest_call.replace(NodeStep::DiskRead);
        let point = Point {
            service: service.to_owned(),
            task,
            step: NodeStep::DiskRead,
            after,
            request: String::new(),
        };
        (point, Occurrence { at, node, receiver: None, previous: at })
    }

    pub(super) fn disk_error(&mut self, node: NodeId) {
        self.nodes.entry(node).or_default().task = NodeTask::DiskError;
    }

    pub(super) fn restart(&mut self, node: NodeId) {
        let context = self.nodes.entry(node).or_default();
        context.task = NodeTask::Recovery;
        context.latest_call = None;
    }

    pub(super) fn record(&mut self, point: Point, occurrence: Occurrence) {
        if self.points.len() >= POINTS_MAX && !self.points.contains_key(&point) {
            return;
        }
        let Occurrences { count, sample } = self.points.entry(point).or_default();
        *count += 1;
        if *count >> count.trailing_zeros() <= 3 {
            sample.push(occurrence);
        }
    }

    fn kind_of_file(&mut self, service: &str, path: &str) -> String {
        let name = shape_of_name(path);
        let extension = name.rfind('.').map_or("", |dot| &name[dot..]).to_owned();
        let most = if extension.is_empty() { NAMES_WITHOUT_EXTENSION } else { NAMES_PER_EXTENSION };
        let known = self.names.entry((service.to_owned(), extension.clone())).or_default();
        admitted(known, name, most).unwrap_or_else(|| format!("*{extension}"))
    }
}

/// Returns a name if it is known, or if there is room for it.
fn admitted(known: &mut BTreeSet<String>, name: String, most: usize) -> Option<String> {
    if known.len() < most {
        known.insert(name.clone());
    }
    known.contains(&name).then_some(name)
}

/// A file's name with `#` for each number. A name that is only a number gets the name of its folder too.
fn shape_of_name(path: &str) -> String {
    let mut shapes = path.rsplit('/').map(|name| {
        let runs = name.as_bytes().chunk_by(|one, next| is_in_word(*one) == is_in_word(*next));
        String::from_iter(runs.map(|run| shape_of_word(&String::from_utf8_lossy(run))))
    });
    let name = shapes.next().unwrap_or_default();
    let has_letter = |name: &String| name.chars().any(char::is_alphabetic);
    match shapes.find(has_letter) {
        Some(folder) if !has_letter(&name) => format!("{folder}/{name}"),
        _ => name,
    }
}

fn is_in_word(byte: u8) -> bool {
    byte.is_ascii_alphanumeric() || !byte.is_ascii()
}

/// `log12` keeps its letters. Any other word with a digit is an id, and so is one with many capitals amid small letters.
fn shape_of_word(word: &str) -> String {
    let letters = word.trim_end_matches(|it: char| it.is_ascii_digit());
    let capitals = letters.chars().filter(char::is_ascii_uppercase).count();
    let is_random = capitals > 2 && letters.chars().any(|it| it.is_ascii_lowercase());
    if is_random || letters.chars().any(|it| it.is_ascii_digit()) {
        return "#".to_owned();
    }
    if letters.len() < word.len() { format!("{letters}#") } else { word.to_owned() }
}

impl fmt::Display for NodeStep {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (channel, kind) = match self {
            Self::File(call, file) => return write!(f, "{call} of {file}"),
            Self::DiskRead => return f.write_str("read"),
            Self::Message(channel, kind) => (channel, kind),
        };
        match channel {
            Channel::Request(port) => write!(f, "request to port {port}")?,
            Channel::Reply(port) => write!(f, "reply from port {port}")?,
            Channel::Datagram => f.write_str("datagram")?,
        }
        kind.iter().filter(|kind| !kind.is_empty()).try_for_each(|kind| write!(f, " ({kind})"))
    }
}

impl fmt::Display for Point {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { service, task, step, after, request } = self;
        if !service.is_empty() {
            write!(f, "{service}: ")?;
        }
        write!(f, "{step}")?;
        if let Some(after) = after {
            write!(f, " after {after}")?;
        }
        if !request.is_empty() {
            write!(f, ", for {request}")?;
        }
        f.write_str(match task {
            NodeTask::Work => "",
            NodeTask::Leading => ", as the leader",
            NodeTask::Recovery => ", in recovery",
            NodeTask::DiskError => ", after a disk error",
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn kind_of_file_has_no_numbers_and_no_random_names() {
        let cases = [
            ("/data/db/000012.log", "#.log"),
            ("/data/pg_wal/00000001000000A3", "pg_wal/#"),
            ("/data/base/5/1259", "base/#"),
            ("/data/segment12.tmp", "segment#.tmp"),
            ("/data/MANIFEST-000004", "MANIFEST-#"),
            ("/data/table.XaBcDe", "table.#"),
        ];
        for (path, kind) in cases {
            assert_eq!(shape_of_name(path), kind);
        }
    }

    #[test]
    fn burst_of_many_names_has_few_points_and_a_sample_from_its_middle() {
        let mut log = PointLog::default();
        for number in 0..500_u32 {
            let name = String::from_iter([number / 26, number % 26].map(|it| char::from(b'a' + it as u8)));
            let at = Time(number.into());
            let (point, occurrence) =
                log.file_call("", NodeId(1), at, FileCall::Remove, &format!("/{name}.py"));
            log.record(point, occurrence);
        }
        assert_eq!(log.points.len(), NAMES_PER_EXTENSION + 2);
        let burst = log.points.values().max_by_key(|it| it.count).expect("there are points");
        assert!(burst.sample.iter().any(|it| (200..300).contains(&it.at.0)), "{burst:?}");
    }
}
