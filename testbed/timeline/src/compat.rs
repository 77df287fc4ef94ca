//! Released functions that read or edit finished text. Nothing in Seedbed calls them.

use checker::isolation::Anomaly;
use contract::NodeId;

use crate::{Blame, NodeNames, Timeline};

impl Blame {
    /// The blame for an isolation anomaly. `index` maps a transaction's number to its index.
    #[deprecated(note = "use `Blame::of_transactions`, with `Decision::clauses`")]
    pub fn of_anomaly(level: &str, anomaly: &Anomaly, index: impl Fn(u32) -> usize) -> Self {
        let clauses = Vec::from_iter(anomaly.sentence.split("; ").map(str::to_owned));
        Self::of_transactions(level, anomaly, &clauses, index)
    }
}

impl NodeNames {
    /// Replaces each word such as `n2` in a text of the simulator, which knows only those.
    #[deprecated(note = "write a `Sentence`, and use `Sentence::exact`, which leaves quotations alone")]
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
}

impl Timeline {
    /// The nodes that a text names.
    #[deprecated(note = "use `Blame::nodes` or `Band::nodes`, which do not depend on wording")]
    pub fn nodes_in(&self, text: &str) -> Vec<NodeId> {
        let numbers = text
            .split(|c: char| !c.is_alphanumeric())
            .filter_map(|word| word.strip_prefix('n')?.parse().ok());
        let mut nodes: Vec<NodeId> =
            numbers.filter(|number| (1..=self.nodes).contains(number)).map(NodeId).collect();
        nodes.sort();
        nodes.dedup();
        nodes
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    #[expect(deprecated, reason = "a released function must keep working")]
    fn only_whole_words_are_reworded() {
        let names = NodeNames::new(vec!["db-1".to_owned(), "api-1".to_owned()]);
        assert_eq!(names.reword("cut n1>n2, n2's disk"), "cut db-1>api-1, api-1's disk");
        assert_eq!(names.reword("n3 n0 n12 on1 /data/n1 n1_x"), "n3 n0 n12 on1 /data/n1 n1_x");
    }
}
