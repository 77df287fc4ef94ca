//! Files of the host that change while Seedbed runs.

use std::fs;
use std::process::Stdio;

use serde_json::Value;

use super::scenario;
use crate::binaries::has;
use crate::command::CommandOutput;

/// Fails with all that it can learn about its folder.
const LISTER: &str = "
import os, sys
here = os.path.dirname(__file__)
sys.exit(f'{sorted(os.listdir(here))} {os.stat(here)}')";

#[test]
fn our_own_output_beside_the_scenario_changes_no_run() {
    let Some(dir) = scenario("output", "test.run = '/usr/bin/python3 -S list.py'") else { return };
    dir.write("list.py", LISTER);
    dir.write("page.html", "<!doctype html><title>Shop</title>");
    dir.write("data/a.json", "{}");
    let before = dir.line("run s.toml").exits(1);
    has(&before.out, &["'data'", "'page.html'"]);
    let is_same = |line: &str| assert_eq!(dir.line(line).exits(1).field("digest"), before.field("digest"));

    dir.line("sweep s.toml --seeds 0..1 --out found/a").exits(1);
    let replay = format!("{} --allow-commands", dir.only_file("found/a"));
    dir.line("sweep s.toml --seeds 0..2 --resume --pack --report out/r.html --junit j.xml").exits(1);
    dir.line("sweep plan s.toml --seeds 0..1 --out shards").exits(0);
    dir.line(&format!("pack {replay} --out b.bundle")).exits(0);
    dir.line(&format!("shrink {replay} --max-runs 1 --out small.json")).exits(1);
    is_same("run s.toml --trace t --report r.html --perfetto p.json --shiviz s.log --measures m.csv");
    is_same("run s.toml");
    is_same(&format!("replay {replay}"));

    // An older replay lacks the setting, and its run listed everything.
    let mut old: Value =
        serde_json::from_str(&dir.read(&dir.only_file("found/a"))).expect("a replay is JSON");
    let commands = old["spec"]["system"]["commands"].as_object_mut().expect("the spec has commands");
    commands.remove("hides_own_output").expect("a new replay has the setting");
    dir.write("found/old.json", old.to_string());
    has(&dir.line("replay found/old.json --allow-commands --expect pass").exits(1).out, &["'b.bundle'"]);
}

#[test]
fn a_file_that_changes_during_a_sweep_is_named() {
    let Some(dir) = scenario("changing", "test.run = 'sh show.sh'") else { return };
    dir.write("show.sh", "cat ${0%/*}/data; exit 1");
    dir.write("data", "0");
    let mut command = dir.command(&["sweep", "s.toml", "--seeds", "0..5", "--jobs", "1"]);
    let mut sweep =
        command.stdout(Stdio::piped()).stderr(Stdio::piped()).spawn().expect("seedbed should start");
    for number in 1_u64.. {
        dir.write("next", number.to_string());
        fs::rename(dir.0.join("next"), dir.0.join("data")).expect("the folder should be writable");
        if sweep.try_wait().expect("the child should be ours").is_some() {
            break;
        }
    }
    let output = CommandOutput::from(sweep.wait_with_output().expect("seedbed should end"));
    assert!(!output.out.contains("not deterministic"), "{}", output.out);
    has(&output.out, &["not finished", "own-changing/data changed"]);
    has(&output.err, &["own-changing/data changed during the sweep"]);
}
