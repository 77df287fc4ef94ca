//! Keeps other people's text from commanding the runner of GitHub Actions.
//!
//! The runner reads both stdout and stderr. It obeys `::name::` after any white space at the start of a line, and
//! `##[name]` anywhere (`TryParseV2` and `TryParse` in `ActionCommand.cs` of actions/runner). Text for people is
//! escaped everywhere, because a container or `sudo` hides the runner's variables.

use std::env;
use std::fmt::Write as _;

const PREFIX: &str = "::";
const OLD_PREFIX: &str = "##[";

/// Whether this process runs in a job of GitHub Actions.
pub fn is_github() -> bool {
    env::var_os("GITHUB_ACTIONS").is_some_and(|value| value == "true")
}

/// The runner ends a line at either (`StreamReader.ReadLine` of .NET).
fn lines(text: &str) -> impl Iterator<Item = &str> {
    text.split_inclusive(['\n', '\r'])
}

fn unindented(line: &str) -> &str {
    line.trim_start_matches(|letter: char| !letter.is_alphanumeric() && !letter.is_ascii_graphic())
}

fn is_command(line: &str) -> bool {
    let Some(rest) = unindented(line).strip_prefix(PREFIX) else { return false };
    rest.starts_with(char::is_alphabetic) && rest.contains(PREFIX)
}

/// Whether the runner would obey a part of this text.
pub fn has_command(text: &str) -> bool {
    text.contains(OLD_PREFIX) || lines(text).any(is_command)
}

/// Puts a backslash into each command, and into an unfinished line that the next write could make one.
pub fn escape(text: &str) -> String {
    let mut escaped = String::new();
    for line in lines(text) {
        let is_unfinished = !line.ends_with(['\n', '\r']);
        let content = unindented(line);
        escaped += &line[..line.len() - content.len()];
        if is_command(line) || is_unfinished && (content == ":" || content.starts_with(PREFIX)) {
            escaped.push('\\');
        }
        escaped += &escape_within_line(content);
        if is_unfinished && line.ends_with('#') {
            escaped.push('\\');
        }
    }
    escaped
}

/// Escapes a text that follows our own words on its line.
pub fn escape_within_line(text: &str) -> String {
    text.replace(OLD_PREFIX, r"##\[")
}

/// The same JSON, without commands and control characters. Only a string can hold those, so `\u` keeps its value.
pub fn escape_json(json: &str) -> String {
    let mut escaped = String::with_capacity(json.len());
    for letter in json.chars() {
        if letter.is_control() && letter != '\n' || letter == '[' && escaped.ends_with("##") {
            write!(escaped, "\\u{:04x}", u32::from(letter)).expect("writing to a String cannot fail");
        } else {
            escaped.push(letter);
        }
    }
    escaped
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_command_is_escaped_wherever_two_writes_divide_it() {
        for text in [" \u{a0}::error a=b::c\n", "a\r::add-mask::b\n", "a ###[group]b\n"] {
            assert!(has_command(text), "{text:?}");
            for (cut, _) in text.char_indices() {
                let written = escape(&text[..cut]) + &escape(&text[cut..]);
                assert!(!has_command(&written), "{written:?}");
            }
        }
    }

    #[test]
    fn other_text_stays() {
        let text = "::1 localhost\n::ffff:10.0.0.1\nat std::fmt::write\n## [a] #\n";
        assert_eq!(escape(text), text);
    }
}
