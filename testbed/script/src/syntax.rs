//! Parses a script into blocks of commands. `docs/reference/scripts.md` describes the syntax, which is that of the crate
//! `goldenscript`.

/// The commands before one line `---`.
pub(crate) struct CommandBlock<'a> {
    /// The block's text up to that line, with comments and blank lines.
    pub(crate) source: &'a str,
    /// Empty only if the block holds the comments at the end of a script.
    pub(crate) commands: Vec<Command>,
}

/// One command, with the marks that change how its output is shown.
pub(crate) struct Command {
    /// The number of its line, from 1.
    pub(crate) line: usize,
    pub(crate) name: String,
    pub(crate) arguments: Vec<Argument>,
    /// `PREFIX: command` puts the prefix before each line of the output.
    pub(crate) prefix: Option<String>,
    /// `(command)` shows no output.
    pub(crate) is_silent: bool,
    /// `!command` must fail, and shows its error.
    pub(crate) must_fail: bool,
}

/// `VALUE` or `KEY=VALUE`.
pub(crate) struct Argument {
    pub(crate) key: Option<String>,
    pub(crate) value: String,
}

/// The position at which a script stops being valid.
#[derive(Debug, thiserror::Error)]
#[error("parse error at line {line} column {column}: expected {expected}:\n{source_line}\n{}^", " ".repeat(.column - 1))]
pub(crate) struct SyntaxError {
    line: usize,
    /// In characters, from 1.
    column: usize,
    expected: &'static str,
    source_line: String,
}

/// Parses a whole script. The expected output of each block is skipped.
pub(crate) fn parse(text: &str) -> Result<Vec<CommandBlock<'_>>, SyntaxError> {
    let mut parser = ScriptParser { text, offset: 0, line: 1 };
    let mut blocks = Vec::new();
    while !parser.rest().is_empty() {
        blocks.push(parser.block()?);
    }
    Ok(blocks)
}

/// A position in a script. A copy can look ahead.
#[derive(Clone, Copy)]
struct ScriptParser<'a> {
    text: &'a str,
    /// In bytes.
    offset: usize,
    line: usize,
}

impl<'a> ScriptParser<'a> {
    fn block(&mut self) -> Result<CommandBlock<'a>, SyntaxError> {
        let (start, mut commands) = (self.offset, Vec::new());
        loop {
            while !self.rest().is_empty() && self.try_to(Self::end_of_line) {}
            let source = &self.text[start..self.offset];
            if commands.is_empty() && self.rest().is_empty() {
                return Ok(CommandBlock { source, commands });
            }
            if !commands.is_empty() && self.try_to(|ahead| ahead.eat("---") && ahead.take_line().is_empty()) {
                // The expected output ends at the first empty line.
                while !self.take_line().is_empty() {}
                return Ok(CommandBlock { source, commands });
            }
            if self.rest().is_empty() {
                return Err(self.error("a line `---` after the commands"));
            }
            commands.push(self.command()?);
        }
    }

    fn command(&mut self) -> Result<Command, SyntaxError> {
        let is_silent = self.mark("(");
        let prefix = self.prefix()?;
        if self.tags()? {
            self.spaces();
        }
        let must_fail = self.mark("!");
        let mut command = Command {
            line: self.line,
            name: String::new(),
            arguments: Vec::new(),
            prefix,
            is_silent,
            must_fail,
        };
        if self.mark(">") {
            command.name = self.raw_name();
            return Ok(command);
        }
        command.name = self.string()?.ok_or_else(|| self.error("a command"))?;
        while self.spaces() {
            match self.argument()? {
                Some(argument) => command.arguments.push(argument),
                None => {
                    self.tags()?;
                    break;
                }
            }
        }
        self.spaces();
        if is_silent && !self.eat(")") {
            return Err(self.error("`)`"));
        }
        if !self.end_of_line() {
            return Err(self.error("the end of the line, or quotes around this argument"));
        }
        Ok(command)
    }

    fn prefix(&mut self) -> Result<Option<String>, SyntaxError> {
        let mut ahead = *self;
        let prefix = ahead.string()?.filter(|_| ahead.mark(":"));
        if prefix.is_some() {
            *self = ahead;
        }
        Ok(prefix)
    }

    /// Skips `[TAG,TAG]`, and returns whether it was there. Tags have no effect.
    fn tags(&mut self) -> Result<bool, SyntaxError> {
        if !self.try_to(|ahead| {
            ahead.spaces();
            ahead.eat("[")
        }) {
            return Ok(false);
        }
        loop {
            self.string()?.ok_or_else(|| self.error("a tag"))?;
            if !(self.eat(",") || self.eat(" ")) {
                return if self.eat("]") { Ok(true) } else { Err(self.error("`]`")) };
            }
        }
    }

    /// Takes the rest of the line as it stands. A backslash at its end joins the next line.
    fn raw_name(&mut self) -> String {
        let mut name = String::new();
        loop {
            let line = self.take_line();
            match line.strip_suffix('\\') {
                Some(part) => name.push_str(part),
                None => return name + line,
            }
        }
    }

    fn argument(&mut self) -> Result<Option<Argument>, SyntaxError> {
        let Some(first) = self.string()? else { return Ok(None) };
        Ok(Some(match self.eat("=") {
            true => Argument { key: Some(first), value: self.string()?.unwrap_or_default() },
            false => Argument { key: None, value: first },
        }))
    }

    /// Takes a bare word or a quoted string, if one begins here.
    fn string(&mut self) -> Result<Option<String>, SyntaxError> {
        let starts_word = |c: char| c.is_ascii_alphanumeric() || c == '_';
        match self.rest().chars().next() {
            Some(quote @ ('"' | '\'')) => self.quoted(quote).map(Some),
            Some(first) if starts_word(first) => {
                Ok(Some(self.take_while(|c| starts_word(c) || "-./@".contains(c)).to_owned()))
            }
            _ => Ok(None),
        }
    }

    fn quoted(&mut self, quote: char) -> Result<String, SyntaxError> {
        let (opening, mut string) = (*self, String::new());
        self.take_char();
        loop {
            let before = *self;
            match self.take_char() {
                None => return Err(opening.error("a closing quote for this string")),
                Some('\\') => string.push(self.escape().ok_or_else(|| before.error("a valid escape"))?),
                Some(c) if c == quote => return Ok(string),
                Some(c) => string.push(c),
            }
        }
    }

    /// Decodes the text after a backslash.
    fn escape(&mut self) -> Option<char> {
        match self.take_char()? {
            c @ ('"' | '\'' | '\\') => Some(c),
            '0' => Some('\0'),
            'n' => Some('\n'),
            'r' => Some('\r'),
            't' => Some('\t'),
            'x' => {
                let high = self.take_char()?.to_digit(16)?;
                char::from_u32(high * 16 + self.take_char()?.to_digit(16)?)
            }
            'u' if self.eat("{") => {
                let digits = self.take_while(|c| c.is_ascii_hexdigit());
                let code =
                    u32::from_str_radix(digits, 16).ok().filter(|_| digits.len() <= 6 && self.eat("}"));
                char::from_u32(code?)
            }
            _ => None,
        }
    }

    /// Takes spaces, a comment and the line break. Returns false if the line holds anything else.
    fn end_of_line(&mut self) -> bool {
        self.spaces();
        self.try_to(|ahead| {
            let line = ahead.take_line();
            line.is_empty() || line.starts_with('#') || line.starts_with("//")
        })
    }

    /// Runs `parse`, and keeps the new position only if it returns true.
    fn try_to(&mut self, parse: impl FnOnce(&mut Self) -> bool) -> bool {
        let mut ahead = *self;
        let is_parsed = parse(&mut ahead);
        if is_parsed {
            *self = ahead;
        }
        is_parsed
    }

    /// Takes `mark` and the spaces after it, if it comes next.
    fn mark(&mut self, mark: &str) -> bool {
        let is_next = self.eat(mark);
        if is_next {
            self.spaces();
        }
        is_next
    }

    /// Takes spaces and tabs, and returns whether there were any.
    fn spaces(&mut self) -> bool {
        !self.take_while(|c| c == ' ' || c == '\t').is_empty()
    }

    /// Takes `token`, if it comes next.
    fn eat(&mut self, token: &str) -> bool {
        let is_next = self.rest().starts_with(token);
        if is_next {
            self.take(token.len());
        }
        is_next
    }

    /// Takes the rest of the line with its line break, and returns it without.
    fn take_line(&mut self) -> &'a str {
        let line = self.take_while(|c| c != '\n');
        if self.eat("\n") { line.strip_suffix('\r').unwrap_or(line) } else { line }
    }

    fn take_char(&mut self) -> Option<char> {
        let next = self.rest().chars().next()?;
        self.take(next.len_utf8());
        Some(next)
    }

    fn take_while(&mut self, accepts: impl Fn(char) -> bool) -> &'a str {
        self.take(self.rest().find(|c| !accepts(c)).unwrap_or(self.rest().len()))
    }

    fn take(&mut self, bytes: usize) -> &'a str {
        let taken = &self.rest()[..bytes];
        self.offset += bytes;
        self.line += taken.matches('\n').count();
        taken
    }

    fn rest(&self) -> &'a str {
        &self.text[self.offset..]
    }

    fn error(&self, expected: &'static str) -> SyntaxError {
        let line_start = self.text[..self.offset].rfind('\n').map_or(0, |line_break| line_break + 1);
        SyntaxError {
            line: self.line,
            column: self.text[line_start..self.offset].chars().count() + 1,
            expected,
            source_line: self.text[line_start..].lines().next().unwrap_or_default().to_owned(),
        }
    }
}
