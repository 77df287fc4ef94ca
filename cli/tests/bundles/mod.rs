//! Bundles, and the fixed machine on which they rely.

mod machine;
mod shell;

use std::fs;
use std::process::Command;

use crate::binaries::{dir, has};
use crate::command::{CommandOutput, TestDir};

/// It fails only while the secret is there and `optional` is not.
const PROGRAM: &str = r#"
#include <stdio.h>
#include <unistd.h>
int main(int, char **words) {
    if (chdir(words[1]) || !fopen("secret", "r") || fopen("optional", "r")) pause();
    getc(fopen("secret", "r"));
    FILE *maps = fopen("/proc/self/maps", "r");
    for (int byte; (byte = getc(maps)) != EOF;) putchar(byte);
    sleep(1);
    return 7;
}"#;

/// Runs a command line with the permission, and with a cache in the test's folder.
fn trusting(dir: &TestDir, line: &str) -> CommandOutput {
    let mut command = dir.command(&Vec::from_iter(line.split(' ').chain(["--allow-commands"])));
    command.env("XDG_CACHE_HOME", dir.0.join("cache")).output().expect("seedbed should start").into()
}

/// A folder with `project/` and its `failure.json`. The program has a loader of its own.
fn with_failure(name: &str) -> Option<TestDir> {
    let dir = dir(name, &["g++"])?;
    dir.write("project/secret", "password");
    dir.write("project/unread", "");
    dir.write("project/s.toml", "name = 's'\nservice.app.command = './app {here}'");
    dir.write("app.cc", PROGRAM);
    let loader = dir.0.join("project/loader");
    fs::copy("/lib64/ld-linux-x86-64.so.2", &loader).expect("the loader should be copied");
    let flag = format!("-Wl,--as-needed,--dynamic-linker={}", loader.display());
    let status =
        Command::new("g++").args([&flag, "app.cc", "-o", "project/app"]).current_dir(&dir.0).status();
    assert!(status.expect("g++ should start").success());
    dir.line("sweep project/s.toml --seeds 0..1").exits(1);
    fs::copy(dir.0.join(dir.only_file("runs")), dir.0.join("failure.json"))
        .expect("the replay should be copied");
    Some(dir)
}

#[test]
fn each_command_takes_a_bundle_and_reads_no_file_of_the_host() {
    let Some(dir) = with_failure("bundle-commands") else { return };
    let digest = trusting(&dir, "replay failure.json").exits(1).field("digest").to_owned();
    let packed = trusting(&dir, "pack failure.json --out f.bundle --with ls").exits(0).out;
    has(&packed, &["may hold secrets", "project/secret", "project/app", "project/loader"]);
    assert!(!packed.contains("unread") && !packed.contains("libc.so"), "{packed}");
    fs::remove_dir_all(dir.0.join("project")).expect("the project should be removed");
    dir.write("project/optional", "");

    let replayed = trusting(&dir, "replay f.bundle").exits(1);
    assert_eq!(replayed.field("digest"), digest);
    assert!(!replayed.out.contains("differs") && replayed.err.is_empty(), "{}{}", replayed.out, replayed.err);
    for line in ["play f.bundle", "shrink f.bundle", "replay f-small.bundle"] {
        has(&trusting(&dir, line).exits(1).out, &["status 7"]);
    }
    trusting(&dir, "explain f.bundle --moments 3 --futures 4").exits(1);
    trusting(&dir, "replay f.bundle --until 500ms --shell app -c ls").exits(0);
    let unpacked = trusting(&dir, "replay f.bundle --until 500ms --shell app -c date").exits(2);
    has(&unpacked.err, &["not found", "outside the bundle", "pack --with"]);
}

#[test]
fn bundle_needs_permission_and_a_replay_that_still_fails() {
    let Some(dir) = with_failure("bundle-refusals") else { return };
    has(&dir.line("pack failure.json").exits(2).err, &["--allow-commands"]);
    has(&dir.line("pack @replays/read-without-quorum.json").exits(2).err, &["no Linux programs"]);
    has(&trusting(&dir, "pack failure.json --out app.cc").exits(2).err, &["is no bundle"]);
    trusting(&dir, "pack failure.json").exits(0);

    let refused =
        dir.command(&["replay", "failure.bundle"]).env("XDG_CACHE_HOME", dir.0.join("cache")).output();
    has(&CommandOutput::from(refused.expect("seedbed should start")).exits(2).err, &["its own programs"]);
    assert!(!dir.0.join("cache").exists(), "a bundle without permission should stay packed");
    has(&trusting(&dir, "replay failure.bundle --folder project").exits(2).err, &["only its own files"]);
    let whole = fs::read(dir.0.join("failure.bundle")).expect("the bundle should exist");
    dir.write("cut.bundle", &whole[..whole.len() / 2]);
    has(&trusting(&dir, "replay cut.bundle").exits(2).err, &["cut.bundle: the bundle is damaged"]);

    dir.write("project/secret", "a longer password");
    has(&trusting(&dir, "pack failure.json").exits(0).out, &["another digest"]);
    trusting(&dir, "replay failure.bundle").exits(1);
    dir.write("project/optional", "");
    has(&trusting(&dir, "pack failure.json --out new.bundle").exits(4).out, &["--refresh"]);
    assert!(!dir.0.join("new.bundle").exists());
}
