//! The tokenizer. It follows PostgreSQL's manual, §4.1.

use crate::error::{Error, Place, Result, SqlState, unsupported};
use crate::limits::NAME_BYTES_MAX;
use crate::value::{has_other_notation, other_notation};

#[derive(Clone, Debug, PartialEq)]
pub(super) enum Token<'a> {
    /// A keyword or a name, in its written case.
    Word(&'a str),
    /// A name in double quotes.
    Quoted(String),
    Text(String),
    /// `N'…'`
    National(String),
    /// `Y'…'`, which only `upgrade.rs` writes.
    YearFirst(String),
    Number(&'a str),
    /// `$1`
    Parameter(usize),
    Symbol(&'static str),
    /// An operator that this database lacks.
    Operator(&'a str),
    End,
}

/// Longer symbols stand before their prefixes.
const SYMBOLS: [&str; 26] = [
    "!~~*", "!~~", "~~*", "~~", "<>", "<=", ">=", "!=", "||", "::", "(", ")", ",", ";", ".", "+", "-", "*",
    "/", "%", "=", "<", ">", "[", "]", ":",
];
/// The starts of PostgreSQL's other operators.
const OTHER_OPERATORS: [&str; 17] =
    ["~", "!~", "@", "#", "^", "&", "?", "->", "-|", "<<", ">>", "<@", "<->", "=>", "||/", "|/", "|"];

pub(super) struct Tokenizer<'a> {
    text: &'a str,
    /// The bytes passed. A bad token is passed too.
    pub(super) offset: usize,
}

fn is_in_word(c: char) -> bool {
    c.is_alphanumeric() || c == '_' || c == '$'
}

impl<'a> Tokenizer<'a> {
    pub(super) fn new(text: &'a str) -> Self {
        Self { text, offset: 0 }
    }

    /// The next token and its place. [`Token::End`] repeats.
    pub(super) fn next(&mut self) -> Result<(Token<'a>, Place)> {
        self.skip_blanks()?;
        let place = Place(self.offset);
        Ok((self.token().map_err(|error| error.at(place))?, place))
    }

    fn rest(&self) -> &'a str {
        &self.text[self.offset..]
    }

    fn take_while(&mut self, is_wanted: impl Fn(char) -> bool) -> &'a str {
        let rest = self.rest();
        let length = rest.find(|c| !is_wanted(c)).unwrap_or(rest.len());
        self.offset += length;
        &rest[..length]
    }

    fn take(&mut self, prefix: &str) -> bool {
        let is_there = self.rest().starts_with(prefix);
        self.offset += if is_there { prefix.len() } else { 0 };
        is_there
    }

    fn skip_blanks(&mut self) -> Result<()> {
        loop {
            // Some editors begin a file with a byte order mark.
            self.take_while(|c| c.is_whitespace() || c == '\u{feff}');
            let start = Place(self.offset);
            if self.take("--") {
                self.take_while(|c| c != '\n' && c != '\r');
            } else if self.take("/*") {
                self.skip_comment().map_err(|error| error.at(start))?;
            } else {
                return Ok(());
            }
        }
    }

    /// Comments nest.
    fn skip_comment(&mut self) -> Result<()> {
        let mut depth = 1;
        while depth > 0 {
            if self.take("/*") {
                depth += 1;
            } else if self.take("*/") {
                depth -= 1;
            } else {
                self.offset += self.rest().chars().next().ok_or_else(|| unclosed("comment"))?.len_utf8();
            }
        }
        Ok(())
    }

    fn token(&mut self) -> Result<Token<'a>> {
        let Some(first) = self.rest().chars().next() else { return Ok(Token::End) };
        let is_digit_next = self.rest()[first.len_utf8()..].starts_with(|c: char| c.is_ascii_digit());
        match first {
            '\'' => self.quoted("'").map(Token::Text),
            '"' => self.quoted("\"").and_then(|name| check_name(&name).map(|()| Token::Quoted(name))),
            '0'..='9' => self.number(),
            '.' if is_digit_next => self.number(),
            '$' if is_digit_next => {
                Ok(Token::Parameter(self.take_while(is_in_word)[1..].parse().unwrap_or(0)))
            }
            '$' => self.dollar_quoted().map(Token::Text),
            '\\' => {
                let command = self.take_while(|c| !c.is_whitespace() && c != ';');
                Err(unsupported(format_args!("psql's command {command:.20}")))
            }
            _ if first.is_alphabetic() || first == '_' => self.word(),
            _ => self.symbol().ok_or_else(|| {
                self.offset += first.len_utf8();
                SqlState::SyntaxError.error(format_args!("unexpected character {first:?}"))
            }),
        }
    }

    fn word(&mut self) -> Result<Token<'a>> {
        let word = self.take_while(is_in_word);
        let is_prefix = self.rest().starts_with('\'');
        match word {
            "n" | "N" if is_prefix => self.quoted("'").map(Token::National),
            "Y" if is_prefix => self.quoted("'").map(Token::YearFirst),
            "b" | "B" | "e" | "E" | "x" | "X" if is_prefix => {
                Err(unsupported(format_args!("a string with the prefix {word}")))
            }
            _ => check_name(word).map(|()| Token::Word(word)),
        }
    }

    /// The longest match wins.
    fn symbol(&mut self) -> Option<Token<'a>> {
        let rest = self.rest();
        let symbol = SYMBOLS.into_iter().find(|symbol| rest.starts_with(symbol));
        let is_longer = |other: &&str| other.len() > symbol.map_or(0, str::len) && rest.starts_with(other);
        if OTHER_OPERATORS.iter().any(is_longer) && !rest.starts_with("||/*") {
            return Some(Token::Operator(self.take_while(|c| "+-*/<>=~!@#%^&|?".contains(c))));
        }
        self.offset += symbol?.len();
        symbol.map(Token::Symbol)
    }

    /// `$tag$…$tag$`. The body of a function has this form, and its semicolons must end no statement.
    fn dollar_quoted(&mut self) -> Result<String> {
        let start = self.offset;
        self.take("$");
        self.take_while(|c| c.is_alphanumeric() || c == '_');
        if !self.take("$") {
            return Err(SqlState::SyntaxError.error("unexpected character '$'"));
        }
        let quote = &self.text[start..self.offset];
        let Some((text, _)) = self.rest().split_once(quote) else {
            self.offset = self.text.len();
            return Err(unclosed("quote"));
        };
        self.offset += text.len() + quote.len();
        Ok(text.to_owned())
    }

    /// Within quotes, a doubled quote stands for one.
    fn quoted(&mut self, quote: &str) -> Result<String> {
        let mut text = String::new();
        self.take(quote);
        loop {
            text += self.take_while(|c| !quote.contains(c));
            if !self.take(quote) {
                return Err(unclosed("quote"));
            }
            if !self.take(quote) {
                return Ok(text);
            }
            text += quote;
        }
    }

    fn number(&mut self) -> Result<Token<'a>> {
        let start = self.offset;
        self.take_while(|c| c.is_ascii_digit() || c == '.');
        if self.take("e") || self.take("E") {
            let _has_sign = self.take("+") || self.take("-");
        }
        self.take_while(is_in_word);
        let number = &self.text[start..self.offset];
        match number.parse::<f64>() {
            Ok(_) => Ok(Token::Number(number)),
            Err(_) if has_other_notation(number) => Err(other_notation()),
            Err(_) => Err(SqlState::SyntaxError.error(format_args!("\"{number:.40}\" is no number"))),
        }
    }
}

fn unclosed(what: &str) -> Error {
    SqlState::SyntaxError.error(format_args!("this {what} is never closed"))
}

fn check_name(name: &str) -> Result<()> {
    match name.len() {
        0 => Err(SqlState::SyntaxError.error("a name cannot be empty")),
        1..=NAME_BYTES_MAX => Ok(()),
        _ => Err(SqlState::NameTooLong.error(format_args!("a name has at most {NAME_BYTES_MAX} bytes"))),
    }
}
