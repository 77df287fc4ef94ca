//! A file has one job, so its length is limited. [`FILE`] gives each longer file its own limit, which may only be lowered.

use std::collections::BTreeMap;

/// The common limit, in lines.
const LINES: usize = 600;

pub(super) const FILE: &str = "xtask/ratchet.toml";

/// The limits of the files that exceed the common limit, by path.
pub(super) type LineLimits = BTreeMap<String, usize>;

pub(super) fn check(limits: &LineLimits, path: &str, text: &str) -> Option<String> {
    let lines = text.lines().count();
    match limits.get(path) {
        Some(limit) if lines > *limit => {
            Some(format!("{path}: {lines} lines, its ratchet stands at {limit}"))
        }
        Some(limit) if lines <= LINES => {
            Some(format!("{path}: {lines} lines; its ratchet of {limit} is no longer needed"))
        }
        None if lines > LINES => Some(format!("{path}: {lines} lines, more than {LINES}: split it")),
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn file_over_its_line_limit_is_reported() {
        let limits =
            LineLimits::from([("a/src/big.rs".to_owned(), 700), ("a/src/shrunk.rs".to_owned(), 800)]);
        let text = |lines: usize| "x\n".repeat(lines);
        assert_eq!(check(&limits, "a/src/lib.rs", &text(600)), None);
        assert!(check(&limits, "a/src/lib.rs", &text(601)).is_some());
        assert_eq!(check(&limits, "a/src/big.rs", &text(700)), None);
        assert!(check(&limits, "a/src/big.rs", &text(701)).is_some());
        assert!(check(&limits, "a/src/shrunk.rs", &text(600)).is_some());
    }
}
