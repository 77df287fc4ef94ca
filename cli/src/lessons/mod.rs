//! The built-in scripts, which the lessons in `docs/learn/` play.
//!
//! Each step that a script marks is a `Scene` of its timeline, which ends with a `Figure` of the subject's state.
//! `cargo xtask manual` writes the steps and their picture into the lesson.

macro_rules! scripts {
    ($($name:literal)*) => { [$((concat!("learn/", $name), include_str!(concat!($name, ".txt"))),)*] };
}

/// The name and the text of each script, in the order of the lessons.
pub(crate) const SCRIPTS: [(&str, &str); 14] = scripts!(
    "fsync" "lsm" "btree" "linearizability" "elections" "figure-8" "snapshots" "paxos" "zab" "leases" "sharding"
    "percolator" "sql" "mapreduce"
);

/// What a script is about: the comment at its start.
pub(crate) fn about(script: &str) -> String {
    Vec::from_iter(script.lines().map_while(|line| line.strip_prefix('#')).map(str::trim)).join(" ")
}
