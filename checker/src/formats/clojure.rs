//! Parses Clojure's data notation, a superset of EDN, into JSON values.
//!
//! Keywords, symbols, characters and strings become strings. Vectors, lists and sets become lists. `12N` is an integer
//! and `1.5M` a decimal. Numbers that JSON cannot hold (`1/3`, `##NaN`, integers beyond 64 bits) become their source
//! text. Tags, metadata, comments and forms discarded by `#_` are skipped.
//!
//! It also accepts forms that Clojure prints but EDN lacks: `#"a regex"`, `#<an object>`, `#'a/var`.

use std::borrow::Cow;

use serde_json::{Map, Number, Value};

/// The nesting limit, which prevents a stack overflow.
const DEPTH_MAX: usize = 128;

/// The nesting limit for keys within keys. A key becomes text, and each level doubles the escapes in it.
const KEY_DEPTH_MAX: usize = 8;

/// A syntax error.
#[derive(Debug)]
pub(super) struct SyntaxError {
    /// Counted from 1.
    pub(super) line: usize,
    /// What should be there.
    pub(super) expected: &'static str,
}

/// A cursor in a text.
pub(super) struct EdnReader<'t> {
    text: &'t str,
    at: usize,
    line: usize,
    depth: usize,
    key_depth: usize,
}

/// A name: a keyword, a symbol or a string.
pub(super) type EdnName<'t> = Cow<'t, str>;

impl<'t> EdnReader<'t> {
    pub(super) fn new(text: &'t str, line: usize) -> Self {
        Self { text, at: 0, line, depth: 0, key_depth: 0 }
    }

    /// The current line, counted on from the line given for the start of the text.
    pub(super) fn line(&self) -> usize {
        self.line
    }

    /// The unread text.
    pub(super) fn rest(&self) -> &'t str {
        &self.text[self.at..]
    }

    /// Skips whitespace and comments, and returns the next byte without consuming it.
    pub(super) fn peek(&mut self) -> Option<u8> {
        loop {
            match *self.bytes().get(self.at)? {
                b'\n' => {
                    self.line += 1;
                    self.at += 1;
                }
                b' ' | b',' | b'\t' | b'\r' | b'\x0b' | b'\x0c' => self.at += 1,
                b';' => self.skip_line(),
                byte if byte < 0x80 => return Some(byte),
                byte => match self.rest().chars().next() {
                    Some(c) if c.is_whitespace() || c == '\u{feff}' => self.at += c.len_utf8(),
                    _ => return Some(byte),
                },
            }
        }
    }

    /// Consumes the next byte that is not blank, if it is this one.
    pub(super) fn eat(&mut self, byte: u8) -> bool {
        let is_next = self.peek() == Some(byte);
        self.at += usize::from(is_next);
        is_next
    }

    /// Goes to the end of the line.
    pub(super) fn skip_line(&mut self) {
        let rest = &self.bytes()[self.at..];
        self.at += rest.iter().position(|byte| *byte == b'\n').unwrap_or(rest.len());
    }

    /// Consumes tags, metadata and discarded forms in front of a value.
    pub(super) fn skip_prefixes(&mut self) -> Result<(), SyntaxError> {
        loop {
            let after = match self.peek() {
                Some(b'#') => self.bytes().get(self.at + 1).copied(),
                Some(b'^') => {
                    self.at += 1;
                    self.inside(Self::skip)?;
                    continue;
                }
                _ => return Ok(()),
            };
            match after {
                Some(b'_' | b'^') => {
                    self.at += 2;
                    self.inside(Self::skip)?;
                }
                // `#` followed by a name is an EDN tag, such as `#inst`, and is skipped. Other `#` forms, such as sets,
                // are values.
                Some(byte) if byte.is_ascii_alphabetic() || byte == b':' || byte >= 0x80 => {
                    self.at += 1;
                    self.token();
                }
                _ => return Ok(()),
            }
        }
    }

    /// The next key of an open map. At the end of the map, consumes the brace and returns `None`. A key that is not a
    /// name is returned as an empty name.
    pub(super) fn key(&mut self) -> Result<Option<EdnName<'t>>, SyntaxError> {
        self.skip_prefixes()?;
        match self.peek() {
            None => Err(self.broken("a } at the end of a map")),
            Some(b'}') => {
                self.at += 1;
                Ok(None)
            }
            _ => Ok(Some(self.name()?.unwrap_or_default())),
        }
    }

    /// Consumes a value and returns it if it is a name.
    pub(super) fn name(&mut self) -> Result<Option<EdnName<'t>>, SyntaxError> {
        self.skip_prefixes()?;
        match self.peek() {
            Some(b':') => Ok(Some(Cow::Borrowed(self.token().trim_start_matches(':')))),
            Some(b'"') => self.string().map(Some),
            Some(byte) if byte.is_ascii_alphabetic() => {
                let token = self.token();
                Ok((token != "nil").then_some(Cow::Borrowed(token)))
            }
            _ => self.skip().map(|()| None),
        }
    }

    /// Consumes a value.
    pub(super) fn skip(&mut self) -> Result<(), SyntaxError> {
        self.value().map(drop)
    }

    /// The next value.
    pub(super) fn value(&mut self) -> Result<Value, SyntaxError> {
        self.skip_prefixes()?;
        match self.peek() {
            None => Err(self.broken("a value before the end of the file")),
            Some(b')' | b']' | b'}') => Err(self.broken("a value before a closing bracket")),
            Some(b'[') => self.list(b']'),
            Some(b'(') => self.list(b')'),
            Some(b'{') => self.map(),
            Some(b'"') => self.string().map(|text| Value::String(text.into_owned())),
            Some(b'\\') => self.character(),
            Some(b':') => Ok(Value::from(self.token().trim_start_matches(':'))),
            Some(b'#') => self.dispatched(),
            // Ignore Clojure's quoting prefixes, and read the value after them.
            Some(b'\'' | b'`' | b'@' | b'~') => {
                self.at += 1;
                self.inside(Self::value)
            }
            Some(_) => match self.token() {
                "" => Err(self.broken("a value in place of a control character")),
                token => Ok(atom(token)),
            },
        }
    }

    /// Parses a form that starts with `#` and is not a tag.
    fn dispatched(&mut self) -> Result<Value, SyntaxError> {
        self.at += 1;
        match self.bytes().get(self.at) {
            Some(b'{') => self.list(b'}'),
            Some(b'#') => {
                self.at += 1;
                Ok(Value::String(format!("##{}", self.token())))
            }
            Some(b'"') => {
                let start = self.at + 1;
                self.end_of_string()?;
                Ok(Value::from(&self.text[start..self.at - 1]))
            }
            Some(b'<') => {
                let start = self.at - 1;
                let rest = self.rest();
                let end = rest.find(['>', '\n']).filter(|end| rest.as_bytes()[*end] == b'>');
                self.at += end.ok_or_else(|| self.broken("a > at the end of an object"))? + 1;
                Ok(Value::from(&self.text[start..self.at]))
            }
            Some(b'\'') => {
                self.at += 1;
                self.inside(Self::value)
            }
            _ => Err(self.broken("a tag, a set or a special number after #")),
        }
    }

    fn list(&mut self, end: u8) -> Result<Value, SyntaxError> {
        self.at += 1;
        self.inside(|reader| {
            let mut items = Vec::new();
            loop {
                // Skip tags and discarded forms (`#_ x`) first, because the closing bracket may come directly after a
                // discarded form.
                reader.skip_prefixes()?;
                if reader.eat(end) {
                    return Ok(Value::Array(items));
                }
                items.push(reader.value()?);
            }
        })
    }

    fn map(&mut self) -> Result<Value, SyntaxError> {
        self.at += 1;
        self.inside(|reader| {
            let mut pairs = Map::new();
            loop {
                reader.skip_prefixes()?;
                if reader.eat(b'}') {
                    return Ok(Value::Object(pairs));
                }
                let key = reader.key_text()?;
                pairs.insert(key, reader.value()?);
            }
        })
    }

    /// The next value as text, which is the only kind of key in JSON.
    fn key_text(&mut self) -> Result<String, SyntaxError> {
        if self.key_depth == KEY_DEPTH_MAX {
            return Err(self.broken("keys within keys at most 8 deep"));
        }
        self.key_depth += 1;
        let key = self.value();
        self.key_depth -= 1;
        Ok(match key? {
            Value::String(text) => text,
            other => other.to_string(),
        })
    }

    fn inside<T>(
        &mut self,
        read: impl FnOnce(&mut Self) -> Result<T, SyntaxError>,
    ) -> Result<T, SyntaxError> {
        if self.depth == DEPTH_MAX {
            return Err(self.broken("brackets at most 128 deep"));
        }
        self.depth += 1;
        let read = read(self);
        self.depth -= 1;
        read
    }

    /// Consumes the text up to the next blank or bracket.
    fn token(&mut self) -> &'t str {
        let rest = self.rest();
        let is_end = |byte: &u8| {
            matches!(byte, b'(' | b')' | b'[' | b']' | b'{' | b'}' | b'"' | b';' | b',' | b'\\' | ..=b' ')
        };
        let token = &rest[..rest.as_bytes().iter().position(is_end).unwrap_or(rest.len())];
        self.at += token.len();
        token
    }

    fn string(&mut self) -> Result<EdnName<'t>, SyntaxError> {
        let (start, line) = (self.at + 1, self.line);
        let has_escapes = self.end_of_string()?;
        let raw = &self.text[start..self.at - 1];
        if !has_escapes {
            return Ok(Cow::Borrowed(raw));
        }
        let text = unescaped(raw);
        text.map(Cow::Owned).ok_or(SyntaxError { line, expected: "a valid Clojure string escape after \\" })
    }

    /// Skips the string that starts here. Returns whether it has escapes.
    fn end_of_string(&mut self) -> Result<bool, SyntaxError> {
        let (start, line) = (self.at, self.line);
        let mut has_escapes = false;
        self.at += 1;
        while let Some(byte) = self.bytes().get(self.at) {
            self.at += 1;
            match byte {
                b'"' => return Ok(has_escapes),
                b'\\' => {
                    has_escapes = true;
                    // Skip the escaped byte. Only an escaped quote or backslash matters here, and both are one byte
                    // long.
                    self.at += 1;
                }
                // Clojure never prints a raw newline inside a string. A raw newline followed by `{` or `#` therefore
                // means that the string was cut off and the next event starts here.
                b'\n' if matches!(self.bytes().get(self.at), Some(b'{' | b'#')) => break,
                b'\n' => self.line += 1,
                _ => {}
            }
        }
        self.at = start;
        Err(SyntaxError { line, expected: "a \" at the end of a string" })
    }

    fn character(&mut self) -> Result<Value, SyntaxError> {
        self.at += 1;
        let Some(first) = self.rest().chars().next() else { return Err(self.broken("a character")) };
        let start = self.at;
        self.at += first.len_utf8();
        // After the backslash, a letter or digit may start a longer name, as in `\newline`. Any other character, even a
        // bracket, is the whole literal.
        if first.is_alphanumeric() {
            self.token();
        }
        let name = &self.text[start..self.at];
        let c = match name {
            "newline" => Some('\n'),
            "space" => Some(' '),
            "tab" => Some('\t'),
            "return" => Some('\r'),
            "backspace" => Some('\u{8}'),
            "formfeed" => Some('\u{c}'),
            _ if name.len() == first.len_utf8() => Some(first),
            _ => name.strip_prefix('u').and_then(|code| char::from_u32(u32::from_str_radix(code, 16).ok()?)),
        };
        Ok(Value::String(c.map_or_else(|| name.to_owned(), String::from)))
    }

    fn bytes(&self) -> &'t [u8] {
        self.text.as_bytes()
    }

    fn broken(&self, expected: &'static str) -> SyntaxError {
        SyntaxError { line: self.line, expected }
    }
}

/// A number, `nil`, `true`, `false`, or a symbol.
fn atom(token: &str) -> Value {
    match token {
        "nil" => return Value::Null,
        "true" => return Value::Bool(true),
        "false" => return Value::Bool(false),
        _ => {}
    }
    let is_number = token.trim_start_matches(['+', '-']).starts_with(|c: char| c.is_ascii_digit());
    number(token).filter(|_| is_number).map_or_else(|| Value::from(token), Value::Number)
}

fn number(token: &str) -> Option<Number> {
    // Clojure marks big integers with the suffix N, and big decimals with M.
    let digits = token.strip_suffix(['N', 'M']).unwrap_or(token);
    let whole = digits.parse::<i64>().map(Number::from).or_else(|_| digits.parse::<u64>().map(Number::from));
    let fraction = || {
        let number: Option<f64> = digits.contains(['.', 'e', 'E']).then(|| digits.parse().ok())?;
        number.and_then(Number::from_f64)
    };
    whole.ok().or_else(fraction)
}

/// Resolves a string's escapes. `None` if one is invalid.
fn unescaped(raw: &str) -> Option<String> {
    let mut text = String::with_capacity(raw.len());
    // Java's characters have 16 bits, so larger code points appear as surrogate pairs.
    let mut high = None;
    let mut rest = raw;
    while let Some(index) = rest.find('\\') {
        text += &rest[..index];
        let escape = rest[index + 1..].chars().next()?;
        rest = &rest[index + 1 + escape.len_utf8()..];
        text.push(match escape {
            'n' => '\n',
            't' => '\t',
            'r' => '\r',
            'b' => '\u{8}',
            'f' => '\u{c}',
            '"' | '\\' | '\'' => escape,
            'u' => {
                let unit = u16::from_str_radix(rest.get(..4)?, 16).ok()?;
                rest = &rest[4..];
                if (0xd800..0xdc00).contains(&unit) && rest.starts_with("\\u") {
                    high = Some(unit);
                    continue;
                }
                let units = high.take().into_iter().chain([unit]);
                char::decode_utf16(units).next()?.unwrap_or(char::REPLACEMENT_CHARACTER)
            }
            '0'..='7' => {
                let more = rest.bytes().take(2).take_while(|digit| (b'0'..=b'7').contains(digit)).count();
                let digits = format!("{escape}{}", &rest[..more]);
                rest = &rest[more..];
                char::from_u32(u32::from_str_radix(&digits, 8).ok()?)?
            }
            _ => return None,
        });
    }
    Some(text + rest)
}
