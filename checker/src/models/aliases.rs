//! The names that other tools give to models.
//!
//! They come from Knossos (`model.clj`), Jepsen (`checker.clj` and `jepsen.tests`) and Maelstrom's workloads.

use std::fmt;

use super::AnyModel;

/// Another tool's name, and ours.
const ALIASES: [(&str, &str); 12] = [
    ("mutex", "lock"),
    ("fifo-queue", "queue"),
    ("linearizable-register", "cas-register"),
    ("lin-kv", "cas-register"),
    ("broadcast", "eventual-set"),
    ("g-set", "eventual-set"),
    ("g-counter", "eventual-counter"),
    ("pn-counter", "eventual-counter"),
    ("append", "list-append"),
    ("txn-list-append", "list-append"),
    ("wr", "rw-register"),
    ("txn-rw-register", "rw-register"),
];

/// Our name for a model. Unknown names stay as they are.
pub(super) fn own_name(name: &str) -> &str {
    ALIASES.iter().find(|(alias, _)| *alias == name).map_or(name, |(_, own)| own)
}

impl AnyModel {
    /// Its names in other tools.
    pub fn aliases(self) -> impl Iterator<Item = &'static str> {
        ALIASES.iter().filter(move |(_, own)| *own == self.name()).map(|(alias, _)| *alias)
    }
}

/// A model of another tool that Seedbed lacks. `Display` says so, and names the nearest check.
///
/// A similar model is no alias, because its verdict would differ.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct UnimplementedModel {
    /// Its name in the other tool.
    pub name: &'static str,
    nearest: Option<&'static str>,
}

impl UnimplementedModel {
    /// All of them.
    pub const ALL: &'static [Self] = &[
        Self::near("multi-register", "`rw-register` has transactions of `r` and `w` with unique values"),
        Self::near("total-queue", "`unordered-queue` is stricter: it forbids duplicates"),
        Self::alone("adya"),
        Self::alone("causal"),
        Self::alone("causal-reverse"),
        Self::alone("noop"),
    ];

    /// Looks one up by name.
    pub fn named(name: &str) -> Option<Self> {
        Self::ALL.iter().find(|model| model.name == name).copied()
    }

    const fn near(name: &'static str, nearest: &'static str) -> Self {
        Self { name, nearest: Some(nearest) }
    }

    const fn alone(name: &'static str) -> Self {
        Self { name, nearest: None }
    }
}

impl fmt::Display for UnimplementedModel {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "the model `{}` is not implemented", self.name)?;
        self.nearest.map_or(Ok(()), |nearest| write!(f, "; {nearest}"))
    }
}

impl std::error::Error for UnimplementedModel {}
