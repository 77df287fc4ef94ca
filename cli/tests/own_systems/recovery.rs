//! Services after the faults, and the quiet periods that a test asks for.

use super::{printed, run, scenario, texts, write};
use crate::binaries::has;

const CRASH: &str = "fault = [{ kind = 'crash', target = 'a', at = '1s', restart-after = '10ms' }]\n";

fn service(script: &str, more: &str) -> String {
    format!("[service.a]\ncommand = \"sh -c '{script}'\"\n{more}\n")
}

#[test]
fn crash_loop_after_a_fault_is_a_finding() {
    let Some(dir) = scenario("crash-loop", "") else { return };
    let locked = service("sleep 0.3; mkdir lock || exit 1; sync; sleep 999", "restart = 'always'");
    run(&dir, &locked).exits(0);
    let out = run(&dir, &format!("{CRASH}{locked}")).exits(1).out;
    has(&out, &["a-1 keeps restarting", "status 1", "signature not-ready/a", "File exists"]);

    let probed = service("echo up; sleep 5; exit 1", "restart = 'on-failure'\nready.output = 'up'");
    has(&run(&dir, &probed).exits(1).out, &["a-1 keeps restarting"]);
}

#[test]
fn service_that_never_worked_is_no_pass() {
    let Some(dir) = scenario("never-worked", "") else { return };
    let keys = service("sleep 0.3; echo no database; exit 1", "restart = 'always'");
    has(&run(&dir, &keys).exits(3).out, &["a-1 never worked", "no database"]);
}

#[test]
fn restarts_that_end_well_are_only_warnings() {
    let Some(dir) = scenario("good-restarts", "") else { return };
    let once =
        service("sleep 1; mkdir once && echo fatal: no pool && exit 1; sleep 999", "restart = 'always'");
    has(&run(&dir, &once).exits(0).out, &["warning a-1 failed, and was restarted (fatal: no pool)"]);
    has(&run(&dir, &service("sleep 1", "restart = 'always'")).exits(0).out, &["warning a-1 keeps exiting"]);
}

#[test]
fn process_that_the_end_of_the_faults_starts_must_live_for_a_while() {
    let Some(dir) = scenario("late-exit", "") else { return };
    let locked = service("sleep 0.3; mkdir lock || exit 1; sync; sleep 999", "");
    has(&run(&dir, &(CRASH.replace("10ms", "1h") + &locked)).exits(1).out, &["a-1 stopped by itself"]);
}

#[test]
fn damaged_service_that_stays_down_is_named() {
    let Some(dir) = scenario("excused", "") else { return };
    let rot = "faults = 'any'\nfault = [{ kind = 'bit-rot', target = 'a', at = '500ms' }]\n";
    let warning = "a-1 did not work at the end";
    let fragile = service("echo x > f; sync; sleep 1; exit 1", "");
    has(&run(&dir, &format!("{rot}{fragile}")).exits(0).out, &[warning]);
    let robust = service("echo x > f; sync; sleep 999", "");
    assert!(!run(&dir, &format!("{rot}{robust}")).exits(0).out.contains(warning));
}

#[test]
fn test_gets_the_quiet_that_it_asks_for() {
    let Some(dir) = scenario("quiet", "") else { return };
    let faults = "fault = [{ kind = 'kill', target = 'a', at = '100ms', restart-after = '1h' }, \
                  { kind = 'kill', target = 'a', at = '1s', restart-after = '10ms' }, \
                  { kind = 'kill', target = 'a', at = '1700ms', restart-after = '10ms' }]\n";
    dir.write(
        "ask.sh",
        "set -e; sleep 0.5; test -x $ANTITHESIS_STOP_FAULTS; $ANTITHESIS_STOP_FAULTS $1; sleep 1.4",
    );
    let keys = |seconds| {
        format!("{faults}test.run = 'sh ask.sh {seconds}'\n{}", service("echo \\\"> start\\\"; sleep 99", ""))
    };
    let starts = printed(&dir, &keys("1"), "a-1");
    assert_eq!(texts(&starts), ["start"; 3]);
    // The load begins at 0.1 s. The request heals the first fault, the second is withheld, and the third strikes.
    assert!((0.6..0.7).contains(&starts[1].0) && (1.8..1.9).contains(&starts[2].0), "{starts:?}");
    write(&dir, &keys("soon"));
    has(&dir.line("run s.toml").exits(2).err, &["with `soon`; give a number of seconds"]);
}

#[test]
fn process_that_hangs_after_its_restart_shows_that_restart() {
    let Some(dir) = scenario("late-restart", "") else { return };
    let script = "mkdir once || exec sleep 999; echo up; sleep 1; exit 7";
    let out = run(&dir, &service(script, "restart = 'always'\nready.output = 'up'")).exits(1).out;
    has(&out, &["a-1 was not ready", "a-1 was restarted at", "status 7"]);
}
