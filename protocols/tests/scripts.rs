//! Golden scripts: each file in `testscripts/PROTOCOL` is a test case of commands and their output (`docs/reference/scripts.md`).
//! `UPDATE_GOLDENFILES=1 cargo test` rewrites the outputs. Review the diff.

use std::fs;
use std::path::{Path, PathBuf};

use script::{PROTOCOLS, Protocol, Runner, Setting, play};

fn folder() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("testscripts")
}

fn setting(protocol: &'static Protocol) -> Setting<'static> {
    Setting { protocol, bug: None, monitors: &[] }
}

#[test]
fn both_script_runners_reproduce_the_output_of_every_golden_script() {
    for protocol in PROTOCOLS {
        let files = fs::read_dir(folder().join(protocol.name));
        let files =
            files.unwrap_or_else(|error| panic!("cannot list testscripts/{}: {error}", protocol.name));
        let mut paths: Vec<_> =
            files.map(|file| file.expect("listing the scripts should succeed").path()).collect();
        paths.sort();
        assert!(!paths.is_empty(), "{} has no golden scripts", protocol.name);
        for path in paths {
            // Print the path first: a panic inside a replica does not name the script.
            println!("{}", path.display());
            goldenscript::run(&mut Runner::new(setting(protocol)), &path)
                .unwrap_or_else(|error| panic!("{error}"));
            let golden = fs::read_to_string(&path).expect("the golden script should be readable");
            let played = play(setting(protocol), &golden).text.unwrap_or_else(|error| panic!("{error}"));
            assert_eq!(played, golden, "`play` and goldenscript differ on {}", path.display());
        }
    }
}

/// Asserts that `play` and goldenscript give the same text or the same error. Returns whether the script ran.
fn assert_play_matches_goldenscript(script: &str) -> bool {
    let setting = setting(Protocol::named("solo").expect("solo should be a built-in protocol"));
    // The two parsers use different wording for syntax errors, so compare only that both report one.
    let comparable =
        |error: String| if error.starts_with("parse error") { "parse error".to_owned() } else { error };
    let expected = goldenscript::generate(&mut Runner::new(setting), script);
    let played = play(setting, script).text.map_err(|error| comparable(error.to_string()));
    assert_eq!(
        played,
        expected.map_err(|error| comparable(error.to_string())),
        "`play` and goldenscript should give the same result for {script:?}"
    );
    played.is_ok()
}

#[test]
fn builtin_script_runner_matches_goldenscript_on_every_syntax_form() {
    for commands in [
        "( propose 1 a ) # silent\n\t// indented comment\n\nstatus\t",
        "label: propose 1 a\n(label:[tag] ! nonsense)\n'two words': status [a,b c]",
        r#"propose 1 x= y=1 "k 1"='' a-b.c/d@e _ "\"\'\\\0\n\r\t\x41\u{e9}é""#,
        "!read \"two\n\nparagraphs\"",
        "label: !read \"two\nlines\"",
        "> sta\\\ntus",
        "read 1\n---\n\nread 1\n---\nstale\noutput\n\n\nread 1",
    ] {
        for ending in ["---", "---\nstale", "---\nstale\n\n# trailing comment"] {
            let script = format!("cluster nodes=1\n{commands}\n{ending}");
            assert!(assert_play_matches_goldenscript(&script), "the script should run: {script:?}");
            // Skip the CRLF check for scripts with labels. On a CRLF script with a label, goldenscript prints a stray
            // empty line and `play` does not.
            if !commands.contains("label:") {
                assert_play_matches_goldenscript(&script.replace('\n', "\r\n"));
            }
        }
    }
}

#[test]
fn builtin_script_runner_matches_goldenscript_on_all_short_token_sequences() {
    const TOKENS: [&str; 14] =
        ["status", " ", "\n", "(", ")", "!", ":", "=", "\"", "\\", "[a]", ">", "#", "---"];
    let mut lines = vec![String::new()];
    let mut scripts_run = 0;
    for _ in 0..4 {
        lines = lines.iter().flat_map(|line| TOKENS.map(|token| format!("{line}{token}"))).collect();
        let script = |line| format!("cluster nodes=1\n{line}\n---\n");
        scripts_run += lines.iter().filter(|line| assert_play_matches_goldenscript(&script(*line))).count();
    }
    assert!(scripts_run > 1000, "only {scripts_run} of the generated scripts were valid");
}

#[test]
fn syntax_errors_name_line_and_column() {
    for (command, error) in [
        ("propose 1 a,b", "column 12: expected the end of the line, or quotes around this argument"),
        ("propose 1 \"é\" \"a", "column 15: expected a closing quote for this string"),
        ("propose 1 \"\\q\"", "column 12: expected a valid escape"),
        ("(status", "column 8: expected `)`"),
        (" status", "column 1: expected a command"),
    ] {
        let script = format!("cluster nodes=1\n---\nok\n\n{command}\n---\n");
        let message =
            play(setting(&PROTOCOLS[0]), &script).text.expect_err("the script should not parse").to_string();
        assert!(message.starts_with(&format!("parse error at line 5 {error}:\n{command}\n")), "{message}");
    }
}

/// `courses.tsv` pairs scripts with planted bugs. Each script's output must change with its bug, and only with it.
#[test]
fn each_planted_bug_changes_the_output_of_its_test_script() {
    let table = fs::read_to_string(folder().join("courses.tsv")).expect("courses.tsv should be readable");
    let mut tested = Vec::new();
    for fields in table.lines().skip(1).map(|line| line.split('\t').collect::<Vec<_>>()) {
        let [_, case, name, script, bug] = fields[..] else {
            panic!("a line of courses.tsv should have five fields: {fields:?}")
        };
        // Skip the scripts of services, such as Percolator: they have their own commands and tests.
        let Some(protocol) = Protocol::named(name) else { continue };
        let text = fs::read_to_string(folder().join(name).join(script));
        let text = text.unwrap_or_else(|error| panic!("{case}: cannot read {script}: {error}"));
        let matches_golden =
            |bug| play(Setting { bug, ..setting(protocol) }, &text).text.is_ok_and(|played| played == text);
        if bug != "-" {
            let planted = bug.parse().expect("courses.tsv should name a known bug");
            assert!(!matches_golden(Some(planted)), "{case}: {script} does not detect the bug {bug}");
        }
        assert!(matches_golden(None), "{case}: {script} differs from its golden output without a bug");
        tested.push(name);
    }
    assert!(
        tested.contains(&"raft") && tested.contains(&"zab"),
        "courses.tsv should list Raft and ZAB scripts"
    );
}
