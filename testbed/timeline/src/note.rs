//! Typed details of events. A story reasons about them. The diagram and the exports do not show them.

use std::rc::Rc;

use contract::figure::Figure;
use contract::{
    Address, Bytes, Command, Entry, GroupId, Index, LogShape, Mark, Membership, NodeId, Payload, Time, Token,
};

use crate::transaction::{Reply, Request};
use crate::{Text, Timeline};

/// Two figures of an engine are apart by at least the number of earlier events, divided by this.
const FIGURE_SPACING: usize = 64;

/// A detail of what a node or client does.
#[non_exhaustive]
pub struct Note {
    /// Its time.
    pub at: Time,
    /// Its node or client.
    pub who: Address,
    /// The replica group that it concerns. Notes on files have group 0.
    pub group: GroupId,
    /// What happened.
    pub detail: Detail,
    /// How many events came before it, including dropped ones.
    pub(crate) after: usize,
}

/// The kinds of notes. "It" is the note's node or client.
#[non_exhaustive]
pub enum Detail {
    /// Its replica starts. The service has applied the entries up to this mark.
    Started(Mark),
    /// Its replica found this entry in the journal.
    Loads(Mark, Content),
    /// Its replica began without an acknowledged write. The text is a sentence.
    Lost(Text),
    /// Its replica begins a write.
    Persists(Token),
    /// That write holds this entry.
    Stores(Mark, Content),
    /// The entry is a Paxos acceptance (Phase 2b).
    Accepts(Mark),
    /// A write or an installation is durable.
    Durable(Token),
    /// Its replica hands a committed entry to the service.
    Commits(Mark, Content),
    /// Its log now starts after this entry.
    Compacts(Mark),
    /// It takes a snapshot for this peer.
    TakesSnapshot(NodeId),
    /// It starts to install the snapshot that ends with this entry.
    Installs(Mark),
    /// That snapshot replaces its service's state, which had applied the entries up to this index.
    Installed(Mark, Index),
    /// It refuses an operator's request. The text follows "refuses to".
    Refuses(Text),
    /// The message just sent is a protocol's message about this key.
    Concerns(Bytes),
    /// The message just sent is a client's request.
    Asks(Box<Request>),
    /// The message just sent answers the request with this number.
    Answers(u64, Box<Reply>),
    /// It sends a SQL statement.
    Statement(Text),
    /// Its latest statement has this result. The text follows "gets".
    StatementResult(Text),
    /// It enters the critical section of a lock that this other client holds.
    SharesLock(Address),
    /// Something happens to this file or folder.
    File(FileChange, Rc<String>),
    /// Its engine has this structure.
    Engine(Box<Figure>),
}

/// A change of a file other than a write or a flush.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum FileChange {
    /// It is created, or linked.
    Created,
    /// It is deleted.
    Removed,
    /// Another file is renamed to it.
    Renamed,
    /// Its length is set to this many bytes.
    Resized(u64),
    /// A request fails or is cut short, and the node can see that. The event before the note says how.
    Error,
    /// The disk loses data and does not say so. The event before the note says how.
    SilentLoss,
    /// A power loss takes some of its unflushed sectors.
    Damaged,
    /// A power loss undoes unflushed changes of folders. The path is empty.
    NamesLost,
}

/// The content of a log entry.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub enum Content {
    /// Nothing.
    Noop,
    /// A client's command.
    Command(Command),
    /// A membership. It is large and rare, so it is behind a pointer.
    Membership(Rc<Membership>),
}

impl Content {
    pub(crate) fn of(entry: &Entry) -> Self {
        match &entry.payload {
            Payload::Noop => Self::Noop,
            Payload::Command(command) => Self::Command(command.clone()),
            Payload::Membership(membership) => Self::Membership(Rc::new(membership.clone())),
        }
    }

    /// Whether both have the same effect on a service.
    pub fn is_like(&self, other: &Self) -> bool {
        match (self, other) {
            (Self::Noop, Self::Noop) => true,
            (Self::Command(one), Self::Command(other)) => one == other,
            (Self::Membership(one), Self::Membership(other)) => one == other,
            _ => false,
        }
    }
}

/// What a story must know about a cluster before its first event.
#[derive(Clone, Debug, Default)]
#[non_exhaustive]
pub struct Layout {
    /// The structure of the replicas' logs, once one has started.
    pub log: Option<LogShape>,
    /// The first membership. `None` means that all nodes vote.
    pub founders: Option<Membership>,
    /// The folder of the replicas' journal. Other files belong to the service.
    pub journal: Option<&'static str>,
}

impl Timeline {
    /// Adds a detail after the latest event. It is kept as long as that event.
    pub fn note(&mut self, at: Time, (who, group): (impl Into<Address>, GroupId), detail: Detail) {
        if self.keeps_events() && at <= self.keep.until {
            let after = self.forgotten + self.events.len();
            self.notes.push_back(Note { at, who: who.into(), group, detail, after });
        }
    }

    /// Notes the figure of a node's engine, unless its last one is recent. A short run keeps nearly all figures. Later
    /// ones are ever further apart, so their number grows with the logarithm of the run's length.
    pub fn sample_engine(
        &mut self,
        at: Time,
        replica: (NodeId, GroupId),
        figure: &dyn Fn() -> Option<Figure>,
    ) {
        let events = self.forgotten + self.events.len();
        let due = self.figures_due.entry(replica).or_default();
        if events >= *due {
            *due = events + 1 + events / FIGURE_SPACING;
            if let Some(figure) = figure() {
                self.note(at, replica, Detail::Engine(Box::new(figure)));
            }
        }
    }

    /// The notes in order, each with the index of the event before it.
    pub fn notes(&self) -> impl DoubleEndedIterator<Item = (usize, &Note)> {
        let event =
            |note: &Note| note.after.checked_sub(self.forgotten + 1).filter(|it| *it < self.events.len());
        self.notes.iter().filter_map(move |note| Some((event(note)?, note)))
    }

    pub(crate) fn forget_notes(&mut self) {
        while self.notes.pop_front_if(|note| note.after <= self.forgotten).is_some() {}
    }
}
