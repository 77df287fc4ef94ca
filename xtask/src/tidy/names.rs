//! Names that are banned from a crate's sources, because they break determinism or the layering.

use super::workspace::SourceFile;

/// These give different results between runs or machines.
const NONDETERMINISTIC: &[&str] = &[
    "HashMap",
    "HashSet",
    "RandomState",
    "std::time::Instant",
    "Instant::now",
    "SystemTime",
    "thread_rng",
    "rand::rng(",
    "std::thread",
    "futures::select!",
    ".ln()",
    ".exp()",
    ".powf(",
    ".sin()",
    ".cos()",
];
/// These access the real machine. Only `storage/src/std_fs` opens real files.
const MACHINE: &[&str] = &["std::fs", "std::net", "std::process", "std::env", "tokio"];
/// A pure state machine neither waits, draws random numbers nor does I/O.
const IMPURE: &[&str] = &["futures::", "Rng", "rand::", "SimFs", "Env<"];
/// Generic server code names neither the simulator nor a protocol.
const IMPLEMENTATIONS: &[&str] = &["sim::", "SimFs", "Raft", "raft", "Paxos", "Zab"];

/// The banned names of a crate's sources.
fn banned(name: &str, module: &str) -> Vec<&'static str> {
    let mut banned = Vec::new();
    if [
        "contract",
        "sim",
        "storage",
        "protocols",
        "transaction",
        "host",
        "node",
        "checker",
        "timeline",
        "view",
        "script",
        "harness",
        "programs",
        "services",
        "runner",
        "explore",
        "testbed",
    ]
    .contains(&name)
    {
        banned.extend(NONDETERMINISTIC);
    }
    if ["contract", "sim", "storage", "protocols", "transaction", "host", "node"].contains(&name)
        && module != "std_fs"
    {
        banned.extend(MACHINE);
    }
    if ["protocols", "host"].contains(&name) {
        banned.extend(IMPURE);
    }
    if ["transaction", "host", "node"].contains(&name) {
        banned.extend(IMPLEMENTATIONS);
    }
    banned
}

pub(super) fn check(source: &SourceFile<'_>) -> Vec<String> {
    let &SourceFile { crate_name, path, module, text } = source;
    let banned = banned(crate_name, module);
    let mut complaints = Vec::new();
    for (line, code) in (1..).zip(text.lines()) {
        let code = code.split("//").next().unwrap_or_default();
        for word in banned.iter().filter(|word| code.contains(*word)) {
            complaints.push(format!("{path}:{line}: `{word}` is banned in `{crate_name}`"));
        }
    }
    complaints
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::tidy::workspace::apply;

    #[test]
    fn use_of_nondeterministic_apis_is_reported() {
        let text = "use std::collections::HashMap;\nlet x = y.ln();";
        let complaints = apply(check, "sim/src/net.rs", text);
        assert_eq!(
            complaints,
            [
                "sim/src/net.rs:1: `HashMap` is banned in `sim`",
                "sim/src/net.rs:2: `.ln()` is banned in `sim`",
            ]
        );
    }

    #[test]
    fn random_generator_in_a_protocol_is_reported() {
        let complaints = apply(check, "protocols/src/raft/mod.rs", "use rand::Rng;");
        assert_eq!(complaints.len(), 2, "{complaints:?}");
    }

    #[test]
    fn node_crate_must_not_refer_to_the_simulator_or_a_specific_protocol() {
        assert_eq!(apply(check, "node/src/host.rs", "use sim::World;").len(), 1);
        assert_eq!(apply(check, "node/src/host.rs", "let r: Raft;").len(), 1);
    }

    #[test]
    fn only_the_real_filesystem_backend_may_use_std_fs() {
        assert_eq!(apply(check, "storage/src/lsm/mod.rs", "use std::fs::File;").len(), 1);
        assert_eq!(apply(check, "storage/src/std_fs/mod.rs", "use std::fs::File;").len(), 0);
    }

    #[test]
    fn comments_and_examples_may_use_banned_names() {
        assert_eq!(apply(check, "sim/src/net.rs", "// no HashMap here").len(), 0);
        assert_eq!(apply(check, "sim/examples/speed.rs", "Instant::now()").len(), 0);
    }
}
