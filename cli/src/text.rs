//! Formats numbers and tables.

use std::collections::BTreeSet;
use std::env;
use std::ffi::OsStr;
use std::path::Path;
use std::time::Duration;

/// A count with thousands separators.
pub(crate) fn count(number: u64) -> String {
    let digits = number.to_string();
    let mut text = String::new();
    for (index, digit) in digits.chars().enumerate() {
        if index > 0 && (digits.len() - index).is_multiple_of(3) {
            text.push(' ');
        }
        text.push(digit);
    }
    text
}

/// A duration with three significant digits.
pub(crate) fn span(duration: Duration) -> String {
    let seconds = duration.as_secs_f64();
    match seconds {
        s if s >= 48.0 * 3600.0 => format!("{} days", short(s / 86_400.0)),
        s if s >= 2.0 * 3600.0 => format!("{} h", short(s / 3600.0)),
        s if s >= 120.0 => format!("{} min", short(s / 60.0)),
        s if s >= 1.0 => format!("{} s", short(s)),
        s if s >= 1e-3 => format!("{} ms", short(s * 1e3)),
        s => format!("{} us", short(s * 1e6)),
    }
}

/// A size with three significant digits.
pub(crate) fn bytes(number: u64) -> String {
    let units = ["B", "KiB", "MiB", "GiB", "TiB"];
    let power = (number.max(1).ilog2() / 10).min(4);
    let scaled = number as f64 / (1_u64 << (10 * power)) as f64;
    format!("{} {}", short(scaled), units[power as usize])
}

/// A number with three significant digits.
pub(crate) fn short(number: f64) -> String {
    match number {
        n if n >= 100.0 => count(n.round() as u64),
        n if n >= 10.0 => format!("{n:.1}"),
        n => format!("{n:.2}"),
    }
}

/// Part of a whole in percent.
pub(crate) fn percent(part: u64, whole: u64) -> String {
    if whole == 0 {
        return "-".to_owned();
    }
    let share = part as f64 * 100.0 / whole as f64;
    match share {
        // Never round to 0 % or 100 %, which would read as "none" or "all".
        s if part > 0 && s < 0.05 => "<0.1 %".to_owned(),
        s if part < whole && s >= 99.95 => ">99.9 %".to_owned(),
        s => format!("{s:.1} %"),
    }
}

/// `1 seed`, `2 seeds`, `3 crashes`, `4 properties`.
pub(crate) fn counted(number: u64, what: &str) -> String {
    let noun = match what.strip_suffix("ty") {
        _ if number == 1 => what.to_owned(),
        Some(stem) => format!("{stem}ties"),
        None if ["s", "sh", "ch"].iter().any(|end| what.ends_with(end)) => format!("{what}es"),
        None => format!("{what}s"),
    };
    format!("{} {noun}", count(number))
}

/// Formats a table. The first column is aligned left, and the others right.
pub(crate) fn table(indent: usize, lines: &[Vec<String>]) -> String {
    let columns = lines.iter().map(Vec::len).max().unwrap_or(0);
    let width = |column: usize| {
        lines.iter().filter_map(|cells| cells.get(column)).map(|cell| cell.chars().count()).max().unwrap_or(0)
    };
    let widths: Vec<usize> = (0..columns).map(width).collect();
    let mut text = String::new();
    for cells in lines {
        let mut line = " ".repeat(indent);
        for (column, cell) in cells.iter().enumerate() {
            match column {
                0 => line += &format!("{cell:<width$}", width = widths[0]),
                _ => line += &format!("  {cell:>width$}", width = widths[column]),
            }
        }
        text += line.trim_end();
        text.push('\n');
    }
    text
}

/// Quotes a word for the platform's shell, if needed.
pub(crate) fn quoted(word: &str) -> String {
    if cfg!(windows) { quoted_for_powershell(word) } else { quoted_for_sh(word) }
}

fn is_plain(word: &str, marks: &str) -> bool {
    !word.is_empty() && word.chars().all(|c| c.is_ascii_alphanumeric() || marks.contains(c))
}

fn quoted_for_sh(word: &str) -> String {
    if is_plain(word, "-_./=:,@+%") { word.to_owned() } else { format!("'{}'", word.replace('\'', r"'\''")) }
}

/// PowerShell takes typographic quotes for plain ones, and a doubled quote for text (its manual, "about_Quoting_Rules").
fn quoted_for_powershell(word: &str) -> String {
    if is_plain(word, r"-_./=:+%\") {
        return word.to_owned();
    }
    let copies = |c: char| std::iter::repeat_n(c, if "'‘’‚‛".contains(c) { 2 } else { 1 });
    format!("'{}'", String::from_iter(word.chars().flat_map(copies)))
}

/// The name that invokes this program. Another crate's binary keeps its path, because it is not on `PATH`.
pub(crate) fn myself() -> String {
    let called = env::args_os().next().unwrap_or_default();
    match Path::new(&called).file_stem() {
        Some(name) if name != "seedbed" => called.display().to_string(),
        _ => "seedbed".to_owned(),
    }
}

/// The command line of this process.
pub(crate) fn as_called() -> String {
    called_without(&BTreeSet::new())
}

/// The command line of this process, without `words`.
pub(crate) fn called_without(words: &BTreeSet<&OsStr>) -> String {
    let arguments = env::args_os()
        .skip(1)
        .filter(|word| !words.contains(&**word))
        .map(|word| word.to_string_lossy().into_owned());
    command_line(&[myself()].into_iter().chain(arguments).collect::<Vec<_>>())
}

/// Replaces control characters that a terminal would interpret.
pub(crate) fn sanitize(text: &str) -> String {
    text.replace(|c: char| c.is_control() && c != '\n' && c != '\t', "\u{fffd}")
}

/// The text with spaces for its line breaks.
pub(crate) fn one_line(text: &str) -> String {
    text.replace('\n', " ")
}

/// Joins words into a shell command line, with quoting.
pub(crate) fn command_line(words: &[String]) -> String {
    words.iter().map(|word| quoted(word)).collect::<Vec<_>>().join(" ")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn numbers_sizes_and_durations_are_formatted_compactly() {
        assert_eq!(bytes(0), "0.00 B");
        assert_eq!(bytes(3 << 19), "1.50 MiB");
        assert_eq!([count(7), count(1_000), count(1_234_567)], ["7", "1 000", "1 234 567"]);
        assert_eq!([percent(0, 10_000), percent(1, 10_000), percent(5, 10)], ["0.0 %", "<0.1 %", "50.0 %"]);
        assert_eq!(
            [percent(9_999, 10_000), percent(10_000, 10_000), percent(0, 0)],
            [">99.9 %", "100.0 %", "-"]
        );
        assert_eq!(span(Duration::from_millis(1_500)), "1.50 s");
        assert_eq!(span(Duration::from_secs(90)), "90.0 s");
        assert_eq!(span(Duration::from_secs(600)), "10.0 min");
        assert_eq!(span(Duration::from_micros(250)), "250 us");
        assert_eq!(counted(1, "seed"), "1 seed");
    }

    #[test]
    fn table_columns_are_aligned() {
        let lines = [vec!["a".to_owned(), "100".to_owned()], vec!["longer".to_owned(), "5".to_owned()]];
        assert_eq!(table(2, &lines), "  a       100\n  longer    5\n");
    }

    #[test]
    fn shell_words_are_quoted_only_when_needed() {
        assert_eq!(quoted_for_powershell(r"C:\runs\a.json"), r"C:\runs\a.json");
        assert_eq!(quoted_for_powershell("a,b"), "'a,b'");
        assert_eq!(quoted_for_powershell("it's ‘so’"), "'it''s ‘‘so’’'");
        assert_eq!(quoted_for_sh("net.loss=0.1"), "net.loss=0.1");
        assert_eq!(quoted_for_sh("a={ min = 1 }"), "'a={ min = 1 }'");
        assert_eq!(quoted_for_sh("it's"), r"'it'\''s'");
    }
}
