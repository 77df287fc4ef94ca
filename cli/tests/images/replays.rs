//! Replays and bundles of images, and the cache.

use std::fs;

use serde_json::{Value, json};
use testbed::scenario::Source;

use super::{TestImage, dir, write};
use crate::binaries::has;

#[test]
fn a_replay_names_its_image_by_digest_and_a_bundle_holds_what_was_read() {
    let Some(dir) = dir("replays") else { return };
    let save = |check| {
        TestImage::new().with_shell().file("unread", "x").script("check", check).save(&dir, "box", json!({}))
    };
    save("exit 3");
    let keys = "budget.time = '1s'\ntest = { image = 'box', finally = '/check' }";
    write(&dir, "  web: {image: box, command: sh}\n  db: {image: box, command: sh}", keys);
    dir.line("sweep s.toml --seeds 0..1 --set service.web.environment.A=b --set net.loss=0.01").exits(1);
    let replay = dir.only_file("runs");
    let saved: Value = serde_json::from_str(&dir.read(&replay)).expect("a replay is JSON");
    let listed = dir.line("images list --json").json();
    assert_eq!(
        saved["spec"]["system"]["commands"]["test"]["container"]["digest"],
        listed["images"][0]["digest"]
    );
    assert_eq!(saved["fingerprints"]["files"], json!({}), "no guest reads a file of the host");

    fs::remove_file(dir.0.join("compose.yaml")).expect("the file should exist");
    let source: Source =
        serde_json::from_value(saved["scenario"].clone()).expect("a replay has its scenario");
    let scenario = source.parse().expect("the saved scenario needs no other file");
    assert_eq!(json!(scenario.commands())["services"], saved["spec"]["system"]["commands"]["services"]);

    has(&dir.line(&format!("replay {replay}")).exits(2).err, &["with the image box = sha256:"]);
    let again = |flags: &str| dir.line(format!("replay {replay} --allow-commands {flags}").trim());
    let out = again("").exits(1).out;
    assert!(out.contains("reproduced") && !out.contains("has changed since"), "{out}");
    let packed = dir.line(&format!("pack {replay} --allow-commands --out b.bundle")).exits(0).out;
    assert!(packed.contains("/check of box") && !packed.contains("unread"), "{packed}");

    dir.line("images clear").exits(0);
    has(&again("").exits(2).err, &["the cache lacks it", "docker save --output images.tar box"]);
    has(&dir.line("replay b.bundle --allow-commands").exits(1).out, &["reproduced"]);
    dir.line("images load box.tar").exits(0);
    save("exit 0");
    has(&again("").exits(1).out, &["reproduced"]);
    has(&again("--images box.tar --expect pass --nearby 2").exits(0).err, &["the image box has changed"]);
}
