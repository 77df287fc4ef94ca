//! Checks the commands, templates and patterns of a scenario.

use std::collections::BTreeMap;

use run::commands::{self, NODE_PLACEHOLDERS, Template, TemplateError, Vocabulary};
use run::spec::NodeCommands;

use super::commands::NodeOverrides;
use super::decode::{OneOrMany, TextTable, WithSpan};
use super::diagnostic::{ProblemList, Span, nearest};

type Text = WithSpan<String>;

/// Takes the texts of templates and patterns, and reports those that are invalid.
pub(super) struct TemplateReader<'a> {
    pub(super) known: Vocabulary<'a>,
    /// The placeholders so far. `None` after an invalid template, whose placeholders are unknown.
    pub(super) used: Option<Vec<String>>,
    pub(super) problems: &'a mut ProblemList,
}

impl TemplateReader<'_> {
    pub(super) fn refuse(&mut self, span: &Span, message: impl Into<String>, help: impl Into<String>) {
        self.problems.add_with_help::<()>(span.clone(), message, help);
    }

    pub(super) fn checked(
        &mut self,
        text: &Text,
        parse: fn(&str, &Vocabulary<'_>) -> Result<Template, TemplateError>,
    ) -> String {
        let parsed = parse(&text.value, &self.known);
        self.used =
            self.used.take().zip(parsed.as_ref().ok()).map(|(used, it)| [used, it.placeholders()].concat());
        match parsed {
            Err(ref error @ TemplateError::UnknownPlaceholder(ref name)) => {
                let known = [&NODE_PLACEHOLDERS[..], &self.known.values].concat();
                let guess = match nearest(name, known.iter().copied()) {
                    Some(meant) => format!("did you mean `{{{meant}}}`?"),
                    None => format!("known are {}.", known.join(", ")),
                };
                self.refuse(
                    &text.span,
                    error.to_string(),
                    format!("{guess} `{{{{{name}}}}}` keeps the braces"),
                );
            }
            Err(error) => _ = self.problems.add::<()>(text.span.clone(), error.to_string()),
            Ok(_) => {}
        }
        text.value.clone()
    }

    pub(super) fn commands(&mut self, list: &OneOrMany) -> Vec<String> {
        if let Some(flag) = list.0.iter().find(|text| text.value.starts_with('-')) {
            self.refuse(
                &flag.span,
                "each item of this list is a whole command",
                "write a command and its arguments as one string",
            );
        }
        list.0.iter().map(|text| self.command(text)).collect()
    }

    pub(super) fn optional_commands(&mut self, list: Option<&OneOrMany>) -> Vec<String> {
        list.map(|list| self.commands(list)).unwrap_or_default()
    }

    pub(super) fn command(&mut self, text: &Text) -> String {
        self.checked(text, Template::parse_command_with)
    }

    pub(super) fn table(&mut self, table: &TextTable<Text>) -> BTreeMap<String, String> {
        table
            .0
            .iter()
            .map(|(name, text)| {
                (self.checked(name, Template::parse_with), self.checked(text, Template::parse_with))
            })
            .collect()
    }

    pub(super) fn node(&mut self, mut node: NodeCommands, given: &NodeOverrides) -> NodeCommands {
        if let Some(command) = given.command.as_ref().filter(|command| command.value.0.is_empty()) {
            self.refuse(
                &command.span,
                "the list of commands is empty",
                "give the node's command as a string",
            );
        }
        let versions = given.command.as_ref().map(|command| &command.value);
        for (list, field) in [
            (versions, &mut node.versions),
            (given.setup.as_ref(), &mut node.setup),
            (given.beside.as_ref(), &mut node.beside),
        ] {
            list.into_iter().for_each(|list| *field = self.commands(list));
        }
        for (path, _) in &given.files.0 {
            if path.value.split('/').any(|name| name == "..") {
                self.refuse(
                    &path.span,
                    "the path of a file has no `..`",
                    "give an absolute path, or one within {data}",
                );
            } else if ["/proc/", "/sys/", "{here}/"].iter().any(|it| path.value.starts_with(it)) {
                self.refuse(
                    &path.span,
                    "this folder is read-only",
                    "give another path; a relative one lies in {data}",
                );
            }
        }
        if let Some(flags) = &given.first_flags {
            // They must be valid as the end of a command.
            self.command(&Text { value: format!("command {}", flags.value), span: flags.span.clone() });
            node.first_flags = Some(flags.value.clone());
        }
        node.environment.extend(self.table(&given.environment));
        node.files.extend(self.table(&given.files));
        node
    }

    pub(super) fn pattern(&mut self, text: &Text) -> String {
        if let Err(why) = commands::check_pattern(&text.value) {
            self.refuse(&text.span, why, "in a TOML string in single quotes, \\( matches a parenthesis");
        }
        text.value.clone()
    }
}
