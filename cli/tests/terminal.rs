//! What a person sees in a terminal: help, progress, widths, and the remedies for mistakes.

use crate::command::{IMPOSSIBLE, ROOT, SCENARIO, TestDir};
use crate::views::EXPLORE;

#[test]
fn help_groups_the_commands_and_fits_80_columns() {
    let dir = TestDir::new("terminal-help");
    let help = dir.line("--help").exits(0).out;
    assert!(
        help.contains("\nJudge histories:\n  check  ") && help.contains("\nExamples:\n  seedbed run "),
        "{help}"
    );
    assert!(help.lines().all(|line| line.chars().count() <= 80), "{help}");
    assert_eq!(dir.line("help").exits(0).out, help);
    assert_eq!(dir.line("").exits(2).err, help);
    for command in ["check", "replay", "sweep"] {
        let help = dir.line_within(80, &format!("{command} --help")).exits(0).out;
        assert_eq!(help.lines().find(|line| line.chars().count() > 80), None);
    }
}

#[test]
fn steps_of_a_counterexample_are_sentences_of_one_line() {
    let dir = TestDir::new("terminal-steps");
    let out = dir.line_within(80, EXPLORE).out;
    assert!(out.lines().all(|line| line.chars().count() <= 80), "{out}");
    assert!(out.contains("  n2 receives request-vote e1 last=0@e0 from n1 → follower e1\n"), "{out}");
    assert!(out.contains("  n1 completes its oldest write\n"), "{out}");
}

#[test]
fn summaries_and_lists_fit_80_columns_and_keep_their_words() {
    let dir = TestDir::new("terminal-width");
    dir.write("saved.json", dir.read(&format!("{ROOT}replays/ack-before-fsync.json")));
    let failing = format!("--set {IMPOSSIBLE} --set net.loss=0.01 --set cluster.engine=btree-rollback");
    let run = format!("run small.toml {failing}");
    let sweep = format!("sweep small.toml --seeds 0 --verbose {failing}");
    for line in ["list", "replay saved.json", &run, &sweep] {
        let whole = dir.line(line).out;
        let folded = dir.line_within(80, line).out;
        assert!(whole.lines().any(|line| line.chars().count() > 80), "{whole}");
        assert_eq!(folded.lines().find(|line| line.chars().count() > 80), None, "{folded}");
        // The numbers include real times.
        let words =
            whole.split_whitespace().filter(|word| word.len() > 4 && !word.contains(char::is_numeric));
        for word in words {
            assert!(folded.contains(word), "`{word}` is missing in:\n{folded}");
        }
    }
    let folded = dir.line_within(80, &run).out;
    let (_, command) = folded.split_once("reproduce:  seedbed ").expect("the run should fail");
    assert_eq!(dir.line(&command.replace("\\\n", "")).field("digest"), dir.line(&run).field("digest"));
}

#[test]
fn file_of_another_kind_gets_one_error_that_names_its_command() {
    let dir = TestDir::new("terminal-kinds");
    dir.line(&format!("sweep small.toml --seeds 0 --set {IMPOSSIBLE}")).exits(1);
    dir.write("saved", dir.read(&dir.only_file("runs")));
    dir.line("run small.toml --history h.jsonl").exits(0);
    let replay = |wanted| {
        format!(
            "error: saved: this is a replay, not a {wanted}\n  help: repeat it with `seedbed replay saved`\n"
        )
    };
    for command in ["run", "sweep --seeds 0", "hunt", "budget", "compare --vary net.loss=0", "new - --from"] {
        assert_eq!(dir.line(&format!("{command} saved")).exits(2).err, replay("scenario"), "{command}");
    }
    assert_eq!(dir.line("check saved").exits(2).err, replay("history"));
    for (command, file) in [("replay", "small.toml"), ("explain", "small.toml"), ("play", "quickstart")] {
        assert_eq!(
            dir.line(&format!("{command} {file}")).exits(2).err,
            format!(
                "error: {file}: this is a scenario, not a replay\n  help: run it with `seedbed run {file}`\n"
            )
        );
    }
    assert!(dir.line("run h.jsonl").exits(2).err.ends_with("judge it with `seedbed check h.jsonl`\n"));
}

#[test]
fn bare_number_of_seeds_gets_a_warning() {
    let dir = TestDir::new("terminal-seeds");
    let warning = "warning: `100` names one seed, not 100 seeds\n  help: write 0..100 for 100 seeds, or 100..101 for this one\n";
    for command in ["sweep", "budget", "sweep plan --out shards"] {
        assert_eq!(dir.line(&format!("{command} small.toml --seeds 100")).exits(0).err, warning, "{command}");
    }
    for seeds in ["0", "100..101"] {
        assert_eq!(dir.line(&format!("sweep small.toml --seeds {seeds}")).exits(0).err, "");
    }
    dir.write("seedbed.toml", "seeds = \"100\"");
    assert!(dir.line("sweep small.toml").exits(0).err.starts_with(warning));
}

#[test]
fn time_beyond_the_end_of_the_run_gets_a_warning() {
    let dir = TestDir::new("terminal-window");
    dir.write("late.toml", format!("{SCENARIO}[[expect]]\nname = \"calm\"\nthat = \"elections <= 9\"\n"));
    let warning = |set: &str| dir.line(&format!("run late.toml --set {set}")).exits(0).err;
    assert_eq!(warning("expect.calm.until=4s"), "");
    for (set, what, key) in [
        ("expect.calm.until=5s", "the window of `calm` ends at 5s", "until"),
        ("expect.calm.from=4s", "the window of `calm` begins at 4s", "from"),
        ("fault.outage.at.max=9s", "the fault `outage` may strike as late as 9s", "at"),
    ] {
        let err = warning(set);
        assert!(err.starts_with(&format!("warning: small: {what}, but the run ends at 4s\n")), "{err}");
        assert!(err.ends_with(&format!("lower `{key}`, or lengthen `budget.time`\n")), "{err}");
    }
    let until =
        |time| dir.line(&format!("replay @replays/ack-before-fsync.json --until {time}")).exits(0).err;
    assert!(until("9s").starts_with("warning: --until 9s is beyond the run's end"), "{}", until("9s"));
    assert_eq!(until("1ms"), "");
}

/// Runs a command on a pseudo-terminal until it prints `awaited` or ends. Returns `None` without util-linux's `script`.
#[cfg(target_os = "linux")]
fn on_a_terminal(dir: &TestDir, line: &str, awaited: &str) -> Option<String> {
    use std::io::{BufRead, BufReader};
    use std::process::{Command, Stdio};

    let line = format!("stty cols 80 rows 24; exec '{}' {line}", env!("CARGO_BIN_EXE_seedbed"));
    let mut script = Command::new("script");
    script.args(["-qc", &line, "/dev/null"]).current_dir(&dir.0).env("TERM", "xterm").env_remove("NO_COLOR");
    let mut script = script.stdin(Stdio::piped()).stdout(Stdio::piped()).spawn().ok()?;
    let mut seen = String::new();
    for part in BufReader::new(script.stdout.take()?).split(b'\r').map_while(Result::ok) {
        seen += &String::from_utf8_lossy(&part);
        if seen.contains(awaited) {
            break;
        }
    }
    // The command then loses its terminal, and ends with SIGHUP.
    script.kill().and_then(|()| script.wait()).expect("`script` should end");
    Some(seen)
}

#[test]
#[cfg(target_os = "linux")]
fn long_run_and_shrinking_show_progress_on_a_terminal() {
    let dir = TestDir::new("terminal-progress");
    for (line, awaited) in [
        ("run small.toml --set budget.time=10h --timeout 20s", " of 10.0 h, "),
        ("shrink kv/one-partition --bug read-without-quorum --seed 16", " runs, down to "),
    ] {
        let Some(seen) = on_a_terminal(&dir, line, awaited) else { return };
        assert!(seen.contains(awaited) && !seen.contains("0/0") && !seen.contains("0.00 us of"), "{seen}");
    }
}

#[test]
fn times_and_values_are_rounded_for_people_and_exact_in_json() {
    let ran = TestDir::new("terminal-words").line("replay @replays/read-without-quorum.json --json").exits(1);
    assert!(ran.err.contains("reproduced  Not linearizable\n"), "{}", ran.err);
    assert!(ran.err.contains("  > 0.944 s to 0.945 s c3 op2 get(k00): \"c3.1\"\n"), "{}", ran.err);
    assert!(ran.out.contains(r#"returned \"c3.1 \" at 0.94"#), "{}", ran.out);
}
