//! Harnesses that were written for Antithesis.

use serde_json::json;

use super::{TestImage, dir, write};
use crate::binaries::has;

const SETUP: &str = r#"
sleep 3; touch /is-set-up
echo '{"antithesis_setup": {"status": "complete"}}' >$ANTITHESIS_OUTPUT_DIR/sdk.jsonl
exec sleep 1000"#;

#[test]
fn test_commands_run_on_their_service_after_the_setup() {
    let Some(dir) = dir("templates") else { return };
    TestImage::new()
        .script("setup", SETUP)
        .script("opt/antithesis/test/v1/good/first_check", "[ -e /is-set-up ]; touch /has-begun")
        .script("opt/antithesis/test/v1/good/singleton_driver_wait", "echo $$ >/pid; exec sleep 1000")
        .script(
            "opt/antithesis/test/v1/good/eventually_check",
            "[ -e /has-begun ]; [ ! -e /proc/$(cat /pid) ]",
        )
        .script("opt/antithesis/test/v1/bad/parallel_driver_fail", "exit 3")
        .save(&dir, "box", json!({}));
    write(&dir, "  client: {image: box, command: /setup, volumes: [TOOLS]}", "");
    let good = dir.line("run s.toml --set test.template=good").exits(0);
    has(&good.out, &["held `good/eventually_check` succeeds"]);
    has(&good.err, &["test commands run on client, so faults strike only the network there"]);
    has(&dir.line("sweep s.toml --seeds 0..8").exits(1).out, &["test/bad/parallel_driver_fail"]);
    has(&dir.line("run s.toml --set setup-within=2s").out, &["no service sent `setup_complete` within 2 s"]);
    let unknown = dir.line("run s.toml --set test.template=other");
    has(&(unknown.out + &unknown.err), &["known: bad, good"]);
}

#[test]
fn a_driver_starts_again_after_its_service_has_crashed() {
    let Some(dir) = dir("crashed-driver") else { return };
    TestImage::new()
        .script("setup", SETUP)
        .script("opt/antithesis/test/v1/main/serial_driver_wait", "touch /dev/shm/driven; sleep 3")
        .script("opt/antithesis/test/v1/main/finally_check", "[ -e /dev/shm/driven ]")
        .save(&dir, "box", json!({}));
    let keys = "service.db.spared = false\nfault = [{ kind = 'crash', at = '1s', restart-after = '1s' }]";
    write(&dir, "  db: {image: box, command: /setup, volumes: [TOOLS]}", keys);
    has(&dir.line("run s.toml").exits(0).out, &["held `main/finally_check` succeeds"]);
}

#[test]
fn our_library_takes_the_assertions_of_any_user_and_replaces_that_of_the_image() {
    let Some(dir) = dir("voidstar") else { return };
    let program = r#"
import ctypes, os, sys
library = ctypes.CDLL(sys.argv[1])
assert library.fuzz_get_random() != library.fuzz_get_random()
library.fuzz_json_data(b"{}", 2)
os.chmod(os.environ["ANTITHESIS_SDK_LOCAL_OUTPUT"], 0o600)
os.setuid(7)
record = b'{"antithesis_assert": {"id": "kept", "assert_type": "always", "must_hit": true, "hit": true, "condition": false}}'
library.fuzz_json_data(record, len(record))"#;
    TestImage::new().file("own/libvoidstar.so", "a stub").file("program.py", program).save(
        &dir,
        "box",
        json!({}),
    );
    for folder in ["/own", "/usr/lib"] {
        let command = format!("/usr/bin/python3 -S program.py {folder}/libvoidstar.so");
        write(&dir, &format!("  app: {{image: box, command: {command}, volumes: [TOOLS]}}"), "");
        has(&dir.line("run s.toml").exits(1).out, &["`kept` is false on app-1"]);
    }
}
