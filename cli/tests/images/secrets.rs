//! The values of variables stay out of all that a sweep saves.

use std::process::Command;

use serde_json::json;

use super::{TestImage, dir, write};
use crate::binaries::has;
use crate::command::{CommandOutput, TestDir};

/// Each value that must not be saved has `s3cr3t` in it.
const VARIABLES: [(&str, &str); 5] = [
    ("PASSED", "passed-s3cr3t"),
    ("WORD", "it is {id} s3cr3t"),
    ("FLAGS", "-a 'b-s3cr3t c'"),
    ("INNER", "inner-s3cr3t"),
    ("FIXED", "yes"),
];

const SERVICES: &str = r#"
  job:
    image: box
    command: /check "$$${WORD}" ${FLAGS} {${DOT}}
    env_file: vars
    environment: [PASSED, "URL=db://${PASSED}@host", FIXED]
    healthcheck: {test: "test '${WORD}'"}
    post_start: [{command: [sh, -c, ": ${INNER}"]}]"#;

/// It fails late, and only if each value has arrived. No value is written in it, because a bundle holds it.
const CHECK: &str = r#"
S=s3cr; S=${S}3t
[ "$1|$2|$3|$4" = "\$it is {id} $S|-a|b-$S c|{dot-$S}" ] || exit 0
[ "$URL|$OF_FILE|$FIXED" = "db://passed-$S@host|file-$S inner-$S|yes" ] || exit 0
echo "$PASSED" >/home/app/file
sleep 0.5
echo "fatal: $FIXED, $PASSED and ${OF_FILE#* }"
exit 1"#;

/// Prints the files of a folder, with all that is packed in bundles and reports.
const UNPACK: &str = r#"
import base64, gzip, pathlib, re, sys
for path in filter(pathlib.Path.is_file, pathlib.Path(sys.argv[1]).rglob('*')):
    data = path.read_bytes()
    parts = map(base64.b64decode, re.findall(rb'H4sI[\w+/=]+', data)) if path.suffix == '.html' else []
    for part in [data, *parts]:
        sys.stdout.buffer.write(gzip.decompress(part) if part[:2] == b'\x1f\x8b' else part)"#;

fn saved_in(dir: &TestDir, folder: &str) -> String {
    let output = Command::new("/usr/bin/python3").args(["-c", UNPACK]).arg(dir.0.join(folder)).output();
    let output = output.expect("Python should start");
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    String::from_utf8_lossy(&output.stdout).into_owned()
}

fn with(dir: &TestDir, variables: &[(&str, &str)], line: &str) -> CommandOutput {
    let mut command = dir.command(&Vec::from_iter(line.split(' ')));
    command.envs(variables.iter().copied()).output().expect("seedbed should start").into()
}

fn project(name: &str) -> Option<TestDir> {
    let dir = dir(name)?;
    let sleep = std::fs::read("/bin/sleep").expect("the host should have `sleep`");
    TestImage::new().with_shell().file("bin/sleep", sleep).file("check", format!("#!/bin/sh{CHECK}")).save(
        &dir,
        "box",
        json!({}),
    );
    write(&dir, SERVICES, "budget.time = '1s'");
    dir.write(".env", "DOT=dot-s3cr3t");
    dir.write("vars", "OF_FILE=file-s3cr3t ${INNER}");
    Some(dir)
}

#[track_caller]
fn assert_withheld(text: &str) {
    let found = text.lines().find(|line| line.contains("s3cr3t"));
    assert_eq!(found, None);
}

fn first_file(output: &CommandOutput, ending: &str) -> String {
    let text = format!("{} {}", output.out, output.err);
    text.split([' ', '\n', '"']).find(|word| word.ends_with(ending)).expect(&text).to_owned()
}

#[test]
fn a_replay_has_the_names_of_variables_and_reads_their_values_again() {
    let Some(dir) = project("secrets") else { return };
    let line = "sweep s.toml --seeds 0..1 --resume --pack --json --report runs/r.html --junit runs/j.xml";
    let sweep = with(&dir, &VARIABLES, line).exits(1);
    has(&sweep.out, &["fatal: yes, ${PASSED} and ${INNER}"]);
    assert_withheld(&format!("{}{}{}", sweep.out, sweep.err, saved_in(&dir, "runs")));

    let [replay, bundle] = [".json", ".bundle"].map(|ending| first_file(&sweep, ending));
    has(&dir.line(&format!("replay {replay}")).exits(2).err, &["with {env-PASSED} = your PASSED"]);
    for file in [&replay, &bundle] {
        let line = format!("replay {file} --allow-commands");
        has(&with(&dir, &VARIABLES, &line).exits(1).out, &["reproduced"]);
        has(&with(&dir, &VARIABLES[..3], &line).exits(2).err, &["not set: FIXED, INNER", "export them"]);
    }
    let other = [&VARIABLES[..4], &[("FIXED", "no")]].concat();
    let again = format!("replay {replay} --allow-commands");
    has(&with(&dir, &other, &again).exits(4).out, &["a variable or the code has changed"]);
    let resumed = |variables| with(&dir, variables, line).json()["known"].clone();
    assert_eq!([resumed(&VARIABLES), resumed(&other)], [1, 0]);

    std::fs::remove_file(dir.0.join(".env")).expect("the file should exist");
    has(&with(&dir, &VARIABLES, &again).exits(2).err, &["not set: DOT"]);
}

#[test]
fn shards_read_the_variables_of_their_own_process() {
    let Some(dir) = project("secret-shards") else { return };
    with(&dir, &VARIABLES, "sweep plan s.toml --seeds 0..1 --out shards").exits(0);
    assert_withheld(&dir.read("shards/plan.json"));
    has(&with(&dir, &VARIABLES[1..], "sweep shard shards --index 0").exits(2).err, &["not set: PASSED"]);
    has(&with(&dir, &VARIABLES, "sweep shard shards --index 0").exits(0).out, &["1 violation"]);
    assert_withheld(&saved_in(&dir, "shards/rows"));
}

#[test]
fn a_value_is_saved_on_request_or_with_a_warning() {
    let Some(dir) = project("saved-variables") else { return };
    write(&dir, &format!("{SERVICES}\n    hostname: $PASSED"), "budget.time = '1s'");
    has(&with(&dir, &VARIABLES, "run s.toml").exits(1).err, &["will hold the value of `PASSED`"]);
    let sweep = with(&dir, &VARIABLES, "sweep s.toml --seeds 0..1 --set save-variables='*'").exits(1);
    assert!(!sweep.err.contains("will hold"), "{}", sweep.err);
    let replay = dir.line(&format!("replay {} --allow-commands", dir.only_file("runs"))).exits(1);
    has(&replay.out, &["reproduced", "fatal: yes, passed-s3cr3t"]);
}

#[test]
fn configs_and_secrets_without_files_are_written_and_their_variables_withheld() {
    let Some(dir) = project("written-configs") else { return };
    let services = r#"
  job: {image: box, command: /new/start, configs: [{source: start, target: /new/start}], secrets: [token]}
configs:
  start:
    content: |
      #!/bin/sh
      read token </run/secrets/token
      sleep 0.5
      echo "fatal: {id} $$token ${INNER} $${#token}"; exit 1
secrets: {token: {environment: PASSED}}"#;
    write(&dir, services, "budget.time = '1s'");
    let sweep = with(&dir, &VARIABLES, "sweep s.toml --seeds 0..1").exits(1);
    let replay = format!("replay {} --allow-commands", first_file(&sweep, ".json"));
    has(&with(&dir, &VARIABLES, &replay).exits(1).out, &["fatal: {id} ${PASSED} ${INNER} 13"]);
    assert_withheld(&saved_in(&dir, "runs"));
}
