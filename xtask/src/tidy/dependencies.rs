//! A crate depends only on lower crates, never on a sibling.

use toml::Value;

use super::workspace::{Member, short_name};

/// The crates of the workspace that each crate may depend on. Dev-dependencies are not restricted.
const ALLOWED: &[(&str, &[&str])] = &[
    ("allocator", &[]),
    ("pins", &[]),
    ("contract", &[]),
    ("sim", &["contract"]),
    ("storage", &["contract"]),
    ("protocols", &["contract"]),
    ("transaction", &["contract", "protocols"]),
    ("sql", &["contract", "transaction"]),
    ("checker", &["contract"]),
    ("program", &["contract", "sim"]),
    ("image", &[]),
    ("compose", &[]),
    ("shelf", &[]),
    ("bundle", &["image"]),
    ("process", &["bundle", "contract", "sim", "program"]),
    ("host", &["contract"]),
    ("node", &["contract", "host", "storage"]),
    ("timeline", &["contract", "checker"]),
    ("view", &["contract", "timeline"]),
    ("harness", &["bundle", "contract", "sim", "program", "checker", "timeline"]),
    ("programs", &["contract", "sim", "program", "checker", "timeline", "harness"]),
    (
        "services",
        &["bundle", "contract", "sim", "program", "process", "checker", "timeline", "harness", "programs"],
    ),
    ("run", &["harness", "programs", "services"]),
    (
        "script",
        &[
            "contract",
            "sim",
            "storage",
            "host",
            "protocols",
            "transaction",
            "sql",
            "checker",
            "timeline",
            "run",
            "runner",
        ],
    ),
    (
        "runner",
        &[
            "contract",
            "sim",
            "storage",
            "protocols",
            "transaction",
            "sql",
            "program",
            "node",
            "checker",
            "timeline",
            "harness",
            "programs",
        ],
    ),
    ("explore", &["contract", "host", "protocols", "checker", "timeline", "run"]),
    (
        "testbed",
        &[
            "bundle",
            "compose",
            "image",
            "shelf",
            "contract",
            "sim",
            "storage",
            "protocols",
            "checker",
            "timeline",
            "view",
            "run",
            "runner",
            "explore",
        ],
    ),
    ("server", &["contract", "storage", "protocols", "transaction", "node", "sql"]),
    ("rig", &["contract"]),
    ("cli", &["allocator", "pins", "script", "testbed", "server", "rig", "shelf", "sql"]),
    ("macros", &[]),
    (
        "seedbed",
        &["contract", "host", "sim", "storage", "program", "checker", "run", "testbed", "cli", "macros"],
    ),
    ("xtask", &[]),
    (
        "chores",
        &[
            "allocator",
            "pins",
            "contract",
            "host",
            "sim",
            "storage",
            "protocols",
            "program",
            "process",
            "testbed",
            "rig",
            "shelf",
        ],
    ),
];

pub(super) fn check(member: &Member) -> Vec<String> {
    let Member { name, folder, manifest } = member;
    let Some((_, allowed)) = ALLOWED.iter().find(|(listed, _)| listed == name) else {
        return vec![format!(
            "{folder}/Cargo.toml: `{name}` is not listed in xtask/src/tidy/dependencies.rs"
        )];
    };
    let platforms = manifest.get("target").and_then(Value::as_table).into_iter().flatten();
    let sections = [manifest].into_iter().chain(platforms.filter_map(|(_, platform)| platform.as_table()));
    sections
        .flat_map(|section| [section.get("dependencies"), section.get("build-dependencies")])
        .filter_map(|dependencies| dependencies?.as_table())
        .flatten()
        .map(|(key, entry)| short_name(entry.get("package").and_then(Value::as_str).unwrap_or(key)))
        .filter(|dependency| ALLOWED.iter().any(|(listed, _)| listed == dependency))
        .filter(|dependency| !allowed.contains(dependency))
        .map(|dependency| format!("{folder}/Cargo.toml: `{name}` must not depend on `{dependency}`"))
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn complaints(name: &str, tables: &str) -> Vec<String> {
        check(&Member::example(name, tables))
    }

    #[test]
    fn dependency_on_a_crate_in_the_same_or_a_higher_layer_is_reported() {
        let tables = "[dependencies]\ncontract.workspace = true\nsim.workspace = true\nserde = \"1\"";
        assert_eq!(
            complaints("protocols", tables),
            ["protocols/Cargo.toml: `protocols` must not depend on `sim`"]
        );
        assert_eq!(complaints("node", tables), ["node/Cargo.toml: `node` must not depend on `sim`"]);
        assert_eq!(complaints("testbed", tables), [""; 0]);
    }

    #[test]
    fn forbidden_dependency_is_reported_even_if_renamed_and_platform_specific() {
        let tables = "[target.'cfg(unix)'.dependencies]\nworld = { package = \"seedbed-sim\" }";
        assert_eq!(complaints("node", tables), ["node/Cargo.toml: `node` must not depend on `sim`"]);
    }

    #[test]
    fn dev_dependencies_are_not_restricted() {
        assert_eq!(complaints("storage", "[dev-dependencies]\nsim.workspace = true"), [""; 0]);
    }

    #[test]
    fn crate_missing_from_the_dependency_rules_is_reported() {
        assert_eq!(
            complaints("new", ""),
            ["new/Cargo.toml: `new` is not listed in xtask/src/tidy/dependencies.rs"]
        );
    }
}
