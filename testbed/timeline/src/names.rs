//! The names by which people know the nodes.

use contract::{Address, NodeId};
use serde::{Deserialize, Serialize};

/// The name of each node, such as `api-1`. By default nodes are `n1`, `n2` and so on.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct NodeNames(Vec<String>);

impl NodeNames {
    /// Takes the names from the first node on.
    pub fn new(names: Vec<String>) -> Self {
        Self(names)
    }

    /// The names from the first node on. It is empty by default.
    pub fn all(&self) -> &[String] {
        &self.0
    }

    /// The name of a node or a client.
    pub fn of(&self, machine: impl Into<Address>) -> String {
        match machine.into() {
            Address::Node(node) => self.given(node.0).map_or_else(|| node.to_string(), str::to_owned),
            client @ Address::Client(_) => client.to_string(),
        }
    }

    /// The node with a given name.
    pub fn find(&self, name: &str) -> Option<NodeId> {
        (1..).map(NodeId).zip(&self.0).find(|(_, known)| *known == name).map(|(node, _)| node)
    }

    /// Replaces each word such as `n2` in a text of the simulator, which knows only those.
    pub fn reword(&self, text: &str) -> String {
        let is_end = |letter: char| !letter.is_alphanumeric() && !matches!(letter, '_' | '/');
        let mut reworded = String::new();
        for piece in text.split_inclusive(is_end) {
            let word = piece.trim_end_matches(is_end);
            let name = word.strip_prefix('n').and_then(|number| self.given(number.parse().ok()?));
            reworded += name.unwrap_or(word);
            reworded += &piece[word.len()..];
        }
        reworded
    }

    /// Whether a node has a name other than its number.
    pub(crate) fn has(&self, node: NodeId) -> bool {
        self.of(node) != node.to_string()
    }

    fn given(&self, number: u16) -> Option<&str> {
        self.0.get(usize::from(number).checked_sub(1)?).map(String::as_str)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_whole_words_are_reworded() {
        let names = NodeNames::new(vec!["db-1".to_owned(), "api-1".to_owned()]);
        assert_eq!(names.reword("cut n1>n2, n2's disk"), "cut db-1>api-1, api-1's disk");
        assert_eq!(names.reword("n3 n0 n12 on1 /data/n1 n1_x"), "n3 n0 n12 on1 /data/n1 n1_x");
    }
}
