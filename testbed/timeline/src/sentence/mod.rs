//! Sentences that keep their machines, times, values and quotations as data.
//!
//! Write one with [`sentence!`](crate::sentence!), and turn it into text only where it leaves Seedbed:
//!
//! | Form | For | Example |
//! |---|---|---|
//! | `Display` | traces | `n1 lost "c1.2 ..." at 1.234567890s` |
//! | [`Sentence::exact`] | JSON and replays | `db-1 lost "c1.2 ..." at 1.234567890s` |
//! | [`Sentence::for_people`], [`passage`] | the terminal and reports | `db-1 lost "c1.2" at 1.235 s` |
//!
//! No form changes plain words or a [quotation](Sentence::quote), and no code reads a finished text back.

mod operations;
mod people;
#[doc(hidden)]
pub mod template;

use std::fmt;

use contract::{Address, Bytes, ClientId, NodeId, Time};
use serde::{Deserialize, Serialize};

pub use self::people::{passage, rounded_time};
use crate::NodeNames;

/// A sentence, or a part of one. It has no full stop.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(transparent)]
pub struct Sentence(Vec<Part>);

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
enum Part {
    Words(String),
    Machine(Address),
    Time(Time),
    Value(Bytes),
    Quote(String),
    Restated { exact: String, plain: Sentence },
}

impl Sentence {
    /// Text that a program has printed or answered. Every form shows it as it is.
    pub fn quote(text: impl Into<String>) -> Self {
        Self(vec![Part::Quote(text.into())])
    }

    /// A workload's value, without quotation marks. People see it without its padding.
    pub fn value(value: &Bytes) -> Self {
        Self(vec![Part::Value(value.clone())])
    }

    /// A replica's message. People read its [alternate form](contract::same_form).
    pub fn content(message: impl fmt::Display) -> Self {
        Self::restated(&message, format!("{message:#}"))
    }

    /// A statement whose `exact` words are fixed by traces or files. People read `plain` instead.
    ///
    /// The exact words know only the numbers of nodes. So [`exact`](Self::exact) also uses `plain` if that mentions a
    /// node with a name.
    pub fn restated(exact: impl fmt::Display, plain: impl Into<Self>) -> Self {
        Self(vec![Part::Restated { exact: exact.to_string(), plain: plain.into() }])
    }

    /// Joins phrases, with a separator between them.
    pub fn join(phrases: impl IntoIterator<Item = impl Into<Self>>, separator: &str) -> Self {
        let mut joined = Self::default();
        for (index, phrase) in phrases.into_iter().enumerate() {
            if index > 0 {
                joined.push_words(separator);
            }
            joined.push(phrase);
        }
        joined
    }

    /// Appends a phrase.
    pub fn push(&mut self, phrase: impl Into<Self>) {
        for part in phrase.into().0 {
            match part {
                Part::Words(words) => self.push_words(&words),
                part => self.0.push(part),
            }
        }
    }

    /// Adjacent words form one part, so that equality does not depend on how they were written.
    fn push_words(&mut self, words: &str) {
        match self.0.last_mut() {
            Some(Part::Words(earlier)) => earlier.push_str(words),
            _ if words.is_empty() => {}
            _ => self.0.push(Part::Words(words.to_owned())),
        }
    }

    /// The text with the nodes' names, and with all digits and all padding.
    pub fn exact(&self, names: &NodeNames) -> String {
        let text = |part: &Part| match part {
            Part::Words(text) | Part::Quote(text) => text.clone(),
            Part::Machine(machine) => names.of(*machine),
            Part::Time(time) => time.to_string(),
            Part::Value(value) => value.to_string(),
            Part::Restated { plain, .. } if plain.mentions_named_node(names) => plain.exact(names),
            Part::Restated { exact, .. } => exact.clone(),
        };
        self.0.iter().map(text).collect()
    }

    /// The text for people. Use [`passage`] for sentences that are read together.
    pub fn for_people(&self, names: &NodeNames) -> String {
        passage([self], names).concat()
    }

    /// The texts of programs that it quotes.
    pub fn quotes(&self) -> impl Iterator<Item = &str> {
        self.plain_parts().into_iter().filter_map(|part| match part {
            Part::Quote(text) => Some(text.as_str()),
            _ => None,
        })
    }

    fn mentions_named_node(&self, names: &NodeNames) -> bool {
        let is_named = |part: &Part| matches!(part, Part::Machine(Address::Node(node)) if names.has(*node));
        self.plain_parts().into_iter().any(is_named)
    }

    /// The parts that people read. None of them is restated.
    fn plain_parts(&self) -> Vec<&Part> {
        let mut parts = Vec::new();
        for part in &self.0 {
            match part {
                Part::Restated { plain, .. } => parts.extend(plain.plain_parts()),
                part => parts.push(part),
            }
        }
        parts
    }
}

/// The text of a trace: exact, and with the numbers of nodes.
impl fmt::Display for Sentence {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.exact(&NodeNames::default()))
    }
}

impl From<&str> for Sentence {
    fn from(words: &str) -> Self {
        let mut sentence = Self::default();
        sentence.push_words(words);
        sentence
    }
}

impl From<String> for Sentence {
    fn from(words: String) -> Self {
        words.as_str().into()
    }
}

impl<T: Clone + Into<Sentence>> From<&T> for Sentence {
    fn from(phrase: &T) -> Self {
        phrase.clone().into()
    }
}

impl From<Address> for Sentence {
    fn from(machine: Address) -> Self {
        Self(vec![Part::Machine(machine)])
    }
}

impl From<NodeId> for Sentence {
    fn from(node: NodeId) -> Self {
        Address::from(node).into()
    }
}

impl From<ClientId> for Sentence {
    fn from(client: ClientId) -> Self {
        Address::from(client).into()
    }
}

impl From<Time> for Sentence {
    fn from(time: Time) -> Self {
        Self(vec![Part::Time(time)])
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::sentence;

    fn names() -> NodeNames {
        NodeNames::new(vec!["db-1".to_owned()])
    }

    #[test]
    fn each_form_changes_only_the_typed_parts() {
        let (node, at, bytes) = (NodeId(1), Time(1_234_567_890), 8);
        let value = Sentence::value(&"c1.2 ...".into());
        let lost = sentence!("{node} lost {bytes} bytes, \"{value}\", at {at}", node, value, at);
        assert_eq!(lost.to_string(), r#"n1 lost 8 bytes, "c1.2 ...", at 1.234567890s"#);
        assert_eq!(lost.exact(&names()), r#"db-1 lost 8 bytes, "c1.2 ...", at 1.234567890s"#);
        assert_eq!(lost.for_people(&names()), r#"db-1 lost 8 bytes, "c1.2", at 1.235 s"#);
    }

    #[test]
    fn quotation_stays_as_it_was_printed() {
        let line = r#"stored key n1 as "c1.2 ..." at 1.234567890s"#;
        let printed = sentence!("{node} printed: {line}", node = NodeId(1), line = Sentence::quote(line));
        assert_eq!(printed.exact(&names()), format!("db-1 printed: {line}"));
        assert_eq!(printed.for_people(&names()), format!("db-1 printed: {line}"));
        assert_eq!(Vec::from_iter(printed.quotes()), [line]);
    }

    #[test]
    fn restatement_keeps_its_exact_words_unless_they_lack_a_name() {
        let wipe =
            |node| Sentence::restated(format!("wipe {node}"), sentence!("{node} loses its disk", node));
        assert_eq!(wipe(NodeId(1)).to_string(), "wipe n1");
        assert_eq!(wipe(NodeId(1)).exact(&names()), "db-1 loses its disk");
        assert_eq!(wipe(NodeId(2)).exact(&names()), "wipe n2");
        assert_eq!(wipe(NodeId(2)).for_people(&names()), "n2 loses its disk");
    }
}
