//! Reads the facts that the released format of replays holds only as text.

use run::panics;

use super::SavedRun;
use crate::report::{Finding, FindingKind, Verdict};

impl SavedRun {
    fn assertion(&self) -> Option<&Finding> {
        match &self.verdict {
            Verdict::Violation(finding) if finding.kind() == FindingKind::Assertion => Some(finding),
            _ => None,
        }
    }

    /// The [words](crate::report::FailedAssertion::words) of its panic.
    #[expect(deprecated, reason = "a file has only the signature")]
    pub(crate) fn assertion_words(&self) -> Option<&str> {
        panics::message_of(&self.assertion()?.signature)
    }

    /// The file and the line of its panic.
    pub(crate) fn assertion_place(&self) -> Option<&str> {
        let (_, rest) = self.assertion()?.message.split_once(" failed at ")?;
        Some(rest.split_once(": ")?.0)
    }
}
