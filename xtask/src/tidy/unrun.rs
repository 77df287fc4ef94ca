//! Every test runs. A crate without tests switches off its test binary, and cargo would then ignore a new test silently.

use toml::Value;

use super::workspace::{Member, SourceFile};

/// Reports the tests in `source` that the manifest of its crate switches off.
pub(super) fn check(member: &Member, source: &SourceFile<'_>) -> Vec<String> {
    let mut complaints = Vec::new();
    for (key, is_used) in [("test", has_unit_test(source.text)), ("doctest", has_doctest(source.text))] {
        if is_used && is_off(member, key) {
            let path = source.path;
            let folder = &member.folder;
            complaints
                .push(format!("{path}: a test never runs, because {folder}/Cargo.toml has `{key} = false`"));
        }
    }
    complaints
}

/// Whether the library or a binary of the crate sets `key` to false.
fn is_off(member: &Member, key: &str) -> bool {
    let binaries = member.manifest.get("bin").and_then(Value::as_array).into_iter().flatten();
    binaries.chain(member.manifest.get("lib")).any(|target| target.get(key) == Some(&Value::Boolean(false)))
}

fn has_unit_test(text: &str) -> bool {
    text.lines().any(|line| ["#[test]", "#[cfg(test)]"].contains(&line.trim()))
}

/// Rustdoc tests each fenced block of a comment, unless the block names another language or is ignored.
fn has_doctest(text: &str) -> bool {
    if text.contains("[doc = include_str!(") {
        return true; // The included file may hold such a block.
    }
    let comments = text.lines().filter_map(|line| line.trim().strip_prefix("//")?.strip_prefix(['/', '!']));
    let fences = comments.filter_map(|comment| comment.trim().strip_prefix("```"));
    let mut opening_fences = fences.step_by(2);
    let is_rust = |tag: &str| ["", "rust", "no_run", "should_panic", "compile_fail"].contains(&tag.trim());
    opening_fences.any(|tags| tags.split(',').all(is_rust))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn complaints(tables: &str, text: &str) -> Vec<String> {
        let member = Member::example("rig", tables);
        check(&member, &member.source("rig/src/fit.rs", text).expect("the file should belong to the crate"))
    }

    #[test]
    fn unit_test_is_reported_if_its_crate_has_no_test_binary() {
        let text = "mod tests {\n    #[test]\n    fn fits() {}\n}";
        let complaint = "rig/src/fit.rs: a test never runs, because rig/Cargo.toml has `test = false`";
        assert_eq!(complaints("[lib]\ntest = false", text), [complaint]);
        assert_eq!(complaints("[[bin]]\ntest = false", text), [complaint]);
        assert_eq!(complaints("[lib]\ndoctest = false", text), [""; 0]);
        assert_eq!(complaints("[lib]\ntest = false", "/// Like `#[test]`."), [""; 0]);
    }

    #[test]
    fn only_a_block_of_rust_counts_as_a_doctest() {
        let count =
            |tags: &str| complaints("[lib]\ndoctest = false", &format!("/// ```{tags}\n/// ```")).len();
        assert_eq!(["", "no_run", "text", "rust,ignore"].map(count), [1, 1, 0, 0]);
        assert_eq!(complaints("[lib]\ntest = false", "//! ```\n//! ```"), [""; 0]);
        assert_eq!(complaints("[lib]\ndoctest = false", "#![doc = include_str!(\"example.md\")]").len(), 1);
    }
}
