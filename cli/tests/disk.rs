//! The disk that commands see.

use contract::Seed;
use testbed::plan::Kind;
use testbed::scenario::Scenario;

use crate::binaries::{dir, has};

/// The set-up leaves a mark. The first start removes it and writes a note, which the second start expects.
const NOTE: &str = r#"
name = "note"
budget.time = "62s"
workload = [{ rate = 0.2, mix = { get = 1 } }]
fault = [{ kind = "crash", at = "60s", restart-after = "100ms" }]
[cluster]
nodes = 1
clients = 1
setup = "touch first"
command = "sh note.sh"
client.speaks = "lines"
output.fail = "LOST"
"#;

const PROGRAM: &str = r#"
if [ -e first ]; then rm first; sync .; echo text > note; fi
[ -s note ] || echo LOST >&2
while read -r request; do echo '{"type": "ok", "value": null}'; done
"#;

#[test]
fn old_write_is_lost_only_under_posix_rules_and_findings_name_their_model() {
    let Some(dir) = dir("disk-models", &[]) else { return };
    dir.write("note.toml", NOTE);
    dir.write("note.sh", PROGRAM);
    dir.line("sweep note.toml --seeds 0..8").exits(0);
    let explanation = |options: &str, folder: &str| {
        dir.line(&format!("sweep note.toml --seeds 0..8 --jobs 1 --max-failures 1 --out {folder} {options}"))
            .exits(1);
        dir.run(&["replay", "--allow-commands", &dir.only_file(folder)]).exits(1).out
    };
    has(&explanation("--set disk.persistence=posix-ordered", "old"), &["disk model: posix-ordered"]);
    dir.write("note.toml", NOTE.replace("60s", "20s"));
    has(&explanation("", "young"), &["no fsync of that file followed", "disk model: ext4-ordered"]);
}

#[test]
fn default_swarm_of_a_command_has_disk_errors_but_no_short_reads() {
    let drawn = |keys: &str| {
        let text = format!("{NOTE}[swarm]\non = 1\nat-once = 99\n{keys}");
        let scenario = Scenario::parse("note.toml", &text, &[]).expect("the scenario should be valid");
        let spec = scenario.spec(Seed(0), None).expect("the scenario should yield a spec");
        [Kind::IoError, Kind::SyncError, Kind::NoSpace, Kind::ShortRead]
            .map(|kind| spec.faults().any(|fault| fault.action.kind == kind))
    };
    assert_eq!(drawn(""), [true, true, true, false]);
    assert_eq!(drawn("more-kinds = ['short-read']"), [true; 4]);
}
