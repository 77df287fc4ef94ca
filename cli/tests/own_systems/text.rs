//! A program's text commands neither a terminal nor the runner of GitHub Actions.

use super::scenario;
use crate::binaries::has;
use crate::command::{CommandOutput, TestDir};

/// At 60 columns, one of the long line's commands is folded to the start of a line.
const SCRIPT: &str = r#"
echo '::add-mask::guest'
echo 'an error ##[warning]guest'
echo "an error $(for i in 1 2 3 4 5 6 7 8; do printf '::notice::guest '; done)"
printf 'a \302\233 b\n' >&2
exit 1"#;

fn on_github(dir: &TestDir, line: &str) -> CommandOutput {
    let mut command = dir.command(&Vec::from_iter(line.split(' ')));
    command.env("GITHUB_ACTIONS", "true").env("COLUMNS", "60");
    command.output().expect("seedbed should start").into()
}

#[track_caller]
fn assert_harmless(text: &str) {
    let is_ours = |line: &&str| line.starts_with("::error file=") || line.starts_with("::warning file=");
    let mut lines = text.lines().filter(|line| !is_ours(line));
    assert!(!lines.any(|line| line.trim_start().starts_with("::")) && !text.contains("##["), "{text}");
    assert!(!text.contains(|letter: char| letter.is_control() && !"\n\t".contains(letter)), "{text:?}");
}

#[test]
fn no_line_of_a_program_becomes_a_workflow_command() {
    let Some(dir) = scenario("workflow", "test.run = 'sh say.sh'") else { return };
    dir.write("say.sh", SCRIPT);
    let sweep = on_github(&dir, "sweep s.toml --seeds 0..1 --jobs 1").exits(1);
    has(&sweep.out, &["::error file=s.toml,line=1,title=test/run", "::add-mask::guest"]);
    assert_harmless(&(sweep.out + &sweep.err));
    let replay = format!("{} --allow-commands", dir.only_file("runs"));
    for line in [
        "run s.toml --trace /dev/stderr".to_owned(),
        "sweep s.toml --seeds 0..1 --json=lines".to_owned(),
        format!("replay {replay}"),
        format!("replay {replay} --until 9ms --shell test -c .\t/run/seedbed/3/2/1/here/say.sh"),
        format!("shrink {replay} --max-runs 1"),
    ] {
        let output = on_github(&dir, &line);
        let text = output.out + &output.err;
        has(&text, &["guest"]);
        assert_harmless(&text);
    }
    let json = on_github(&dir, "run s.toml --json").exits(1);
    has(&json.json().to_string(), &["an error ##[warning]guest"]);
    assert_harmless(&(json.out + &json.err));
}

#[test]
fn a_trace_escapes_the_control_characters_of_a_file_name() {
    let Some(dir) = scenario("escapes", "test.run = 'sh make.sh'") else { return };
    dir.write("make.sh", r#"echo x >"$(printf 'a\033[2J\n::error::b')"; sync; exit 1"#);
    dir.line("sweep s.toml --seeds 0..1").exits(1);
    let replay = format!("replay {} --allow-commands", dir.only_file("runs"));
    has(&dir.line(&format!("{replay} --trace t")).exits(1).out, &["reproduced"]);
    assert_harmless(&dir.read("t"));
    has(&dir.read("t"), &[r"Create a\u{1b}[2J\n::error::b"]);
}
