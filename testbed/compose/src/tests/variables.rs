//! Variables and env files.

use super::{file, only_problem, project, read_beside, warnings};
use crate::limits::MIB;

fn environment(lines: &str, files: &[(&str, &str)]) -> Vec<String> {
    let project = read_beside(&file(lines), files).unwrap();
    project.services[0].environment.iter().map(|(name, value)| format!("{name}={value}")).collect()
}

#[test]
fn operators_tell_empty_from_unset() {
    for (written, expected) in [
        ("$SET.${SET} $$SET $1 $", "set.set $SET $1 $"),
        ("${SET:-x},${EMPTY:-x},${EMPTY-x},${UNSET-x}", "set,x,,x"),
        ("${SET:+x},${EMPTY:+x},${EMPTY+x},${UNSET+x}", "x,,x,"),
        ("${SET:?x},${EMPTY?x}", "set,"),
        ("${UNSET:-${SET}},${SET:-${UNSET?}},${SET:-{a}}", "set,set,set"),
    ] {
        assert_eq!(environment(&format!("environment: {{A: '{written}'}}"), &[]), [format!("A={expected}")]);
    }
}

#[test]
fn unset_variable_warns_once() {
    let project = project(&file("user: $UNSET${UNSET}${OTHER-}$EMPTY"));
    assert_eq!(warnings(&project), ["the variable `UNSET` is not set, and counts as empty"]);
    assert_eq!(project.services[0].user, None);
}

#[test]
fn sources_of_variables_have_an_order() {
    let files = [(".env", "SET=lost\nDOT=$SET"), ("one", "A=1\nB=1\nC=1"), ("two", "B=${B}2")];
    let lines = "env_file: [one, two, {path: absent, required: false}]\nenvironment: [A=own, C, DOT, SET]";
    assert_eq!(environment(lines, &files), ["A=own", "B=12", "DOT=set", "SET=set"]);
}

#[test]
fn variable_wins_over_the_written_name() {
    let text = file("user: $COMPOSE_PROJECT_NAME") + "name: A.$SET";
    assert_eq!(project(&text).services.remove(0).user.unwrap().value, "aset");
    assert_eq!(read_beside(&text, &[(".env", "COMPOSE_PROJECT_NAME=b")]).unwrap().name, "b");
}

#[test]
fn env_file_has_quotes_and_comments() {
    for (written, expected) in [
        ("\u{feff}# note\r\nexport A = b#c # note\r\n", "A=b#c"),
        (r#"A="\"\n\$SET $SET\d" # note"#, "A=\"\n$SET set\\d"),
        ("A: '$SET\n\\''", "A=$SET\n'"),
        ("UNSET\nSET", "SET=set"),
    ] {
        assert_eq!(environment("env_file: vars", &[("vars", written)]), [expected]);
    }
    assert_eq!(environment("env_file: [{path: vars, format: raw}]", &[("vars", "A='$B'")]), ["A='$B'"]);
}

#[test]
fn problems_of_an_env_file_name_their_lines() {
    let text = file("env_file: vars");
    let problems = read_beside(&text, &[("vars", "A='1\n2'\nB C=3\n\nD=${\nE='e'e\nF=\"")]).unwrap_err();
    assert_eq!(problems.len(), 4);
    for (problem, line) in problems.into_iter().zip([3, 5, 6, 7]) {
        assert!(problem.message.contains(&format!("vars:{line}: ")), "{problem:?}");
        assert_eq!(&text[problem.span], "vars");
    }
}

#[test]
fn env_files_have_limits() {
    let doubling = format!("A=a\n{}", "A=$A$A\n".repeat(25));
    only_problem(read_beside(&file(""), &[(".env", &doubling)]), "more than 16 MiB");
    only_problem(read_beside(&file(""), &[(".env", &"#".repeat(MIB + 1))]), "larger than 1 MiB");
}

#[test]
fn each_use_of_a_secret_counts() {
    let uses: Vec<_> = (0..200).map(|index| format!("{{source: a, target: {index}}}")).collect();
    let declaration = format!("secrets: {{a: {{file: {}}}}}", "a".repeat(100_000));
    let text = file(&format!("secrets: [{}]", uses.join(", "))) + &declaration;
    only_problem(read_beside(&text, &[]), "more than 16 MiB");
}
