//! The points that a hunt has struck, and those that are left.

use serde_json::{Value, json};
use testbed::hunt::Hunt;

use crate::text::{count, counted, one_line};

/// A summary names this many of the points that are left.
const NAMES_MAX: usize = 3;

pub(super) struct PointTally {
    struck: Vec<String>,
    pub(super) left: Vec<String>,
}

impl PointTally {
    /// `None` if the hunt has found no point.
    pub(super) fn of(hunt: &Hunt<'_>) -> Option<Self> {
        let names = |is_wanted: bool| {
            let points = hunt.points().filter(|(_, is_struck)| *is_struck == is_wanted);
            points.map(|(point, _)| one_line(&point.to_string()).to_string()).collect()
        };
        hunt.points().next().map(|_| Self { struck: names(true), left: names(false) })
    }

    pub(super) fn text(&self) -> String {
        format!("{} struck, {} left", count(self.struck.len() as u64), count(self.left.len() as u64))
    }

    /// The points that are left, as lines of a summary.
    pub(super) fn names(&self, verbose: bool) -> Vec<String> {
        let shown = if verbose { self.left.len() } else { self.left.len().min(NAMES_MAX) };
        let mut lines = self.left[..shown].to_vec();
        let more = (self.left.len() - shown) as u64;
        lines.extend((more > 0).then(|| format!("and {} more; --verbose lists them", count(more))));
        lines
    }

    /// The warning of a pass that has struck few of its points.
    pub(super) fn warning(&self) -> Option<String> {
        let all = counted((self.struck.len() + self.left.len()) as u64, "point");
        (self.left.len() > self.struck.len())
            .then(|| format!("most of the {all} were not struck; hunt for longer"))
    }

    pub(super) fn document(&self, scenario: &str) -> Value {
        json!({ "scenario": scenario, "struck": self.struck, "left": self.left, "warning": self.warning() })
    }
}
