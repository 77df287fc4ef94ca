//! YAML, its spans and its limits.

use super::{file, only_problem, project, read_beside, service};
use crate::limits::MIB;

#[test]
fn spans_count_bytes() {
    let lines =
        file("# ü\nx-note: |\n  日本語\ncommand: [\né\n]\nuser: 'ß'\nentrypoint:\n- a\n- b\nhostname: h");
    let text = format!("\u{feff}{}", lines.replace('\n', "\r\n"));
    let app = project(&text).services.remove(0);
    assert_eq!(&text[app.name.span], "app");
    assert_eq!(&text[app.command.unwrap().span], "[\r\n    é\r\n    ]");
    assert_eq!(&text[app.user.unwrap().span], "'ß'");
    assert!(text[app.entrypoint.unwrap().span].ends_with("- b"));
}

#[test]
fn own_keys_and_earlier_merges_win() {
    let app = service("x-a: &a {user: a, hostname: a}\n<<: [*a, {hostname: b, working_dir: b}]\nuser: own");
    assert_eq!(
        [app.user, app.hostname, app.working_folder].map(|text| text.unwrap().value),
        ["own", "a", "b"]
    );
}

#[test]
fn brackets_and_quotes_need_no_indentation() {
    for command in ["[\na,\n'b'\n]", "[\n  'a', 'b'\n]", "\"a\nb\n\"", "'''a''\nb'"] {
        assert_eq!(service(&format!("command: {command}")).command.unwrap().value, ["a", "b"]);
    }
}

#[test]
fn loose_indentation_hides_no_later_mistake() {
    let text = file("command: [\na]\nuser: @b");
    let problem = only_problem(read_beside(&text, &[]), "near line 5");
    assert_eq!(&text[problem.span.start..], "@b\n");
}

#[test]
fn unquoted_numbers_are_printed_again() {
    let command =
        service("command: [1.50, '1.50', !!str 1.0, 017, 0x1F, -1_000, 1e6, True, no, 1.2.3]").command;
    assert_eq!(command.unwrap().value.join(" "), "1.5 1.50 1.0 15 31 -1000 1e+06 true no 1.2.3");
}

#[test]
fn size_depth_and_aliases_have_limits() {
    let chain = |levels: usize, copies: usize| {
        let line = |level| format!("x-{0}: &a{0} [{1}]\n", level + 1, format!("*a{level},").repeat(copies));
        format!("x-0: &a0 a\n{}", (0..levels).map(line).collect::<String>())
    };
    for (lines, phrase) in [
        ("#".repeat(MIB), "larger than 1 MiB"),
        (format!("x-a:\n{}a", "- ".repeat(70)), "deeper than 64"),
        (chain(70, 1), "deeper than 64"),
        (chain(6, 8), "more than 16 MiB"),
        (format!("user: {}{}", "${A:-".repeat(70), "}".repeat(70)), "deeper than 64"),
    ] {
        only_problem(read_beside(&file(&lines), &[]), phrase);
    }
}
