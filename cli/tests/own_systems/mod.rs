//! Services, and the user's own test of them.

mod accounts;
mod application;
mod assertions;
mod bad_input;
mod basis;
mod causes;
mod commands;
mod examples;
mod faults;
mod findings;
mod host_files;
mod linux;
mod machine;
mod multicast;
mod names;
mod quotes;
mod recovery;
mod refusals;
mod replicas;
mod search;
mod services;
mod set_up;
mod shell_syntax;
mod shrinking;
mod symptoms;
mod text;
mod tools;
mod workloads;

use std::fs::{self, Permissions};
use std::os::unix::fs::PermissionsExt;

use crate::binaries::dir;
use crate::command::{CommandOutput, TestDir};

/// A service that only stays up.
const IDLE: &str = "[service.idle]\ncommand = 'sleep 1000'\n";

/// A folder whose `s.toml` has a name, a load of two seconds, and these keys.
fn scenario(name: &str, keys: &str) -> Option<TestDir> {
    let dir = dir(&format!("own-{name}"), &[])?;
    dir.write("server.py", include_str!("server.py"));
    write(&dir, keys);
    Some(dir)
}

fn write(dir: &TestDir, keys: &str) {
    dir.write("s.toml", format!("name = 's'\nbudget.time = '2s'\n{keys}"));
}

fn run(dir: &TestDir, keys: &str) -> CommandOutput {
    write(dir, keys);
    dir.line("run s.toml --verbose")
}

/// The lines that a machine printed in a run, with their times in seconds.
fn printed(dir: &TestDir, keys: &str, machine: &str) -> Vec<(f64, String)> {
    write(dir, keys);
    dir.line("run s.toml --shiviz log").exits(0);
    let log = dir.read("log");
    let lines = Vec::from_iter(log.lines().skip(2));
    let own = lines.chunks(2).filter(|event| event[1].starts_with(&format!("{machine} ")));
    let parse = |event: &[&str]| {
        let (time, text) = event[0].strip_prefix("at ")?.split_once("s ")?;
        Some((time.parse().ok()?, text.strip_prefix("> ")?.to_owned()))
    };
    own.filter_map(parse).collect()
}

fn texts(lines: &[(f64, String)]) -> Vec<&str> {
    lines.iter().map(|(_, text)| text.as_str()).collect()
}

impl TestDir {
    fn write_executable(&self, file: &str, script: &str) {
        self.write(file, format!("#!/bin/sh\n{script}"));
        fs::set_permissions(self.0.join(file), Permissions::from_mode(0o755)).expect(file);
    }
}
