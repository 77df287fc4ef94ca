//! Finds checks in a test's scripts whose results never reach an exit status.
//!
//! It reads only lines and words, so it gives only warnings.

use std::collections::BTreeSet;
use std::fs;
use std::path::Path;

use crate::spec::CommandSpec;

/// The languages other than the shell's, by their extensions.
const LANGUAGES: [&str; 3] = ["py", "js", "rb"];
/// A module with one of these words may fail a test on purpose.
const CHECK_WORDS: [&str; 7] = ["assert", "exit", "Exit", "abort", "always", "unreachable", "expect("];
/// In the script itself, these words do so too. In a module, they mostly report a broken connection.
const ERROR_WORDS: [&str; 4] = ["raise", "throw", "check=", "check_"];
const OPERATORS: [&str; 7] = ["==", "!=", "<=", ">=", " < ", " > ", " not in "];
/// The shell's commands that succeed whatever they are given.
const SUCCESSES: [&str; 5] = ["echo", "printf", "true", ":", "sleep"];
/// These do so at the end of a pipe.
const FILTERS: [&str; 9] = ["cat", "cut", "head", "sort", "tail", "tee", "tr", "uniq", "wc"];
/// These only give a status, so a line with nothing else has no other purpose.
const COMPARISONS: [&str; 6] = ["[ ", "[[ ", "test ", "grep -q", "cmp ", "diff "];
/// The status of a comparison may reach the caller through a line that begins with one of these.
const BLOCK_WORDS: [&str; 11] = ["}", ")", ";;", "fi", "done", "esac", "else", "elif", "then", "do", "exit"];

/// A warning and its remedy.
type Warning = (String, &'static str);

/// Reads the scripts that the test's commands name.
pub(super) fn warnings(commands: &CommandSpec) -> BTreeSet<Warning> {
    let Some(test) = &commands.test else { return BTreeSet::new() };
    // A load need not check anything, and a history is checked after its script.
    let roles = [(&test.first, false), (&test.run, false), (&test.finally, test.history.is_none())];
    let mut warnings = BTreeSet::new();
    for (texts, is_verdict) in roles {
        // With `sh -e`, each comparison counts.
        for text in texts.iter().filter(|text| !text.contains(" -e")) {
            let words = text.split([' ', '\n', '\'', '"']).map(|word| word.trim_start_matches("{here}/"));
            warnings.extend(words.filter_map(|name| of_script(&commands.folder, name, is_verdict)));
            if is_verdict && let Some(script) = inline_script(text) {
                warnings.extend(of_shell("test.finally", script, true));
            }
        }
    }
    warnings
}

/// The quoted script of `sh -c`.
fn inline_script(command: &str) -> Option<&str> {
    let (shell, quoted) = command.trim().split_once(" -c ")?;
    let script = ['\'', '"'].iter().find_map(|quote| quoted.strip_prefix(*quote)?.strip_suffix(*quote))?;
    ["sh", "bash", "dash"].contains(&shell.rsplit('/').next()?).then_some(script)
}

fn of_script(folder: &Path, name: &str, is_verdict: bool) -> Option<Warning> {
    let (_, extension) = name.rsplit_once('.').filter(|(_, it)| *it == "sh" || LANGUAGES.contains(it))?;
    let path = folder.join(name);
    let script = fs::read_to_string(&path).ok()?;
    if extension == "sh" {
        return of_shell(name, &script, is_verdict);
    }
    if let Some(line) = unread_future(&script) {
        let what = format!("the tasks in line {line} of `{name}` cannot fail the test");
        return Some((what, "read their results, which hold their exceptions"));
    }
    if returns_status_in_vain(&script) {
        let what = format!("the result of `main()` in `{name}` cannot fail the test");
        return Some((what, "exit with it"));
    }
    if is_verdict && let Some(line) = unchecked_wait(&script) {
        let what =
            format!("the test passes even if the loop in line {line} of `{name}` runs out of attempts");
        return Some((what, "check the result after the loop"));
    }
    let module = |word: &str| fs::read_to_string(path.with_file_name(format!("{word}.{extension}"))).ok();
    let what = format!("no comparison in `{name}` can fail the test");
    (is_verdict && only_compares(&script, module)).then_some((what, "assert the result, or exit with it"))
}

fn of_shell(name: &str, script: &str, is_verdict: bool) -> Option<Warning> {
    if script.lines().map(str::trim).any(stops_at_errors) {
        return None;
    }
    if let Some(line) = lost_comparison(script, is_verdict) {
        let what = format!("the comparison in line {line} of `{name}` cannot fail the test");
        return Some((what, "begin the script with `set -e`, or add `|| exit 1`"));
    }
    let what = format!("`{name}` always exits with status 0");
    (is_verdict && always_succeeds(script))
        .then_some((what, "end it with a command that fails on a wrong result"))
}

/// The lines that are no comments, with their numbers.
fn statements(script: &str) -> impl Iterator<Item = (usize, &str)> {
    let lines = (1..).zip(script.lines().map(str::trim));
    lines.filter(|(_, line)| !line.is_empty() && !line.starts_with('#') && !line.starts_with("//"))
}

fn has_any(text: &str, words: &[&str]) -> bool {
    words.iter().any(|word| text.contains(word))
}

/// The number of a line that starts tasks in Python, whose exceptions stay in their futures.
fn unread_future(script: &str) -> Option<usize> {
    let has_checks = script.contains("concurrent.futures") && has_any(script, &["assert", "raise"]);
    if !has_checks || has_any(script, &[".result", ".exception("]) {
        return None;
    }
    // The iterator of `map` raises the exceptions, so only a bare call loses them.
    let is_bare_map =
        |line: &str| line.split_once(".map(").is_some_and(|(pool, _)| !pool.contains([' ', '(', '[', '=']));
    statements(script)
        .find(|(_, line)| line.contains(".submit(") || is_bare_map(line))
        .map(|(number, _)| number)
}

/// Whether a script ends with a call of `main`, whose status it drops.
fn returns_status_in_vain(script: &str) -> bool {
    let is_call = |line: &str| matches!(line.rsplit(':').next().map(str::trim), Some("main()" | "main();"));
    let mut lines = statements(script).map(|(_, line)| line);
    let has_status = lines.any(|line| has_any(line, &["return 1", "return 0 if", "return False"]));
    has_status && !has_any(script, &["exit", "Exit"]) && lines.last().is_some_and(is_call)
}

/// The number of the line of a last loop that polls a few times, and after which nothing checks.
fn unchecked_wait(script: &str) -> Option<usize> {
    let lines = Vec::from_iter(statements(script));
    let start = lines.iter().rposition(|(_, line)| line.starts_with("for ") && line.contains(" range("))?;
    let has_from = |index: usize, words: &[&str]| lines[index..].iter().any(|(_, line)| has_any(line, words));
    let success = start + lines[start..].iter().position(|(_, line)| line.contains("break"))?;
    // A branch `else` may call a function that fails, and a caller may check a result.
    let may_check =
        [&CHECK_WORDS[..], &ERROR_WORDS, &["else", "return"]].iter().any(|words| has_from(success, words));
    (has_from(start, &["sleep"]) && !may_check).then_some(lines[start].0)
}

/// Whether a script compares something, and has no way to fail on purpose. `module` reads a file beside it.
fn only_compares(script: &str, module: impl Fn(&str) -> Option<String>) -> bool {
    let lines = || statements(script).map(|(_, line)| line);
    let compares = lines().any(|line| has_any(line, &OPERATORS) && !line.contains("__name__"));
    let can_fail = lines().any(|line| has_any(line, &CHECK_WORDS) || has_any(line, &ERROR_WORDS));
    let imports = lines().filter(|line| has_any(line, &["import", "require"]));
    let names = imports.flat_map(|line| line.split(|it: char| !it.is_alphanumeric() && it != '_'));
    compares && !can_fail && !names.filter_map(module).any(|text| has_any(&text, &CHECK_WORDS))
}

/// A shell script's status is that of its last command, unless it exits earlier.
fn always_succeeds(script: &str) -> bool {
    let lines = Vec::from_iter(statements(script).map(|(_, line)| line).filter(|line| *line != "exit 0"));
    let may_leave = |line: &&str| {
        has_any(line, &CHECK_WORDS)
            || has_any(line, &["exec ", "source ", "pipefail"])
            || line.starts_with(". ")
    };
    let is_continued = lines.iter().rev().nth(1).is_some_and(|line| line.ends_with(['\\', '&', '|']));
    let Some(last) = lines.last().and_then(|line| line.rsplit("||").next()?.rsplit(';').next()) else {
        return false;
    };
    let (programs, command) = match last.rsplit_once('|') {
        Some((_, filter)) => (&FILTERS[..], filter),
        None => (&SUCCESSES[..], last),
    };
    let is_success = command.split_whitespace().next().is_some_and(|word| programs.contains(&word));
    is_success && !last.contains("&&") && !is_continued && !lines.iter().any(may_leave)
}

/// The number of the first line of a shell script whose comparison the next command overrides.
fn lost_comparison(script: &str, is_verdict: bool) -> Option<usize> {
    let commands = Vec::from_iter(statements(script));
    // Beside a real check, a comparison may well decide about a message alone.
    let has_no_check = is_verdict && !has_any(script, &CHECK_WORDS);
    let is_unused = |line: &str| is_bare_comparison(line) || has_no_check && only_prints(line);
    let is_lost = |pair: &&[(usize, &str)]| is_unused(pair[0].1) && overrides_status(pair[1].1);
    commands.windows(2).find(is_lost).map(|pair| pair[0].0)
}

fn stops_at_errors(line: &str) -> bool {
    let is_flag = |word: &str| word == "errexit" || word.starts_with('-') && word.contains('e');
    let sets_options = line.starts_with("set ") || line.starts_with("#!");
    sets_options && line.split([' ', ';']).any(is_flag) || line.starts_with("trap ") && line.ends_with("ERR")
}

fn is_bare_comparison(line: &str) -> bool {
    let goes_on = ["&&", "||", ";", ">", "|"].iter().any(|it| line.contains(it)) || line.ends_with('\\');
    COMPARISONS.iter().any(|start| line.starts_with(start)) && !goes_on
}

fn only_prints(line: &str) -> bool {
    let halves = line.split_once(" && echo ");
    halves.is_some_and(|(test, message)| is_bare_comparison(test) && !has_any(message, &["&&", ";", ">"]))
}

fn overrides_status(line: &str) -> bool {
    let first = line.split([' ', ';']).next().unwrap_or_default();
    line == "exit 0" || !BLOCK_WORDS.contains(&first) && !line.starts_with(";;") && !line.contains("$?")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_comparison_that_nothing_uses_is_lost() {
        for (script, expected) in [
            ("a\n[ $a = 1 ]\n# clean up\nrm a", Some(2)),
            ("grep -q a b\ntest -e c", Some(1)),
            ("cmp a b\nexit 0", Some(1)),
            ("a\n[ $a = 1 ]\n# the end\n", None),
            ("set -eu\n[ $a = 1 ]\nrm a", None),
            ("#!/bin/sh -e\n[ $a = 1 ]\nrm a", None),
            ("[ $a = 1 ] || exit 1\nrm a", None),
            ("[ $a = 1 ]\nstatus=$?", None),
            ("f() {\n  [ $a = 1 ]\n}\nf", None),
        ] {
            let expected =
                expected.map(|line| format!("the comparison in line {line} of `s` cannot fail the test"));
            assert_eq!(of_shell("s", script, false).map(|(what, _)| what), expected, "{script}");
        }
    }

    #[test]
    fn a_last_command_that_cannot_fail_hides_the_others() {
        for (script, expected) in [
            ("audit\necho done", true),
            ("audit && echo good || echo bad\nexit 0", true),
            ("audit && echo good", false),
            ("audit &&\n  echo good", false),
            ("audit || exit 1\necho done", false),
            ("echo 1 | audit", false),
            ("sort ids | uniq -d", true),
            ("set -o pipefail; audit | tee log", false),
        ] {
            assert_eq!(always_succeeds(script), expected, "{script}");
        }
    }

    #[test]
    fn a_script_or_its_module_must_be_able_to_fail() {
        let module = |name: &str| (name == "audits").then(|| "assert a".to_owned());
        for (script, expected) in [
            ("import net\nprint(a == b)", true),
            ("# assert later\nprint(a == b)", true),
            ("import audits\nprint(a == b)", false),
            ("sys.exit(a != b)", false),
            ("if __name__ == '__main__': urlopen(a)", false),
        ] {
            assert_eq!(only_compares(script, module), expected, "{script}");
        }
    }

    #[test]
    fn the_status_of_main_needs_an_exit() {
        let script = |end: &str| format!("def main():\n  if a: return 1\nif __name__ == '__main__': {end}");
        assert!(returns_status_in_vain(&script("main()")));
        assert!(!returns_status_in_vain(&script("sys.exit(main())")));
        assert!(!returns_status_in_vain("def main(): assert a\nmain()"));
    }

    #[test]
    fn a_wait_must_fail_when_it_ends() {
        let wait = "assert a\nfor _ in range(9):\n  if b(): break\n  sleep(1)";
        assert_eq!(unchecked_wait(wait), Some(2));
        let swallowed = "for _ in range(9):\n  try:\n    assert b()\n    break\n  except: sleep(1)";
        assert_eq!(unchecked_wait(swallowed), Some(1));
        assert_eq!(unchecked_wait(&format!("{wait}\nassert b()")), None);
    }

    #[test]
    fn a_future_keeps_its_exception_until_it_is_read() {
        for (line, expected) in [
            ("pool.map(f, a)", Some(3)),
            ("wait([pool.submit(f)])", Some(3)),
            ("list(pool.map(f, a))", None),
            ("pool.submit(f).result()", None),
        ] {
            let script = format!("import concurrent.futures\ndef f(): assert a\n{line}");
            assert_eq!(unread_future(&script), expected, "{line}");
        }
    }
}
