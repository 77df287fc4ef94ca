//! The machine that guests see.

use std::process::Command;

use crate::binaries::{dir, has};
use crate::command::{CommandOutput, ROOT, TestDir};

/// The output of a bundle of the probe.
fn probe_output(dir: &TestDir, bundle: &str, trap: &str) -> String {
    let mut command = dir.command(&["replay", bundle, "--allow-commands", "--keep", trap]);
    command.env("XDG_CACHE_HOME", dir.0.join("cache")).env("SEEDBED_CPUID", trap);
    CommandOutput::from(command.output().expect("seedbed should start")).exits(0);
    dir.read(&format!("{trap}/probe-1.log"))
}

#[test]
fn probe_sees_the_fixed_machine_with_either_trap() {
    let Some(dir) = dir("machine-probe", &["cc"]) else { return };
    let mut script = Command::new("bash");
    script.arg(format!("{ROOT}cli/tests/bundles/pack-probe.sh")).arg(env!("CARGO_BIN_EXE_seedbed"));
    CommandOutput::from(script.arg(dir.0.join("new.bundle")).output().expect("bash should start")).exits(0);

    let output = probe_output(&dir, "new.bundle", "breakpoints");
    assert_eq!(output, probe_output(&dir, "new.bundle", "cpu"));
    has(&output, &["cpuid 0 0 d 756e6547 6c65746e 49656e69", "cpuid 80000002 0 64656553 20646562"]);
    has(
        &output,
        &["addresses 7ffff7ffe000 7fefffc00000 7fefffa00000", "constant a20fa20f", "auxiliary 33 1000"],
    );
    assert_eq!(output.matches("auxiliary").count(), 20);
}

#[test]
fn bundle_of_format_1_opens() {
    let Some(dir) = dir("machine-format", &[]) else { return };
    has(&probe_output(&dir, &format!("{ROOT}cli/tests/bundles/probe.bundle"), "cpu"), &["constant a20fa20f"]);
}

#[test]
fn replay_of_another_processor_is_refused() {
    let Some(dir) = dir("machine-other", &["tar"]) else { return };
    let bundle = format!("{ROOT}cli/tests/bundles/probe.bundle");
    let replay =
        Command::new("tar").args(["xOf", &bundle, "replay.json"]).output().expect("tar should start").stdout;
    let text = String::from_utf8_lossy(&replay);
    dir.write(
        "arm.json",
        text.replace(r#""fingerprints": {"#, r#""fingerprints": {"architecture": "aarch64","#),
    );
    has(&dir.line("replay arm.json --allow-commands").exits(2).err, &["arm.json", "ran on aarch64"]);
}

/// The lines of a script that begin with `seen`. The run must end with the script.
fn seen_by(dir: &TestDir, script: &str, trap: &str) -> Vec<String> {
    dir.write("app.py", format!("import time\ntime.sleep(1)\n{script}"));
    dir.write("s.toml", "name = 's'\nservice.app.command = '/usr/bin/python3 -S app.py'");
    let output = dir.command(&["run", "s.toml", "--trace", "trace"]).env("SEEDBED_CPUID", trap).output();
    has(&CommandOutput::from(output.expect("seedbed should start")).exits(1).out, &["status 0"]);
    dir.read("trace").lines().filter_map(|line| Some(line.split_once("prints seen ")?.1.to_owned())).collect()
}

#[test]
fn breakpoints_reach_a_library_and_the_loader_of_a_child() {
    const LIBRARY: &str = "#include <cpuid.h>
        int brand(void) { int a, b, c, d; __cpuid(0x80000002, a, b, c, d); return a; }";
    const SCRIPT: &str = "import ctypes, os, sys
print('seen', ctypes.CDLL(sys.path[0] + '/brand.so').brand().to_bytes(4, 'little').decode())
print('seen', os.popen('getconf LEVEL3_CACHE_SIZE').read())";
    let Some(dir) = dir("machine-library", &["cc"]) else { return };
    dir.write("brand.c", LIBRARY);
    let status =
        Command::new("cc").args(["-shared", "brand.c", "-o", "brand.so"]).current_dir(&dir.0).status();
    assert!(status.expect("cc should start").success());
    assert_eq!(seen_by(&dir, SCRIPT, "breakpoints"), ["Seed", "8388608"]);
}

#[test]
fn extra_calls_shift_no_draw_of_another_thread() {
    // The CPU time of a thread is the sum of its calls' delays.
    const SCRIPT: &str = "import os, time
if os.fork() == 0:
    for _ in range(EXTRA):
        os.urandom(8)
        os.system('true')
    os._exit(0)
time.sleep(1)
if os.fork() == 0:
    print('seen', os.urandom(8).hex(), open('/dev/urandom', 'rb').read(8).hex(), time.thread_time_ns())
    os._exit(0)
time.sleep(1)
print('seen', os.urandom(8).hex())";
    let Some(dir) = dir("machine-draws", &[]) else { return };
    let [without, with] = ["0", "3"].map(|extra| seen_by(&dir, &SCRIPT.replace("EXTRA", extra), "cpu"));
    assert_eq!(without, with);
    assert!(!with[0].contains(&with[1]), "two processes should get different bytes: {with:?}");
}
