//! Finds a comparison in a shell script whose result nothing uses. A script's status is that of its last command.

/// These only give a status, so a line with nothing else has no other purpose.
const COMPARISONS: [&str; 6] = ["[ ", "[[ ", "test ", "grep -q", "cmp ", "diff "];
/// The status of a comparison may reach the caller through a line that begins with one of these.
const BLOCK_WORDS: [&str; 11] = ["}", ")", ";;", "fi", "done", "esac", "else", "elif", "then", "do", "exit"];

/// The number of the first line whose comparison the next command overrides.
pub(super) fn find(script: &str) -> Option<usize> {
    let lines = (1..).zip(script.lines().map(str::trim));
    if lines.clone().any(|(_, line)| stops_at_errors(line)) {
        return None;
    }
    let commands = Vec::from_iter(lines.filter(|(_, line)| !line.is_empty() && !line.starts_with('#')));
    let is_lost = |pair: &&[(usize, &str)]| is_bare_comparison(pair[0].1) && overrides_status(pair[1].1);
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
            assert_eq!(find(script), expected, "{script}");
        }
    }
}
