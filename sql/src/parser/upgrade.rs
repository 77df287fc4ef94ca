//! Restates a view or a default of format 1, so that it keeps its meaning.
//!
//! | In format 1 | Restated |
//! |---|---|
//! | `1.5` is a real | `float8 '1.5'` |
//! | `avg(x)` is a real | `avg(CAST(x AS float8))` |
//! | `round(x)` is a real, and a half goes away from zero | `round(CAST(x AS float8), 0)` |
//! | `substring(x, '2')` takes no pattern | `substring(x, CAST('2' AS int8))` |
//! | `isnull` is a name | `"isnull"` |
//! | `'24-05-06'` lies in the year 24, if its use makes it a timestamp | `Y'24-05-06'` |

use super::token::{Token, Tokenizer};
use super::{RESERVED, is_among};
use crate::error::Result;
use crate::value::{Type, Value};

const NEW_KEYWORDS: [&str; 10] = [
    "isnull",
    "notnull",
    "only",
    "array",
    "lateral",
    "symmetric",
    "asymmetric",
    "leading",
    "trailing",
    "both",
];

/// Each function has the position of an argument, and the type that it needs.
const CASTS: [(&str, usize, &str); 3] =
    [("avg", 0, "float8"), ("round", 0, "float8"), ("substring", 1, "int8")];

struct Piece<'a> {
    token: Token<'a>,
    /// The blanks and comments before the token.
    blanks: &'a str,
    text: String,
}

pub(crate) fn restate(text: &str) -> Result<String> {
    let mut pieces = pieces(text)?;
    for piece in &mut pieces {
        piece.text = match &piece.token {
            Token::Number(digits) if digits.contains(['.', 'e', 'E']) => format!(" float8 '{digits}'"),
            Token::Word(word) if is_among(word, &NEW_KEYWORDS) => {
                format!(" \"{}\" ", word.to_ascii_lowercase())
            }
            Token::Text(text) if year_first(text).is_some() => format!(" Y{}", piece.text),
            _ => continue,
        };
    }
    for at in 0..pieces.len() {
        cast_argument(&mut pieces, at);
    }
    Ok(String::from_iter(pieces.iter().flat_map(|piece| [piece.blanks, &piece.text])).trim_ascii().to_owned())
}

fn pieces(text: &str) -> Result<Vec<Piece<'_>>> {
    let mut tokenizer = Tokenizer::new(text);
    let mut pieces = Vec::new();
    while tokenizer.offset < text.len() {
        let before = tokenizer.offset;
        let (token, start) = tokenizer.next()?;
        pieces.push(Piece {
            token,
            blanks: &text[before..start.0],
            text: text[start.0..tokenizer.offset].to_owned(),
        });
    }
    Ok(pieces)
}

fn is_at(pieces: &[Piece<'_>], at: usize, words: &[&str]) -> bool {
    matches!(pieces.get(at), Some(Piece { token: Token::Word(word) | Token::Symbol(word), .. }) if is_among(word, words))
}

/// The timestamp that format 1 saw in a text, if its year has only one or two digits.
pub(crate) fn year_first(text: &str) -> Option<Value> {
    let (year, rest) = text.trim_ascii().split_once('-').filter(|(year, _)| year.len() <= 2)?;
    Value::from(format!("{year:0>4}-{rest}").as_str()).cast(Type::Timestamp).ok()
}

/// Adds a cast if one of [`CASTS`] is called at this piece.
fn cast_argument(pieces: &mut [Piece<'_>], at: usize) {
    let Some((name, position, to)) = CASTS.into_iter().find(|(name, ..)| is_call(pieces, at, name)) else {
        return;
    };
    let bounds = argument_bounds(pieces, at + 1);
    let Some(&[mut before, after]) = bounds.get(position..position + 2) else { return };
    before += usize::from(is_at(pieces, before + 1, &["distinct", "all"]));
    let places = if name == "round" && bounds.len() == 2 { ", 0" } else { "" };
    pieces[before].text += " CAST(";
    pieces[after].text.insert_str(0, &format!(" AS {to}){places}"));
}

/// An alias with its columns looks like a call, but follows a table or `AS`.
fn is_call(pieces: &[Piece<'_>], at: usize, name: &str) -> bool {
    if !is_at(pieces, at, &[name]) || !is_at(pieces, at + 1, &["("]) {
        return false;
    }
    match pieces[..at].last().map(|piece| &piece.token) {
        Some(Token::Word(word)) => {
            is_among(word, &["by"]) || (is_among(word, &RESERVED) && !is_among(word, &["as"]))
        }
        Some(Token::Quoted(_) | Token::Symbol(")")) => false,
        _ => true,
    }
}

/// The positions of an opening parenthesis, of its commas, and of its closing one.
fn argument_bounds(pieces: &[Piece<'_>], opening: usize) -> Vec<usize> {
    let mut bounds = vec![opening];
    let mut depth = 0;
    for (at, piece) in pieces.iter().enumerate().skip(opening + 1) {
        match piece.token {
            Token::Symbol("(") => depth += 1,
            Token::Symbol(")") if depth > 0 => depth -= 1,
            Token::Symbol(",") if depth == 0 => bounds.push(at),
            Token::Symbol(")") => {
                bounds.push(at);
                break;
            }
            _ => {}
        }
    }
    bounds
}
