//! Text that fits the terminal.

use textwrap::core::{Word, display_width};
use textwrap::{Options, WordSeparator, WordSplitter};

use crate::text::table;

/// The range of readable line widths.
const WIDTH_MAX: usize = 100;
const WIDTH_MIN: usize = 30;

/// The word that continues a command on the next line, in PowerShell or in a shell of Unix.
const CONTINUATION: &str = if cfg!(windows) { "`" } else { "\\" };

/// Words that stay on the line of the number before them.
const UNITS: [&str; 8] = ["s", "ms", "us", "%", "B", "KiB", "MiB", "GiB"];

/// The width of a terminal. `COLUMNS` overrides it, even for a pipe (POSIX, Base Definitions 8.3).
pub(crate) fn columns(terminal: &console::Term) -> Option<usize> {
    let asked = std::env::var("COLUMNS").ok().and_then(|columns| columns.parse().ok());
    let found = || Some(usize::from(terminal.size_checked()?.1));
    Some(asked.or_else(found)?.max(WIDTH_MIN))
}

/// The width of paragraphs and tables.
pub(crate) fn width() -> usize {
    columns(&console::Term::stderr()).unwrap_or(WIDTH_MAX).min(WIDTH_MAX)
}

/// Wraps words beside a label.
pub(crate) fn wrapped(label: &str, words: &str) -> String {
    hanging(label, words, 0)
}

/// Like [`wrapped`], but indents the later lines by `depth` more spaces.
pub(crate) fn hanging(label: &str, words: &str, depth: usize) -> String {
    let indent = " ".repeat(label.chars().count() + depth);
    textwrap::fill(words, options(width()).initial_indent(label).subsequent_indent(&indent))
}

/// Folds lines that a terminal would break inside a word. Without a terminal they stay whole, for `grep`.
#[derive(Clone, Copy, Debug)]
pub(crate) struct LineFolder {
    pub(crate) columns: Option<usize>,
}

impl LineFolder {
    /// Folds a line, and indents its later parts by `indent` spaces.
    pub(crate) fn line(self, line: &str, indent: usize) -> String {
        match self.columns.filter(|columns| display_width(line) > *columns) {
            Some(columns) => {
                let indent = " ".repeat(indent.min(columns / 2));
                textwrap::fill(line, options(columns).subsequent_indent(&indent))
            }
            None => line.to_owned(),
        }
    }

    /// Folds each line. The values of lines with a label begin at the column `values`.
    pub(crate) fn text(self, text: &str, values: usize) -> String {
        let fold = |line: &str| match line.len() - line.trim_start_matches(' ').len() {
            indent if indent == 0 || indent == values => self.line(line, values),
            indent => self.line(line, indent + 2),
        };
        Vec::from_iter(text.split('\n').map(fold)).join("\n")
    }

    /// A label and a command, with a line break at the end. Each folded line is continued, so that it can be pasted.
    pub(crate) fn command(self, label: &str, command: &str) -> String {
        let whole = format!("{label}{command}");
        let Some(columns) = self.columns.filter(|columns| display_width(&whole) > *columns) else {
            return whole + "\n";
        };
        let indent = " ".repeat(label.len() - label.trim_start_matches(' ').len() + 4);
        let options =
            options(columns - 1 - CONTINUATION.len()).initial_indent(label).subsequent_indent(&indent);
        textwrap::wrap(command, options).join(&format!(" {CONTINUATION}\n")) + "\n"
    }
}

fn options(columns: usize) -> Options<'static> {
    Options::new(columns)
        .break_words(false)
        .word_splitter(WordSplitter::NoHyphenation)
        .word_separator(WordSeparator::Custom(words))
}

/// Splits a line at spaces. A number keeps its groups of digits and its unit, and a shell's quoted word stays whole.
fn words(line: &str) -> Box<dyn Iterator<Item = Word<'_>> + '_> {
    let indent = line.len() - line.trim_start_matches(' ').len();
    let mut starts = vec![0];
    let mut position = 0;
    let mut previous = "";
    let mut is_quoted = false;
    for part in line.split(' ') {
        let bare = part.trim_end_matches([',', '.', ':', ';', ')']);
        let is_group = bare.len() == 3 && bare.bytes().all(|byte| byte.is_ascii_digit());
        let continues_number =
            previous.ends_with(|c: char| c.is_ascii_digit()) && (is_group || UNITS.contains(&bare));
        if position > indent && !(part.is_empty() || part == CONTINUATION || is_quoted || continues_number) {
            starts.push(position);
        }
        position += part.len() + 1;
        let toggles = part.replace(r"'\''", "").matches('\'').count() % 2 == 1;
        let opens = part.starts_with('\'') && line.get(position..).is_some_and(|rest| rest.contains('\''));
        if toggles && (is_quoted || opens) {
            is_quoted = !is_quoted;
        }
        previous = part;
    }
    starts.push(line.len());
    Box::new(Vec::from_iter(starts.windows(2).map(|ends| Word::from(&line[ends[0]..ends[1]]))).into_iter())
}

/// An indented table. Columns that do not fit continue below, beside the first column again.
pub(crate) fn fitted_table(lines: &[Vec<String>]) -> String {
    let part = |columns: std::ops::Range<usize>| {
        table(2, &Vec::from_iter(lines.iter().map(|line| [&line[..1], &line[columns.clone()]].concat())))
    };
    let fits = |text: String| text.lines().all(|line| line.chars().count() <= width());
    let (mut parts, mut first) = (Vec::new(), 1);
    while first < lines[0].len() {
        let end = (first + 2..=lines[0].len())
            .take_while(|end| fits(part(first..*end)))
            .last()
            .unwrap_or(first + 1);
        parts.push(part(first..end));
        first = end;
    }
    parts.join("\n")
}

#[cfg(test)]
mod tests {
    use super::*;

    const NARROW: LineFolder = LineFolder { columns: Some(30) };

    #[test]
    fn numbers_and_long_words_stay_whole() {
        assert_eq!(
            NARROW.text("messages  sent to others: 150 012\n  in the long, long run of 1.5 ms", 10),
            "messages  sent to others:\n          150 012\n  in the long, long run of\n    1.5 ms"
        );
        let path = "x".repeat(40);
        assert_eq!(NARROW.line(&format!("in {path}"), 0), format!("in\n{path}"));
    }

    #[test]
    #[cfg(unix)]
    fn folded_command_has_the_same_words_for_a_shell() {
        let command = r"seedbed run --set 'a=it'\''s more than thirty columns wide' --seed 1";
        let folded = NARROW.text(&NARROW.command("again: ", command), 2);
        assert_eq!(
            folded,
            "again: seedbed run --set \\\n    'a=it'\\''s more than thirty columns wide' \\\n    --seed 1\n"
        );
        assert_eq!(LineFolder { columns: None }.command("again: ", command), format!("again: {command}\n"));
    }
}
