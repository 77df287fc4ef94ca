//! Bugs that can be planted by name, to measure how well the testbed finds bugs.
//!
//! The built-in bugs are documented bugs of real systems. [`Bug::declare`] adds a bug of your own.

mod declared;
mod list;

use std::fmt;
use std::str::FromStr;
use std::sync::atomic::{AtomicBool, Ordering};

use serde::{Deserialize, Deserializer, Serialize, Serializer, de};

pub use self::declared::{DeclareError, DeclaredBug};
pub use self::list::Bug;

impl Bug {
    /// The built-in bugs in the order of [`Bug::ALL`], then the declared bugs in the order of their names.
    pub fn all() -> impl Iterator<Item = Self> {
        let built_in = Self::ALL.iter().map(|(bug, ..)| *bug);
        built_in.chain(DeclaredBug::all().into_iter().map(Self::Declared))
    }

    /// The name on the command line, in scenarios and in replays.
    pub fn name(self) -> &'static str {
        match self {
            Self::Declared(declared) => declared.name(),
            built_in => Self::ALL[built_in.index()].1,
        }
    }

    /// A description in one line. That of a built-in bug begins with the components that contain it, and a colon.
    pub fn about(self) -> &'static str {
        match self {
            Self::Declared(declared) => declared.about(),
            built_in => Self::ALL[built_in.index()].2,
        }
    }

    /// Whether any run in this process planted the bug and reached its code. If none did, passing runs say nothing
    /// about the bug.
    pub fn was_consulted(self) -> bool {
        CONSULTED[self.index()].load(Ordering::Relaxed)
    }

    #[cold]
    fn mark_consulted(self) {
        // All simulation threads share this flag. Write it only if it is unset, so that they do not contend for its
        // cache line.
        if !self.was_consulted() {
            CONSULTED[self.index()].store(true, Ordering::Relaxed);
        }
    }
}

/// Indexed by [`Bug::index`]. No run depends on it.
static CONSULTED: [AtomicBool; Bug::ALL.len() + Bug::DECLARED_MAX] = [const { AtomicBool::new(false) }; _];

impl fmt::Display for Bug {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name())
    }
}

/// No planted bug has this name.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("unknown bug `{0}`")]
pub struct UnknownBug(pub String);

impl FromStr for Bug {
    type Err = UnknownBug;

    fn from_str(name: &str) -> Result<Self, UnknownBug> {
        Self::all().find(|bug| bug.name() == name).ok_or_else(|| UnknownBug(name.to_owned()))
    }
}

impl Serialize for Bug {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_str(self.name())
    }
}

impl<'de> Deserialize<'de> for Bug {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        String::deserialize(deserializer)?.parse().map_err(de::Error::custom)
    }
}

/// Which bugs are planted in this run: none or one.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Bugs(pub Option<Bug>);

const _: () = assert!(size_of::<Bugs>() <= 2, "`Bugs` is copied on hot paths and must stay small");

impl Bugs {
    /// Nothing planted.
    pub const NONE: Self = Self(None);

    /// Whether `bug` is planted.
    #[inline]
    pub fn has(self, bug: Bug) -> bool {
        let is_planted = self.0 == Some(bug);
        if is_planted {
            bug.mark_consulted();
        }
        is_planted
    }
}
