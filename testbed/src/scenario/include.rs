//! The key `include`: a *part* is a file of tables that several scenarios share.
//!
//! The part's text follows the scenario's, so TOML's own rules merge them: lists of tables grow, and a table that both
//! have is an error. The joined text needs no other file, and keeps the comments of both.
//!
//! A part's name must end in `.part.toml`, so that a sweep of the folder skips it.

use std::io;
use std::path::Path;

use checker::formats::text;
use toml::de::DeTable;

use super::diagnostic::{ProblemList, ScenarioError, SourceTexts, Span};
use super::refuse_deep_nesting;

/// The end of a part's file name. It tells a sweep of a folder that the file is no scenario.
pub const PART_ENDING: &str = ".part.toml";
pub(super) const KEY: &str = "include";

type Reader<'a> = &'a dyn Fn(&Path) -> io::Result<String>;

/// A scenario's text with the part that it includes, if any. `read` returns the text of a file.
///
/// # Errors
/// If the part is unreadable, or has a key outside its tables.
pub fn with_part(file: &str, text: &str, read: Reader<'_>) -> Result<String, ScenarioError> {
    Ok(Part::read_with(file, text, read)?.map_or_else(|| text.to_owned(), |part| part.inline_into(text)))
}

pub(super) struct Part {
    pub(super) file: String,
    pub(super) text: String,
    /// The key and its value in the scenario's text.
    statement: Span,
}

impl Part {
    /// The part that a scenario includes.
    pub(super) fn read(file: &str, text: &str) -> Result<Option<Self>, ScenarioError> {
        Self::read_with(file, text, &|path| text::read(path))
    }

    fn read_with(file: &str, text: &str, read: Reader<'_>) -> Result<Option<Self>, ScenarioError> {
        if !text.contains(KEY) || super::is_compose(file) {
            return Ok(None);
        }
        refuse_deep_nesting(file, text)?;
        // The caller reports errors of syntax.
        let Ok(root) = DeTable::parse(text) else { return Ok(None) };
        let Some((key, value)) = root.get_ref().get_key_value(KEY) else { return Ok(None) };
        let refuse = |message: &str, help: &str| error(file, text, value.span(), message, help);
        let name = value.get_ref().as_str().filter(|name| name.ends_with(PART_ENDING));
        let help = "for example include = \"shared.part.toml\"";
        let name = name.ok_or_else(|| refuse("expected a file whose name ends in .part.toml", help))?;
        let path = Path::new(file).with_file_name(name);
        let help = "a relative path starts at the scenario's folder";
        let part = Self {
            text: read(&path).map_err(|cause| refuse(&format!("{}: {cause}", path.display()), help))?,
            file: path.display().to_string(),
            statement: key.span().start..value.span().end,
        };
        part.check().map(|()| Some(part))
    }

    /// A key before the part's first table would fall into the scenario's last one.
    fn check(&self) -> Result<(), ScenarioError> {
        refuse_deep_nesting(&self.file, &self.text)?;
        let is_comment = |line: &&str| line.trim().is_empty() || line.trim_start().starts_with('#');
        let start: usize = self.text.split_inclusive('\n').take_while(is_comment).map(str::len).sum();
        if self.text[start..].trim_start().starts_with('[') {
            return Ok(());
        }
        let help = "move the keys before its first table into the scenario";
        Err(error(&self.file, &self.text, start..start, "a part must begin with a table", help))
    }

    /// Both texts, at the positions that they have in [`SourceTexts`].
    pub(super) fn append_to(&self, text: &str) -> String {
        format!("{text}\n{}", self.text)
    }

    /// Both texts, with a comment in place of the key. So the scenario's lines keep their numbers.
    pub(super) fn inline_into(&self, text: &str) -> String {
        let mut whole = self.append_to(text);
        whole.replace_range(self.statement.clone(), "# The included tables are at the end.");
        whole
    }
}

fn error(file: &str, text: &str, span: Span, message: &str, help: &str) -> ScenarioError {
    let mut problems = ProblemList::default();
    problems.add_with_help::<()>(span, message, help);
    problems.into_error(&SourceTexts::new(file, text))
}
