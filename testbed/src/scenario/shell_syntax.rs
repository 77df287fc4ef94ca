//! Finds the parts of a command that only a shell would understand (POSIX, Shell Command Language 2.2 to 2.6).
//!
//! An operator that stands alone is refused elsewhere. The forms here may also be meant as text, so they only warn.

/// Their arguments are files, so a `*` is never meant for the program itself.
const FILE_TOOLS: [&str; 14] =
    ["cat", "chmod", "chown", "cp", "diff", "echo", "grep", "ls", "mv", "rm", "tar", "test", "touch", "wc"];
/// Java and find(1) expand the word after these.
const PATTERN_FLAGS: [&str; 7] = ["-cp", "-classpath", "--class-path", "-name", "-iname", "-path", "-ipath"];
/// Stands for a quoted character, so that no rule matches it.
const QUOTED: char = '_';

/// A part of a command that its program gets as text.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum ShellSyntax {
    /// A word as it is written.
    Word(String),
    /// The first word of a line that looks like a second command.
    Line(String),
}

#[derive(Default)]
struct Word {
    written: String,
    /// With [`QUOTED`] for all that is quoted.
    bare: String,
    /// Its column, if it begins a line.
    indent: Option<usize>,
}

pub(super) fn find(command: &str) -> Option<ShellSyntax> {
    let words = split(command);
    let first = words.first()?;
    let is_file_tool = first.written.rsplit('/').next().is_some_and(|name| FILE_TOOLS.contains(&name));
    let mut previous = "";
    for word in &words {
        if !previous.is_empty() && begins_command(word, first) {
            return Some(ShellSyntax::Line(word.written.clone()));
        }
        let bare = word.bare.as_str();
        if has_operator(bare) || has_expansion(bare) || is_glob(bare, previous, is_file_tool) {
            return Some(ShellSyntax::Word(word.written.clone()));
        }
        previous = &word.written;
    }
    None
}

fn split(command: &str) -> Vec<Word> {
    let mut words = Vec::new();
    let mut word: Option<Word> = None;
    let mut indent = Some(0);
    let mut quote = None;
    let mut rest = command.chars();
    while let Some(letter) = rest.next() {
        match (quote, letter) {
            (None, ' ' | '\t') => {
                words.extend(word.take());
                indent = indent.map(|column| column + 1);
            }
            (None, '\n') => {
                words.extend(word.take());
                indent = Some(0);
            }
            (None, '#') if word.is_none() => {
                rest.find(|letter| *letter == '\n');
                indent = Some(0);
            }
            (None, '\\') if rest.as_str().starts_with('\n') => _ = rest.next(),
            _ => {
                let word = word.get_or_insert_with(|| Word { indent: indent.take(), ..Word::default() });
                let is_quoted = quote.is_some() || "'\"\\".contains(letter);
                word.written.push(letter);
                word.bare.push(if is_quoted { QUOTED } else { letter });
                match (quote, letter) {
                    (None | Some('"'), '\\') => word.written.extend(rest.next()),
                    (None, '\'' | '"') => quote = Some(letter),
                    _ if quote == Some(letter) => quote = None,
                    _ => {}
                }
            }
        }
    }
    words.extend(word);
    words
}

/// A long command goes on with flags, settings or indented lines.
fn begins_command(word: &Word, first: &Word) -> bool {
    let is_program = word.bare.starts_with(|letter: char| letter.is_alphabetic() || "/.[".contains(letter));
    is_program && !word.bare.contains(['=', ':']) && word.indent.is_some() && word.indent <= first.indent
}

fn has_operator(word: &str) -> bool {
    const OPERATORS: [char; 5] = [';', '&', '|', '<', '>'];
    if word.ends_with([';', '&', '|']) || ["&&", "||", ">/", ">&", ">>"].iter().any(|it| word.contains(it)) {
        return true;
    }
    word.match_indices(OPERATORS).any(|(at, operator)| {
        let (before, after) = (&word[..at], &word[at + 1..]);
        // As in `--peers=a;b`, in `/keys?a=1&b` and `jdbc:h2:a;b=1`, and in `a->b`.
        let is_in_value = before.contains('=');
        let joins_settings = [";", "&"].contains(&operator) && !before.is_empty() && after.contains('=');
        let is_arrow = operator == ">" && before.ends_with('-');
        !is_in_value && !joins_settings && !is_arrow
    })
}

fn has_expansion(word: &str) -> bool {
    let is_variable = |(at, _): (usize, &str)| {
        let (before, after) = (&word[..at], &word[at + 1..]);
        let is_name = |letter: char| letter.is_ascii_alphanumeric() || letter == '_';
        let name = after.split(|letter| !is_name(letter)).next().unwrap_or_default();
        // Java writes an inner class as `Outer$Inner`.
        let is_class = before.ends_with(char::is_alphanumeric) && name.contains(char::is_lowercase);
        // The system's own subjects of NATS and topics of MQTT begin as `$JS.API` and `$SYS/` do.
        let is_subject = before.is_empty() && ["JS", "KV", "SYS"].contains(&name) && after != name;
        after.starts_with(['{', '(', '?', '$', '@', '!']) || !name.is_empty() && !is_class && !is_subject
    };
    word.contains('`') || word == "~" || word.starts_with("~/") || word.match_indices('$').any(is_variable)
}

/// Servers take a `*` for any address, key or name. So only a pattern of files counts.
fn is_glob(word: &str, previous: &str, is_file_tool: bool) -> bool {
    if !word.contains('*') || word.contains(['=', ':']) || PATTERN_FLAGS.contains(&previous) {
        return false;
    }
    is_file_tool || (word.contains('/') || word.contains("*.")) && !previous.starts_with("--")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn syntax_is_found_in_its_word() {
        for word in [
            "a;",
            "a;b",
            "'a b';",
            "a|b",
            "|b",
            "a&&b",
            "a&",
            ">file",
            "2>/dev/null",
            "<in",
            "a>b",
            "$A",
            "a$B",
            "--port=${A}",
            "--a=1;",
            "$(id)",
            "$?",
            "`id`",
            "~/a",
            "tests/*.py",
            "*.log",
            "http://a/|wc",
        ] {
            assert_eq!(find(&format!("run x {word} y")), Some(ShellSyntax::Word(word.to_owned())));
        }
        assert_eq!(find("/bin/rm -r *"), Some(ShellSyntax::Word("*".to_owned())));
        for command in ["echo a\nfalse", "\n  ls -l # why\n  false\n"] {
            assert_eq!(find(command), Some(ShellSyntax::Line("false".to_owned())), "{command}");
        }
    }

    #[test]
    fn quoted_and_literal_text_passes() {
        for command in [
            "sh -c 'a; b | c > $D\nfalse'",
            r#"sh -c "echo \"a;\" $B" a\;b \$C # d; e"#,
            "curl http://a/?b=1&c=2 jdbc:h2:a;b=1 --match=a|b a->b end$",
            "java -cp lib/* Outer$Inner",
            "nats request $JS.API.INFO",
            "redis-cli keys *",
            "postgres -h * -c listen_addresses=* --hosts *.local",
            "etcd\n--name a\n  b\nc=d \\\ne\n",
        ] {
            assert_eq!(find(command), None, "{command}");
        }
    }
}
