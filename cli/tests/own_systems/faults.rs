//! The faults of services: their reach, graceful stops, operators and patterns of files.

use std::collections::BTreeSet;

use super::{printed, run, scenario, texts, write};
use crate::binaries::has;

/// It takes 300 ms to start, and as long to stop.
const SLOW: &str =
    r#"trap 'sleep 0.3; echo "> stopped"; exit' TERM; sleep 0.3; echo "> up"; sleep 999 & wait"#;

#[test]
fn swarm_spares_a_spared_service_and_all_but_the_network_of_the_test() {
    let keys = r#"
service.a.command = "sleep 999"
service.b = { command = "sleep 999", spared = true }
test.run = "sleep 9"
test.finally = "true"
swarm = { on = 1, every = { min = "50ms", max = "900ms" }, for = "50ms", kinds = ["crash", "pause", "stop", "partition"] }"#;
    let Some(dir) = scenario("spared", keys) else { return };
    let mut struck = BTreeSet::new();
    for seed in 0..4 {
        let run = dir.line(&format!("run s.toml --seed {seed} --json")).exits(0).json();
        for fired in run["report"]["fired"].as_array().into_iter().flatten() {
            let what = fired["what"].as_str().expect("a fault has a description");
            let is_of_network = fired["name"].as_str().is_some_and(|name| name.contains("partition"));
            struck.extend(
                ["a-1", "b-1", "test"]
                    .into_iter()
                    .filter(|it| what.contains(it))
                    .map(|it| (it, is_of_network)),
            );
        }
    }
    assert_eq!(struck, BTreeSet::from([("a-1", false), ("a-1", true), ("test", true)]));
}

#[test]
fn stop_gives_a_process_time_and_then_kills_it() {
    let Some(dir) = scenario("stop", "") else { return };
    dir.write("slow.sh", SLOW);
    let keys = "fault = [{ kind = 'stop', at = '500ms', restart-after = '1ms' }]\n[service.a]\ncommand = 'sh slow.sh'";
    assert_eq!(texts(&printed(&dir, keys, "a-1")), ["up", "stopped", "up"]);
    assert_eq!(texts(&printed(&dir, &format!("{keys}\nstop-timeout = '100ms'"), "a-1")), ["up", "up"]);
    assert_eq!(
        texts(&printed(&dir, &format!("{keys}\nstop-signal = 'QUIT'\nstop-timeout = '1s'"), "a-1")),
        ["up", "up"]
    );
}

#[test]
fn rolling_restart_waits_for_each_replica() {
    let Some(dir) = scenario("roll", "") else { return };
    dir.write("slow.sh", SLOW);
    let keys = r#"
fault = [{ kind = "rolling-restart", target = "a", at = "1ms", restart-after = "1ms" }]
service.a = { command = "sh slow.sh", replicas = 2, ready.output = "up" }"#;
    let [first, second] = ["a-1", "a-2"].map(|machine| printed(&dir, keys, machine));
    assert_eq!([texts(&first), texts(&second)], [["up", "stopped", "up"]; 2]);
    assert!(second[1].0 > first[2].0 + 0.3, "{first:?} {second:?}");
}

#[test]
fn damage_keeps_to_the_files_that_match() {
    let Some(dir) = scenario("files", "") else { return };
    let script = r#"for f in a.db b.db c.wal d.db e.db; do head -c 9000 /dev/zero > $f; done; sync; echo up; sleep 999"#;
    dir.write("fill.sh", script);
    dir.write(
        "look.sh",
        "for f in *; do head -c 9000 /dev/zero | cmp -s $f - && echo '>' $f; done; sleep 999",
    );
    for damage in ["kind = 'lost-file', restart-after = '1ms'", "kind = 'bit-rot'"] {
        let keys = format!(
            r#"
faults = "any"
fault = [{{ {damage}, files = "*.wal", at = "1s" }}, {{ kind = "crash", at = "1500ms", restart-after = "1ms" }}]
service.a = {{ command = "sh -c 'test -e b.db && exec sh {{here}}/look.sh; sh {{here}}/fill.sh'" }}"#
        );
        let lines = printed(&dir, &keys, "a-1");
        assert_eq!(
            BTreeSet::from_iter(texts(&lines)),
            BTreeSet::from(["a.db", "b.db", "d.db", "e.db"]),
            "{damage}"
        );
    }
}

#[test]
fn operator_runs_on_its_target() {
    let Some(dir) = scenario("operator", "") else { return };
    let keys = r#"
fault = [{ kind = "operator", operator = "greet", at = "1s" }]
operator.greet = { command = "sh -c 'echo \"> {name} on $(hostname)\"'", target = "a-2" }
service.a = { command = "sleep 99", replicas = 3 }"#;
    assert_eq!(texts(&printed(&dir, keys, "a-2")), ["a-2 on a-2"]);
    assert_eq!(printed(&dir, keys, "a-1"), []);
}

#[test]
fn operator_that_always_fails_makes_a_sweep_inconclusive() {
    let Some(dir) = scenario("failing-operator", "") else { return };
    let keys = |command| {
        format!(
            "operator.o.command = '{command}'\nservice.a.command = 'sleep 99'\nswarm = {{ on = 1, every = '1s', kinds = ['operator'] }}"
        )
    };
    run(&dir, &keys("false")).exits(0);
    has(&dir.line("sweep s.toml --seeds 0..3").exits(3).out, &["never true 3 the operator's `o` succeeds"]);
    write(&dir, &keys("true"));
    dir.line("sweep s.toml --seeds 0..3").exits(0);
}
