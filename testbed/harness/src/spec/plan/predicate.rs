//! States of a node that a fault can wait for: `leader-elected`, or `term >= 3 && leader == n1`.
//!
//! An *event* holds only at the moment when it happens. All other terms test the node's view. A predicate is
//! *reached* by the change that makes it true. It must hold for the new view with the change's events, and not for the
//! old view without them.
//!
//! ```text
//! either = both { "||" both }        both = one { "&&" one }
//! one    = "!" one | "(" either ")" | event
//!        | ("term" | "commit" | "last") compare number
//!        | ("leader" | "node") ("==" | "!=") (node | "none")
//!        | "role" ("==" | "!=") ("leader" | "candidate" | "follower")
//! ```

use std::fmt;
use std::str::FromStr;

use contract::{NodeId, Role, View};
use serde::{Deserialize, Serialize};

use crate::measure::words::{Compare, NoPredicate, name_of, refuse, words};

/// A state of a node.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(try_from = "String", into = "String")]
pub enum Predicate {
    /// The event happens.
    Event(Event),
    /// Compares a field with a number.
    Number(Field, Compare, u64),
    /// The node's leader equals (`true`) or differs from (`false`) this one. `None` means no leader.
    Leader(bool, Option<NodeId>),
    /// The node equals (`true`) or differs from (`false`) this one.
    Node(bool, NodeId),
    /// The node's role equals (`true`) or differs from (`false`) this one.
    Role(bool, Role),
    /// Negation.
    Not(Box<Self>),
    /// Both.
    And(Box<Self>, Box<Self>),
    /// Either, or both.
    Or(Box<Self>, Box<Self>),
}

/// An event at a node.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Event {
    /// It has just become leader.
    LeaderElected,
    /// It is writing a vote or a term to disk.
    HardStateWritePending,
    /// It leads and has just advanced its commit index. No other node knows yet.
    LeaderAboutToCommit,
    /// It has begun to replace its state by a snapshot.
    SnapshotInstalling,
    /// It has stopped by itself.
    NodeStopped,
    /// Its storage engine is flushing a file or a folder.
    EngineFlushPending,
}

impl Event {
    /// Every event with its name and one line about it.
    pub const ALL: [(Self, &'static str, &'static str); 6] = [
        (Self::LeaderElected, "leader-elected", "a node has just become leader"),
        (
            Self::HardStateWritePending,
            "hard-state-write-pending",
            "a node is writing a vote or a term to its disk",
        ),
        (
            Self::LeaderAboutToCommit,
            "leader-about-to-commit",
            "a leader has committed entries but not yet announced it",
        ),
        (Self::SnapshotInstalling, "snapshot-installing", "a node has begun to install a snapshot"),
        (Self::NodeStopped, "node-stopped", "a node has stopped after a disk error"),
        (
            Self::EngineFlushPending,
            "engine-flush-pending",
            "a node's storage engine is flushing a file or a folder",
        ),
    ];

    fn name(self) -> &'static str {
        Self::ALL.iter().find(|(event, ..)| *event == self).expect("Event::ALL should list every event").1
    }
}

/// A numeric field of a node's view.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Field {
    /// Its term, ballot or epoch.
    Term,
    /// The last index that it knows to be committed.
    Commit,
    /// The last index of its log.
    Last,
}

const FIELDS: [(&str, Field); 3] = [("term", Field::Term), ("commit", Field::Commit), ("last", Field::Last)];
const ROLES: [(&str, Role); 3] =
    [("leader", Role::Leader), ("candidate", Role::Candidate), ("follower", Role::Follower)];

impl Predicate {
    /// The deepest nesting that is parsed. It bounds both the open parentheses and the height of the tree, because
    /// parsing, evaluating, printing and dropping all recurse.
    pub const DEPTH_MAX: usize = 256;

    /// The number of operators on the longest path to a term. A chain of `&&` or `||` is one such path.
    fn height(&self) -> usize {
        match self {
            Self::Not(inner) => 1 + inner.height(),
            Self::And(one, other) | Self::Or(one, other) => 1 + one.height().max(other.height()),
            Self::Event(_) | Self::Number(..) | Self::Leader(..) | Self::Node(..) | Self::Role(..) => 0,
        }
    }

    /// Whether a change of a node's view, with these events, has made the predicate true.
    #[inline]
    pub fn is_reached(&self, node: NodeId, before: &View, after: &View, events: &[Event]) -> bool {
        match self {
            Self::Event(event) => events.contains(event),
            _ => self.holds(node, after, events) && !self.holds(node, before, &[]),
        }
    }

    fn holds(&self, node: NodeId, view: &View, events: &[Event]) -> bool {
        match self {
            Self::Event(event) => events.contains(event),
            Self::Number(field, compare, number) => {
                let value = match field {
                    Field::Term => view.epoch.0,
                    Field::Commit => view.commit.0,
                    Field::Last => view.last.index.0,
                };
                compare.holds(&value, number)
            }
            Self::Leader(equal, leader) => (view.leader == *leader) == *equal,
            Self::Node(equal, named) => (node == *named) == *equal,
            Self::Role(equal, role) => (view.role == *role) == *equal,
            Self::Not(inner) => !inner.holds(node, view, events),
            Self::And(one, other) => one.holds(node, view, events) && other.holds(node, view, events),
            Self::Or(one, other) => one.holds(node, view, events) || other.holds(node, view, events),
        }
    }

    fn write(&self, f: &mut fmt::Formatter<'_>, in_parentheses: bool) -> fmt::Result {
        if in_parentheses { write!(f, "({self})") } else { write!(f, "{self}") }
    }

    /// Whether it names this event.
    pub fn mentions(&self, event: Event) -> bool {
        match self {
            Self::Event(own) => *own == event,
            Self::Not(inner) => inner.mentions(event),
            Self::And(one, other) | Self::Or(one, other) => one.mentions(event) || other.mentions(event),
            Self::Number(..) | Self::Leader(..) | Self::Node(..) | Self::Role(..) => false,
        }
    }

    /// The nodes that it names.
    pub fn nodes(&self) -> Vec<NodeId> {
        match self {
            Self::Leader(_, Some(node)) | Self::Node(_, node) => vec![*node],
            Self::Not(inner) => inner.nodes(),
            Self::And(one, other) | Self::Or(one, other) => [one.nodes(), other.nodes()].concat(),
            Self::Event(_) | Self::Number(..) | Self::Leader(_, None) | Self::Role(..) => Vec::new(),
        }
    }
}

impl fmt::Display for Predicate {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let sign = |equal: &bool| if *equal { "==" } else { "!=" };
        match self {
            Self::Event(event) => f.write_str(event.name()),
            Self::Number(field, compare, number) => {
                write!(f, "{} {compare} {number}", name_of(&FIELDS, field))
            }
            Self::Leader(equal, Some(node)) => write!(f, "leader {} {node}", sign(equal)),
            Self::Leader(equal, None) => write!(f, "leader {} none", sign(equal)),
            Self::Node(equal, node) => write!(f, "node {} {node}", sign(equal)),
            Self::Role(equal, role) => write!(f, "role {} {}", sign(equal), name_of(&ROLES, role)),
            Self::Not(inner) => write!(f, "!({inner})"),
            Self::And(one, other) => {
                one.write(f, matches!(**one, Self::Or(..)))?;
                f.write_str(" && ")?;
                other.write(f, matches!(**other, Self::And(..) | Self::Or(..)))
            }
            Self::Or(one, other) => {
                write!(f, "{one} || ")?;
                other.write(f, matches!(**other, Self::Or(..)))
            }
        }
    }
}

impl From<Predicate> for String {
    fn from(predicate: Predicate) -> Self {
        predicate.to_string()
    }
}

impl TryFrom<String> for Predicate {
    type Error = NoPredicate;

    fn try_from(text: String) -> Result<Self, NoPredicate> {
        text.parse()
    }
}

impl FromStr for Predicate {
    type Err = NoPredicate;

    fn from_str(text: &str) -> Result<Self, NoPredicate> {
        let mut words = PredicateParser { words: words(text)?, next: 0, depth: 0 };
        let predicate = words.either()?;
        match words.take() {
            None => Ok(predicate),
            Some(word) => Err(unexpected(&word, "`&&`, `||` or the end")),
        }
    }
}

fn unexpected(word: &str, wanted: &str) -> NoPredicate {
    refuse(format!("found `{word}` where {wanted} was expected"), None)
}

fn too_deep() -> NoPredicate {
    let most = Predicate::DEPTH_MAX;
    refuse(format!("a condition has at most {most} levels of `(`, `!`, `&&` and `||`"), None)
}

fn within_limit(predicate: Predicate) -> Result<Predicate, NoPredicate> {
    if predicate.height() > Predicate::DEPTH_MAX { Err(too_deep()) } else { Ok(predicate) }
}

struct PredicateParser {
    words: Vec<String>,
    next: usize,
    /// The number of negations and parentheses around the next word.
    depth: usize,
}

impl PredicateParser {
    /// Takes `word`, if it comes next.
    fn eat(&mut self, word: &str) -> bool {
        let is_next = self.words.get(self.next).is_some_and(|next| next == word);
        self.next += usize::from(is_next);
        is_next
    }

    fn take(&mut self) -> Option<String> {
        let word = self.words.get(self.next).cloned();
        self.next += 1;
        word
    }

    fn wanted(&mut self, what: &str) -> Result<String, NoPredicate> {
        self.take().ok_or_else(|| refuse(format!("the condition ends where {what} was expected"), None))
    }

    fn either(&mut self) -> Result<Predicate, NoPredicate> {
        let mut left = self.both()?;
        while self.eat("||") {
            left = within_limit(Predicate::Or(Box::new(left), Box::new(self.both()?)))?;
        }
        Ok(left)
    }

    fn both(&mut self) -> Result<Predicate, NoPredicate> {
        let mut left = self.one()?;
        while self.eat("&&") {
            left = within_limit(Predicate::And(Box::new(left), Box::new(self.one()?)))?;
        }
        Ok(left)
    }

    fn one(&mut self) -> Result<Predicate, NoPredicate> {
        // `!(` is one level, because every negation is printed so. A printed condition then nests no deeper than its
        // tree is high, and parses again.
        let (is_negated, is_enclosed) = (self.eat("!"), self.eat("("));
        if !is_negated && !is_enclosed {
            return self.term();
        }
        if self.depth == Predicate::DEPTH_MAX {
            return Err(too_deep());
        }
        self.depth += 1;
        let inner = if is_enclosed { self.enclosed()? } else { self.one()? };
        self.depth -= 1;
        if is_negated { within_limit(Predicate::Not(Box::new(inner))) } else { Ok(inner) }
    }

    /// Parses the text after `(`.
    fn enclosed(&mut self) -> Result<Predicate, NoPredicate> {
        let inner = self.either()?;
        let end = self.wanted("`)`")?;
        if end == ")" { Ok(inner) } else { Err(unexpected(&end, "`)`")) }
    }

    fn term(&mut self) -> Result<Predicate, NoPredicate> {
        let word = self.wanted("a state")?;
        if let Some((event, ..)) = Event::ALL.into_iter().find(|(_, name, _)| *name == word) {
            return Ok(Predicate::Event(event));
        }
        if let Some((_, field)) = FIELDS.into_iter().find(|(name, _)| *name == word) {
            let sign = self.wanted("a comparison")?;
            let compare = Compare::named(&sign).ok_or_else(|| unexpected(&sign, "a comparison"))?;
            let number = self.wanted("a number")?;
            let value = number.parse().map_err(|_| unexpected(&number, "a number"))?;
            return Ok(Predicate::Number(field, compare, value));
        }
        match word.as_str() {
            "leader" => {
                let equal = self.sign()?;
                let named = self.wanted("a node or `none`")?;
                let leader = if named == "none" { None } else { Some(node(&named)?) };
                Ok(Predicate::Leader(equal, leader))
            }
            "node" => {
                let equal = self.sign()?;
                let named = self.wanted("a node")?;
                Ok(Predicate::Node(equal, node(&named)?))
            }
            "role" => {
                let equal = self.sign()?;
                let named = self.wanted("a role")?;
                let role = ROLES.into_iter().find(|(name, _)| *name == named);
                let (_, role) = role.ok_or_else(|| unexpected(&named, "leader, candidate or follower"))?;
                Ok(Predicate::Role(equal, role))
            }
            _ => Err(refuse(format!("unknown condition `{word}`"), Some(&word))),
        }
    }

    fn sign(&mut self) -> Result<bool, NoPredicate> {
        match self.wanted("`==` or `!=`")?.as_str() {
            "==" => Ok(true),
            "!=" => Ok(false),
            other => Err(unexpected(other, "`==` or `!=`")),
        }
    }
}

fn node(word: &str) -> Result<NodeId, NoPredicate> {
    let number = word.strip_prefix('n').and_then(|digits| digits.parse().ok()).filter(|number| *number > 0);
    number.map(NodeId).ok_or_else(|| unexpected(word, "a node such as n1"))
}

#[cfg(test)]
mod tests {
    use contract::{Epoch, Index, Mark};

    use super::*;

    fn view(term: u64, role: Role, leader: Option<u16>) -> View {
        let last = Mark { epoch: Epoch(term), index: Index(7) };
        View { role, epoch: Epoch(term), leader: leader.map(NodeId), last, commit: Index(5), broken: None }
    }

    #[test]
    fn predicates_round_trip_and_invalid_ones_give_parse_errors() {
        for text in [
            "leader-elected",
            "term >= 3 && leader == n1",
            "term == 2 || term == 4 && role != leader",
            "(term == 2 || last < 9) && !(leader == none)",
            "term == 2 && (last < 9 && commit > 1)",
        ] {
            let predicate: Predicate = text.parse().expect(text);
            assert_eq!(predicate.to_string(), text);
            assert_eq!(predicate.to_string().parse(), Ok(predicate));
        }
        let error = |text: &str| text.parse::<Predicate>().expect_err(text).to_string();
        assert_eq!(error("leader-elcted"), "unknown condition `leader-elcted`");
        assert_eq!(error("term >="), "the condition ends where a number was expected");
        assert_eq!(error("term = 3"), "`=` is not valid in a condition");
        assert_eq!(error("leader == 1"), "found `1` where a node such as n1 was expected");
        assert_eq!(error("(term > 1"), "the condition ends where `)` was expected");
        assert_eq!(
            error("term > 1 leader-elected"),
            "found `leader-elected` where `&&`, `||` or the end was expected"
        );
    }

    #[test]
    fn state_predicates_trigger_on_becoming_true_and_event_predicates_on_every_event() {
        let reached = |text: &str, before: &View, after: &View, events: &[Event]| {
            text.parse::<Predicate>().expect(text).is_reached(NodeId(2), before, after, events)
        };
        let (old, new) = (view(2, Role::Follower, None), view(3, Role::Leader, Some(2)));
        assert!(reached("term >= 3 && leader == n2", &old, &new, &[]));
        assert!(
            !reached("term >= 3 && leader == n2", &new, &new, &[]),
            "a state predicate should not trigger if it was already true"
        );
        assert!(!reached("term >= 3 && leader == n1", &old, &new, &[]));
        let elected = [Event::LeaderElected];
        assert!(
            reached("leader-elected", &new, &new, &elected),
            "an event predicate should trigger even if the node's state is unchanged"
        );
        assert!(!reached("leader-elected && node == n1", &old, &new, &elected));
        assert!(reached("leader-elected && !(term < 3)", &old, &new, &elected));
    }
}
