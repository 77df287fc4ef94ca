//! The tokens of conditions and expectations: comparisons, names and operators.

use std::fmt;

/// A name that a scenario or a command line may use, and what it means.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Named {
    /// The name.
    pub name: &'static str,
    /// One line about it.
    pub about: &'static str,
}

/// How numbers are compared.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[expect(missing_docs, reason = "the variants' names say it all")]
pub enum Compare {
    Equal,
    Unequal,
    AtLeast,
    AtMost,
    Above,
    Below,
}

impl Compare {
    /// Whether the comparison holds for two values.
    pub fn holds<T: PartialOrd>(self, one: &T, other: &T) -> bool {
        match self {
            Self::Equal => one == other,
            Self::Unequal => one != other,
            Self::AtLeast => one >= other,
            Self::AtMost => one <= other,
            Self::Above => one > other,
            Self::Below => one < other,
        }
    }

    /// Looks up a comparison by its operator.
    pub fn named(sign: &str) -> Option<Self> {
        COMPARES.into_iter().find(|(known, _)| *known == sign).map(|(_, compare)| compare)
    }
}

impl fmt::Display for Compare {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(name_of(&COMPARES, self))
    }
}

pub(crate) const COMPARES: [(&str, Compare); 6] = [
    ("==", Compare::Equal),
    ("!=", Compare::Unequal),
    (">=", Compare::AtLeast),
    ("<=", Compare::AtMost),
    (">", Compare::Above),
    ("<", Compare::Below),
];

pub(crate) fn name_of<T: PartialEq>(table: &[(&'static str, T)], value: &T) -> &'static str {
    table
        .iter()
        .find(|(_, known)| known == value)
        .expect("every value should have an entry in its name table")
        .0
}

/// An error in the text of a predicate.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{what}")]
pub struct NoPredicate {
    /// What is wrong.
    pub what: String,
    /// The misplaced or unknown word, if any.
    pub word: Option<String>,
}

pub(crate) fn refuse(what: String, word: Option<&str>) -> NoPredicate {
    NoPredicate { what, word: word.map(str::to_owned) }
}

/// Splits a condition or a claim into tokens.
pub fn words(text: &str) -> Result<Vec<String>, NoPredicate> {
    let mut words = Vec::new();
    let mut rest = text.trim_start();
    while let Some(first) = rest.chars().next() {
        let is_word = |c: char| c.is_alphanumeric() || c == '-' || c == '_' || c == '.';
        let signs = ["&&", "||", "==", "!=", ">=", "<=", ">", "<", "!", "(", ")", "/"];
        let len = match signs.iter().find(|sign| rest.starts_with(**sign)) {
            Some(sign) => sign.len(),
            None if is_word(first) => rest.find(|c| !is_word(c)).unwrap_or(rest.len()),
            None => return Err(refuse(format!("`{first}` is not valid in a condition"), None)),
        };
        words.push(rest[..len].to_owned());
        rest = rest[len..].trim_start();
    }
    Ok(words)
}
