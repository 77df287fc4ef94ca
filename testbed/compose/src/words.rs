//! Splits a command into arguments, as Docker Compose does.
//!
//! The rules are not a shell's, so `shlex` would give other arguments. `#` starts no comment, a backslash escapes any
//! character between double quotes, `$(…)` stays one word, and an operator such as `&&` ends the command.

use std::str::CharIndices;

use crate::node::{Node, Value};
use crate::report::Report;
use crate::{Insertion, Located, Problem, insertion};

/// Each character has its byte offset in the command.
type Word = Vec<(usize, char)>;

/// Reads a string, or a list of arguments.
pub(crate) fn read(node: &Node, report: &Report) -> Result<Located<Vec<String>>, Problem> {
    let Value::Text(text) = &node.value else {
        let mut insertions = Vec::new();
        for (argument, item) in node.list()?.iter().enumerate() {
            insertions.extend(item.insertions.iter().map(|it| Insertion { argument, ..it.clone() }));
        }
        return Ok(Located { insertions, ..node.locate(node.strings()?) });
    };
    let (words, operator) = split(text).ok_or_else(|| {
        node.problem(
            "the command has a stray quote, parenthesis or backslash",
            "close or quote it, or write a list of arguments",
        )
    })?;
    if let Some(operator) = operator {
        let command = insertion::with_names(text, &node.insertions);
        let message = format!("the command `{}` ends at its unquoted `{operator}`", command.trim());
        report.warn(message, "Compose starts no shell, and drops the rest too: write `sh -c '…'`");
    }
    let insertions =
        words.iter().enumerate().flat_map(|(index, word)| insertions_in(word, index, &node.insertions));
    Ok(Located { insertions: insertions.collect(), ..node.locate(words.iter().map(text_of).collect()) })
}

/// The arguments that a text gives as a command. `None` if it has a stray quote, parenthesis or backslash.
pub fn words_of(text: &str) -> Option<Vec<String>> {
    Some(split(text)?.0.iter().map(text_of).collect())
}

fn text_of(word: &Word) -> String {
    word.iter().map(|(_, character)| character).collect()
}

/// The parts of a word that come from the insertions of its command.
fn insertions_in(word: &Word, argument: usize, of_command: &[Insertion]) -> Vec<Insertion> {
    let origin = |offset: usize| {
        let index = of_command.partition_point(|it| it.range.end <= offset);
        of_command.get(index)?.range.contains(&offset).then_some(index)
    };
    let mut insertions = Vec::new();
    let mut start = 0;
    for part in word.chunk_by(|one, next| origin(one.0) == origin(next.0)) {
        let end = start + part.iter().map(|(_, character)| character.len_utf8()).sum::<usize>();
        if let Some(index) = origin(part[0].0) {
            insertions.push(Insertion { argument, range: start..end, ..of_command[index].clone() });
        }
        start = end;
    }
    insertions
}

/// The words, and the operator that ends them early.
fn split(text: &str) -> Option<(Vec<Word>, Option<char>)> {
    let mut words = Vec::new();
    let mut word: Option<Word> = None;
    let mut operator = None;
    let mut rest = text.char_indices();
    while let Some((offset, character)) = rest.next() {
        match character {
            ' ' | '\t' | '\r' | '\n' => words.extend(word.take()),
            ';' | '&' | '|' | '<' | '>' => {
                // The 2 of `2>` belongs to the operator.
                if character == '>' {
                    word = word.filter(|word| text_of(word).parse::<u32>().is_err());
                }
                operator = Some(character);
                break;
            }
            _ => extend(word.get_or_insert_default(), (offset, character), &mut rest)?,
        }
    }
    words.extend(word);
    Some((words, operator))
}

/// Adds a character to a word, or the whole quotation that it opens.
fn extend(word: &mut Word, first: (usize, char), rest: &mut CharIndices<'_>) -> Option<()> {
    match first.1 {
        '\\' => word.push(escape(rest)?),
        quote @ ('"' | '\'') => _ = extend_until(word, quote, rest)?,
        '`' | '(' if first.1 == '`' || matches!(word.last(), Some((_, '$'))) => {
            word.push(first);
            let last = extend_until(word, if first.1 == '(' { ')' } else { '`' }, rest)?;
            word.push(last);
        }
        '(' | ')' => return None,
        _ => word.push(first),
    }
    Some(())
}

/// Returns the end, without adding it.
fn extend_until(word: &mut Word, end: char, rest: &mut CharIndices<'_>) -> Option<(usize, char)> {
    loop {
        match rest.next()? {
            (_, '\\') if end != '\'' => word.push(escape(rest)?),
            last if last.1 == end => return Some(last),
            next => word.push(next),
        }
    }
}

fn escape(rest: &mut CharIndices<'_>) -> Option<(usize, char)> {
    match rest.next()? {
        (offset, 'n') => Some((offset, '\n')),
        (offset, 't') => Some((offset, '\t')),
        literal => Some(literal),
    }
}
