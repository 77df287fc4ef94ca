//! The key `cluster.shelf`.

use std::fs;

use super::User;
use crate::binaries::has;
use crate::command::CommandOutput;

#[test]
fn shelf_comes_before_the_path_in_commands_scripts_and_services() {
    let Some(user) = User::new("first") else { return };
    user.put_on_path("toy", "from the PATH");
    user.install("toy toy@1.0");
    has(&user.output_of("toy", "toy"), &["conda's toy=2.0"]);
    has(&user.output_of("toy@1.0", "sh -c toy"), &["conda's toy=1.0"]);
    has(&user.output_of("toy", "cat {shelf}/data"), &["data of toy=2.0"]);
    // The shelf lies below this scenario's folder, as it does for one in the user's home.
    user.0
        .write("s.toml", "name = 's'\ncluster.shelf = 'toy'\nservice.a.command = \"sh -c 'toy; shelf-toy'\"");
    has(&user.line("run s.toml").out, &["conda's toy=2.0", "first driver"]);
}

#[test]
fn only_a_bare_name_falls_back_to_the_path() {
    let Some(user) = User::new("fallback") else { return };
    let error = |release, command| user.run_in("project", release, command).exits(2).err;
    has(&user.line("sweep real/sqlite").exits(2).err, &["`shelf-sqlite`", "`seedbed shelf install sqlite`"]);
    has(&user.run_in("project", "redb", "sh -c shelf-redb").err, &["`seedbed shelf install redb`"]);
    has(&user.run_in("own", "toy", "toy").exits(2).err, &["`seedbed shelf install toy --from"]);
    user.put_on_path("consul", "from the PATH");
    has(&user.output_of("consul", "consul"), &["from the PATH"]);
    has(&error("consul@1.0", "consul"), &["is not installed", "`seedbed shelf install consul@1.0`"]);
    has(&error("konsul", "consul"), &["did you mean `consul`?"]);
    has(&error("../consul", "consul"), &["s.toml:5", "NAME or NAME@VERSION"]);
    assert_eq!(user.0.read("calls"), "");
}

#[test]
fn replay_shrinks_and_finds_its_version_on_another_shelf() {
    let Some(user) = User::new("replay") else { return };
    user.install("toy");
    user.run_in("own", "toy", "sh -c 'toy; shelf-toy'").exits(1);
    user.line("sweep own/s.toml --seeds 0..1 --out found").exits(1);
    let file = user.0.only_file("found");
    has(&user.line(&format!("replay {file}")).exits(2).err, &["with the programs in", "toy/2.0/bin"]);
    user.line(&format!("shrink {file} --allow-commands --max-runs 5 --out small.json"));
    let replay = "replay small.json --allow-commands";
    user.line(replay).exits(1).field("reproduced");
    user.line("pack small.json --allow-commands --out small.bundle").exits(0);

    fs::rename(user.0.0.join("data-home"), user.0.0.join("moved")).expect("the shelf should move");
    has(&user.line(replay).exits(2).err, &["`seedbed shelf install toy@2.0"]);
    user.line("replay small.bundle --allow-commands").exits(1).field("reproduced");
    let elsewhere =
        |line| user.command(line).env("XDG_DATA_HOME", user.0.0.join("other")).output().expect(line);
    elsewhere("shelf install toy --from own");
    let output = CommandOutput::from(elsewhere(replay)).out;
    has(&output, &["A node stopped by itself"]);
    assert!(!output.contains("is missing"), "{output}");
}

#[test]
fn find_installs_the_affected_version_and_passes_over_other_failures() {
    let Some(user) = User::new("find") else { return };
    let trophy = "[[trophy]]\nname = 'toy-1'\nbreaks = 'it stops'\naffected = '1.0'\nfixed = '2.0'\n\
                  known = { signature = 'node-stopped', output = 'toy=1.0' }";
    user.0.write("own/systems/toy.toml", format!("{}{trophy}", super::TOY));
    // The first row fails in each run, and a broad entry fits both.
    let scenario = "name = 'toy'\nbudget.time = '1s'\ncluster = { nodes = 1, shelf = 'toy', command = 'toy' }\n\
                    row = [{ name = 'other', set.cluster.command = 'shelf-toy' }, { name = 'plain' }]\n\
                    known = [{ row = 'plain', reason = 'All stops.', signature = 'node-stopped' }]";
    user.0.write("own/toy.toml", scenario);
    has(&user.line("shelf --from own find").exits(0).out, &["toy-1", "toy 1.0: it stops"]);
    has(&user.line("shelf --from own find toy-2").exits(2).err, &["did you mean `toy-1`?"]);
    assert_eq!(user.0.read("calls"), "");

    let found = user.line("shelf --from own find toy-1 --json").exits(1).json();
    assert_eq!(found["findings"][0]["scenario"], "toy/plain");
    let replay = found["findings"][0]["replay"].as_str().expect("the replay should be saved");
    has(&user.line(&format!("replay {replay} --allow-commands")).exits(1).out, &["conda's toy=1.0"]);
    // No run of the fixed version passes, so that search is inconclusive.
    has(&user.line("shelf --from own find toy-1 --fixed --for 1s").exits(3).out, &["other failures"]);
}
