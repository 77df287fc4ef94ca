//! Values that are compared by their `Debug` output.

use std::cmp::Ordering;
use std::fmt::{self, Debug, Display};
use std::hash::{Hash, Hasher};

use serde::{Deserialize, Serialize};

/// A value that is compared, ordered and hashed by its [`Debug`] output.
#[derive(Clone, Default, Serialize, Deserialize)]
#[serde(transparent)]
pub struct Text<T>(pub T);

impl<T: Debug> Text<T> {
    fn text(&self) -> String {
        format!("{:?}", self.0)
    }
}

impl<T: Debug> Debug for Text<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}

impl<T: Debug> Display for Text<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:?}", self.0)
    }
}

impl<T: Debug> PartialEq for Text<T> {
    fn eq(&self, other: &Self) -> bool {
        self.text() == other.text()
    }
}

impl<T: Debug> Eq for Text<T> {}

impl<T: Debug> PartialOrd for Text<T> {
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

impl<T: Debug> Ord for Text<T> {
    fn cmp(&self, other: &Self) -> Ordering {
        self.text().cmp(&other.text())
    }
}

impl<T: Debug> Hash for Text<T> {
    fn hash<H: Hasher>(&self, state: &mut H) {
        self.text().hash(state);
    }
}
