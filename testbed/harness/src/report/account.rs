//! What a violation says, as data. Its released strings and its text for people are both rendered here.

use serde::{Deserialize, Serialize};
use timeline::sentence::passage;
use timeline::{NodeNames, Sentence};

use super::{Fact, Finding};

/// The statement and the facts of a [`Violation`](super::Violation).
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Account {
    /// What is wrong.
    pub statement: Sentence,
    /// The evidence, in the order in which it is shown.
    pub facts: Vec<Fact>,
    /// The names of the nodes.
    pub names: NodeNames,
    /// The violation's short signature, if that differs from its full one. It lies here to keep a violation small.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) short_signature: Option<String>,
}

/// An [`Account`] as finished text.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Explanation {
    /// What is wrong, in one sentence.
    pub message: String,
    /// The evidence, line by line.
    pub evidence: Vec<String>,
}

impl Account {
    /// The text of JSON and replays.
    pub fn exact(&self) -> Explanation {
        let evidence = self.facts.iter().flat_map(|fact| fact.exact_lines(&self.names)).collect();
        Explanation { message: self.statement.exact(&self.names), evidence }
    }

    /// The text of the terminal and of reports.
    pub fn for_people(&self) -> Explanation {
        self.summary(usize::MAX)
    }

    /// Like [`for_people`](Self::for_people), with only the first lines of the evidence.
    pub fn summary(&self, lines_max: usize) -> Explanation {
        let lines = Vec::from_iter(self.facts.iter().flat_map(Fact::lines).take(lines_max));
        // The statement and the evidence name the same times, so they need the same precision.
        let mut evidence = passage([&self.statement].into_iter().chain(&lines), &self.names);
        Explanation { message: evidence.remove(0), evidence }
    }
}

/// A finding has only words, so people see them as they are.
impl From<&Finding> for Explanation {
    fn from(finding: &Finding) -> Self {
        Self { message: finding.message.clone(), evidence: finding.evidence.clone() }
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use contract::{NodeId, Time};
    use timeline::sentence;

    use super::*;
    use crate::report::limit::{Exceeded, Unfinished};
    use crate::report::{Ending, LossCause, LostWrite, OutputExcerpt, SyncState, Undone, Violation};

    const LINE: &str = "stored key n1 at 1.234567890s";

    fn violation() -> Violation {
        let node = NodeId(1);
        let at = Time(2_345_678_901);
        let mut violation = Violation::stating("node-stopped", sentence!("{node} stopped at {at}", node, at));
        violation.add(OutputExcerpt::new(node, Vec::new(), vec![LINE.to_owned()]));
        violation.name_nodes(&NodeNames::new(vec!["db-1".to_owned()]));
        let sync = SyncState::Began(Time(2_345_600_000));
        let write = Undone::Write { path: "/n1".to_owned(), offset: 0, bytes: 8, at: Time(1_000_000), sync };
        violation.with_facts([LostWrite::new(node, at, write)])
    }

    #[test]
    fn released_strings_and_the_text_for_people_come_from_the_same_facts() {
        let violation = violation();
        assert_eq!(violation.message, "db-1 stopped at 2.345678901s");
        assert_eq!(violation.evidence[3], "  db-1 wrote 8 bytes to /n1 at offset 0, at 0.001000000s");
        assert_eq!(violation.subjects.losses[0].cause, LossCause::UnfinishedSync);
        let shown = violation.account().for_people();
        assert_eq!(shown.message, "db-1 stopped at 2.3457 s");
        assert_eq!(
            shown.evidence,
            [
                "the last output of db-1:",
                &format!("  {LINE}"),
                "a power loss undid this:",
                "  db-1 wrote 8 bytes to /n1 at offset 0, at 0.0010 s",
                "  the fsync of that file began at 2.3456 s, but had not finished when db-1 lost power at 2.3457 s",
            ]
        );
    }

    #[test]
    fn edited_strings_are_shown_as_they_are() {
        let mut violation = violation();
        violation.message = LINE.to_owned();
        violation.evidence.push(LINE.to_owned());
        violation.add("one more");
        let shown = violation.account().for_people();
        assert_eq!(shown.message, LINE);
        assert_eq!(shown.evidence[3], "  db-1 wrote 8 bytes to /n1 at offset 0, at 0.0010 s");
        assert_eq!(shown.evidence[5..], [LINE, "one more"]);
        violation.evidence.remove(0);
        assert_eq!(violation.account().for_people().evidence, violation.evidence);
    }

    #[test]
    fn endings_survive_serialisation() {
        let spin = Exceeded::Loop { machine: NodeId(1).into(), thread: 7, site: "main in a.c" };
        let limits = [spin, Exceeded::Time(Duration::from_secs(1))];
        let limits = limits.map(|limit| Ending::Limit(Unfinished::during(limit, Time(5))));
        for ending in limits.into_iter().chain([Ending::Violation(violation()), Ending::Passed]) {
            let json = serde_json::to_string(&ending).expect("an ending should serialise");
            assert_eq!(serde_json::from_str::<Ending>(&json).expect("its JSON should be readable"), ending);
        }
    }
}
