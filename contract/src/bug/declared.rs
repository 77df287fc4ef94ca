//! The bugs that a program declares at run time.

use std::cmp::Ordering;
use std::fmt;
use std::hash::{Hash, Hasher};
use std::sync::OnceLock;

use super::Bug;

struct BugDeclaration {
    name: &'static str,
    about: &'static str,
}

/// Slots are filled in order and never change, so readers need no lock.
static SLOTS: [OnceLock<BugDeclaration>; Bug::DECLARED_MAX] = [const { OnceLock::new() }; _];

/// Why [`Bug::declare`] refused a bug.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum DeclareError {
    /// The name does not have the form of `lost-vote`.
    #[error("invalid bug name {0:?}: use lower-case letters and digits, in words joined by `-`")]
    InvalidName(&'static str),
    /// The description of the bug with this name is blank, or has a control character such as a line break.
    #[error("the description of the bug `{0}` must be one line of text")]
    InvalidAbout(&'static str),
    /// This other bug has the name.
    #[error("the bug name `{0}` is taken by \"{about}\"", about = .0.about())]
    NameTaken(Bug),
    /// The bug with this name exceeds [`Bug::DECLARED_MAX`].
    #[error("cannot declare the bug `{0}`: a program may declare at most {max} bugs", max = Bug::DECLARED_MAX)]
    TooMany(&'static str),
}

impl Bug {
    /// How many bugs one process may declare.
    pub const DECLARED_MAX: usize = u8::MAX as usize + 1;

    /// Declares a bug of your own for the whole process, with a name and a description in one line. Repeating a
    /// declaration returns the same bug.
    ///
    /// Declare the bug before a command line, scenario or replay that names it is parsed. The call searches all names,
    /// so keep its result for [`Bugs::has`](super::Bugs::has).
    ///
    /// ```
    /// # use seedbed_contract::{Bug, Bugs};
    /// use std::sync::LazyLock;
    ///
    /// static LOST_VOTE: LazyLock<Bug> =
    ///     LazyLock::new(|| Bug::declare("lost-vote", "a restart forgets the vote").unwrap());
    ///
    /// // At the start of `main` or of a test:
    /// LazyLock::force(&LOST_VOTE);
    ///
    /// // In the replica, `bugs` comes from its `Cluster`.
    /// let bugs = Bugs("lost-vote".parse().ok());
    /// assert!(bugs.has(*LOST_VOTE));
    /// ```
    ///
    /// # Errors
    /// If the name or the description is malformed, another bug has the name, or too many bugs are declared.
    pub fn declare(name: &'static str, about: &'static str) -> Result<Self, DeclareError> {
        if !is_valid_name(name) {
            return Err(DeclareError::InvalidName(name));
        }
        if about.trim().is_empty() || about.contains(char::is_control) {
            return Err(DeclareError::InvalidAbout(name));
        }
        if let Some((built_in, ..)) = Self::ALL.iter().find(|(_, taken, _)| *taken == name) {
            return Err(DeclareError::NameTaken(*built_in));
        }
        // All threads scan the slots from the start. If two threads race to declare the same name, both stop at the
        // same slot and get the same bug.
        for (slot, cell) in (0..=u8::MAX).zip(&SLOTS) {
            let declaration = cell.get_or_init(|| BugDeclaration { name, about });
            if declaration.name == name {
                let bug = Self::Declared(DeclaredBug { slot });
                return if declaration.about == about { Ok(bug) } else { Err(DeclareError::NameTaken(bug)) };
            }
        }
        Err(DeclareError::TooMany(name))
    }
}

/// A valid name is safe as an argument, as a word of a script and as part of a file name.
fn is_valid_name(name: &str) -> bool {
    let is_allowed = |byte: u8| byte.is_ascii_lowercase() || byte.is_ascii_digit();
    name.split('-').all(|word| !word.is_empty() && word.bytes().all(is_allowed))
}

/// The identity of a [declared](Bug::declare) bug.
///
/// It is ordered, hashed and printed by its name, so no result depends on the order of declarations.
#[derive(Clone, Copy, PartialEq, Eq)]
pub struct DeclaredBug {
    slot: u8,
}

impl DeclaredBug {
    /// All declared bugs, sorted by name.
    pub(super) fn all() -> Vec<Self> {
        let filled = (0..=u8::MAX).zip(&SLOTS).take_while(|(_, cell)| cell.get().is_some());
        let mut all = Vec::from_iter(filled.map(|(slot, _)| Self { slot }));
        all.sort_unstable();
        all
    }

    pub(super) fn slot(self) -> usize {
        self.slot.into()
    }

    pub(super) fn name(self) -> &'static str {
        self.declaration().name
    }

    pub(super) fn about(self) -> &'static str {
        self.declaration().about
    }

    fn declaration(self) -> &'static BugDeclaration {
        SLOTS[self.slot()].get().expect("a declared bug must have an entry in the declaration table")
    }
}

impl Ord for DeclaredBug {
    fn cmp(&self, other: &Self) -> Ordering {
        self.name().cmp(other.name())
    }
}

impl PartialOrd for DeclaredBug {
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

impl Hash for DeclaredBug {
    fn hash<H: Hasher>(&self, state: &mut H) {
        self.name().hash(state);
    }
}

impl fmt::Debug for DeclaredBug {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Debug::fmt(self.name(), f)
    }
}
