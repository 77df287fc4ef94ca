//! All release builds enable the same features of the packages that they share.
//!
//! Cargo enables only the features that the selected packages need. If two commands disagree about one package, they
//! each compile that package and every crate above it. `cli/pins` enables the features that would differ.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::path::Path;
use std::process::Command;

use super::output;

/// The commands that must share their crates, and how each selects its packages. The others are compared with the first.
const BUILDS: [(&str, &[&str]); 3] = [
    ("cargo run", &[]),
    ("cargo install", &["--package", "seedbed-cli"]),
    ("cargo xtask", &["--package", crate::CHORES]),
];

/// A package as cargo compiles it. Macros and build scripts have their own copy of each dependency.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct CompilationUnit<'a> {
    /// The name and version.
    package: &'a str,
    is_build_time: bool,
}

/// Asks cargo for the dependency tree of each build, which compiles nothing.
pub(super) fn check(root: &Path) -> io::Result<Vec<String>> {
    let mut trees = Vec::new();
    for (command, selection) in BUILDS {
        let mut cargo = Command::new("cargo");
        cargo.current_dir(root).args([
            "tree",
            "--quiet",
            "--color=never",
            "--charset=ascii",
            "--format={p}|{f}",
        ]);
        // A package can be both a normal and a build dependency, with different features. Without `--target`,
        // `cargo tree` may abbreviate the second occurrence as a duplicate of the first.
        cargo.args(["--edges=normal,build", "--target=host-tuple"]).args(selection);
        trees.push((command, output(&mut cargo)?));
    }
    let (first, first_tree) = &trees[0];
    Ok(trees[1..].iter().flat_map(|(other, tree)| compare((first, first_tree), (other, tree))).collect())
}

/// Reports each feature that only one of two builds enables. A build is a command and its tree.
fn compare((first, first_tree): (&str, &str), (second, second_tree): (&str, &str)) -> Vec<String> {
    let second_units = units(second_tree);
    let mut complaints = Vec::new();
    for (unit, first_features) in units(first_tree) {
        let Some(second_features) = second_units.get(&unit) else { continue };
        for feature in first_features.symmetric_difference(second_features) {
            let (with, without) =
                if first_features.contains(feature) { (first, second) } else { (second, first) };
            let table = if unit.is_build_time { "build-dependencies" } else { "dependencies" };
            complaints.push(format!(
                "`{with}` builds {} with the feature `{feature}`, and `{without}` without: \
                 add it to [{table}] in cli/pins/Cargo.toml",
                unit.package
            ));
        }
    }
    complaints
}

/// Reads the features of each unit from the output of `cargo tree`.
fn units(tree: &str) -> BTreeMap<CompilationUnit<'_>, BTreeSet<&str>> {
    let mut units = BTreeMap::new();
    // While parsing the subtree of a build dependency or a proc macro, this holds the indentation of the subtree's
    // root line.
    let mut build_time_indent = None;
    for line in tree.lines() {
        let entry = line.trim_start_matches(['|', '`', '-', ' ']);
        let indent = line.len() - entry.len();
        if build_time_indent.is_none_or(|root| indent <= root) {
            let is_root = entry == "[build-dependencies]" || entry.contains(" (proc-macro)");
            build_time_indent = is_root.then_some(indent);
        }
        let Some((package, features)) = entry.trim_end_matches(" (*)").rsplit_once('|') else { continue };
        let package = package.split_once(" (").map_or(package, |(package, _)| package);
        let unit = CompilationUnit { package, is_build_time: build_time_indent.is_some() };
        units.insert(unit, features.split_terminator(',').collect());
    }
    units
}

#[cfg(test)]
mod tests {
    use super::*;

    const TREE: &str = "\
cli v1 (/repository/cli)|
|-- derive v1 (proc-macro)|
|   `-- syn v2|full
|-- sys v1|
|   [build-dependencies]
|   `-- libc v1|std
|-- libc v1|default,std
`-- sys v1| (*)
";

    fn complaints(other: &str) -> Vec<String> {
        compare(("run", TREE), ("chores", other))
    }

    #[test]
    fn feature_comparison_ignores_packages_that_only_one_build_uses() {
        assert_eq!(complaints("chores v1|\n|-- libc v1|default,std\n|-- syn v2|\n`-- tar v1|xattr"), [""; 0]);
    }

    #[test]
    fn feature_enabled_in_only_one_build_is_reported_with_its_package() {
        assert_eq!(
            complaints(&TREE.replace("default,std", "extra,std")),
            [
                "`run` builds libc v1 with the feature `default`, and `chores` without: \
                 add it to [dependencies] in cli/pins/Cargo.toml",
                "`chores` builds libc v1 with the feature `extra`, and `run` without: \
                 add it to [dependencies] in cli/pins/Cargo.toml",
            ]
        );
    }

    #[test]
    fn build_dependencies_have_their_features_compared_separately() {
        for (old, new) in [("syn v2|full", "syn v2|"), ("libc v1|std", "libc v1|default,std")] {
            let complaints = complaints(&TREE.replace(old, new));
            assert!(
                matches!(&complaints[..], [only] if only.contains("[build-dependencies]")),
                "{complaints:?}"
            );
        }
    }
}
