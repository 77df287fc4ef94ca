//! Ranges of keys, and their assignment to replica groups.

use std::fmt::{Display, Formatter, Result};

use serde::{Deserialize, Serialize};

use crate::{Bytes, GroupId};

/// The keys from `start` on and, if there is an end, below it.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct Span {
    /// The first key.
    pub start: Bytes,
    /// The exclusive end.
    pub end: Option<Bytes>,
}

impl Span {
    /// Every key.
    pub fn all() -> Self {
        Self { start: Bytes::default(), end: None }
    }

    /// Whether a key lies in it.
    #[inline]
    pub fn contains(&self, key: &[u8]) -> bool {
        *self.start <= *key && self.end.as_ref().is_none_or(|end| *key < **end)
    }

    /// Whether all of another span lies in it.
    pub fn covers(&self, other: &Self) -> bool {
        let ends = match (&self.end, &other.end) {
            (None, _) => true,
            (Some(_), None) => false,
            (Some(mine), Some(other)) => other <= mine,
        };
        self.start <= other.start && ends
    }

    /// The overlap of two spans, if any.
    pub fn intersection(&self, other: &Self) -> Option<Self> {
        let start = self.start.clone().max(other.start.clone());
        let end = match (&self.end, &other.end) {
            (Some(a), Some(b)) => Some(a.clone().min(b.clone())),
            (a, b) => a.clone().or_else(|| b.clone()),
        };
        let has_keys = end.as_ref().is_none_or(|end| start < *end);
        has_keys.then_some(Self { start, end })
    }

    /// The parts of this span before and after `other`.
    pub fn without(&self, other: &Self) -> Vec<Self> {
        let before = Self { start: Bytes::default(), end: Some(other.start.clone()) };
        let after = other.end.clone().map(|end| Self { start: end, end: None });
        [Some(before), after].into_iter().flatten().filter_map(|part| self.intersection(&part)).collect()
    }
}

/// A span of keys, and which replica group holds it.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Region {
    /// Its keys.
    pub span: Span,
    /// Raised whenever its span or its group changes: a request that names another version is refused.
    pub version: u64,
    /// The group that holds it, or is about to.
    pub group: GroupId,
    /// The previous group, until the data has moved.
    pub moving_from: Option<GroupId>,
}

impl Display for Span {
    fn fmt(&self, f: &mut Formatter<'_>) -> Result {
        write!(f, "{}..", self.start)?;
        self.end.as_ref().map_or(Ok(()), |end| end.fmt(f))
    }
}

impl Display for Region {
    fn fmt(&self, f: &mut Formatter<'_>) -> Result {
        write!(f, "{} v{} {}", self.span, self.version, self.group)?;
        self.moving_from.map_or(Ok(()), |from| write!(f, " moving from {from}"))
    }
}
