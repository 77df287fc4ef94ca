//! Splits a command into arguments, as Docker Compose does.
//!
//! The rules are not a shell's, so `shlex` would give other arguments. `#` starts no comment, a backslash escapes any
//! character between double quotes, `$(…)` stays one word, and an operator such as `&&` ends the command.

use std::str::Chars;

use crate::node::{Node, Value};
use crate::report::Report;
use crate::{Located, Problem};

/// Reads a string, or a list of arguments.
pub(crate) fn read(node: &Node, report: &Report) -> Result<Located<Vec<String>>, Problem> {
    let Value::Text(text) = &node.value else {
        return Ok(node.locate(node.strings()?));
    };
    let words = split(text, report).ok_or_else(|| {
        node.problem(
            "the command has a stray quote, parenthesis or backslash",
            "close or quote it, or write a list of arguments",
        )
    })?;
    Ok(node.locate(words))
}

fn split(text: &str, report: &Report) -> Option<Vec<String>> {
    let mut words = Vec::new();
    let mut word: Option<String> = None;
    let mut rest = text.chars();
    while let Some(character) = rest.next() {
        match character {
            ' ' | '\t' | '\r' | '\n' => words.extend(word.take()),
            ';' | '&' | '|' | '<' | '>' => {
                // The 2 of `2>` belongs to the operator.
                if character == '>' {
                    word = word.filter(|word| word.parse::<u32>().is_err());
                }
                let message = format!("the command `{}` ends at its unquoted `{character}`", text.trim());
                report.warn(message, "Compose starts no shell, and drops the rest too: write `sh -c '…'`");
                break;
            }
            _ => extend(word.get_or_insert_default(), character, &mut rest)?,
        }
    }
    words.extend(word);
    Some(words)
}

/// Adds a character to a word, or the whole quotation that it opens.
fn extend(word: &mut String, character: char, rest: &mut Chars<'_>) -> Option<()> {
    match character {
        '\\' => word.push(escape(rest)?),
        '"' | '\'' => word.push_str(&until(character, rest)?),
        '`' => word.push_str(&format!("`{}`", until('`', rest)?)),
        '(' if word.ends_with('$') => word.push_str(&format!("({})", until(')', rest)?)),
        '(' | ')' => return None,
        _ => word.push(character),
    }
    Some(())
}

fn until(end: char, rest: &mut Chars<'_>) -> Option<String> {
    let mut text = String::new();
    loop {
        match rest.next()? {
            '\\' if end != '\'' => text.push(escape(rest)?),
            character if character == end => return Some(text),
            character => text.push(character),
        }
    }
}

fn escape(rest: &mut Chars<'_>) -> Option<char> {
    match rest.next()? {
        'n' => Some('\n'),
        't' => Some('\t'),
        literal => Some(literal),
    }
}
