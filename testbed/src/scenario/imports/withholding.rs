//! Puts placeholders where a Compose file has the values of variables. So no scenario or spec holds those values.
//!
//! Only commands, `environment` and `files` are templates. A value in another key, such as an image's tag, stays.

use std::collections::{BTreeMap, BTreeSet};
use std::env;
use std::path::{Path, PathBuf};

use compose::Insertion;
use run::commands::Template;
use run::spec::VariableSpec;

use super::variables::{Finder, Variables};

/// A replay has the paths of the user's files anyway.
const FOLDER_VARIABLES: [&str; 2] = ["HOME", "PWD"];
/// A value is split again for each of its words, which takes quadratic time.
const SPLIT_BYTES_MAX: usize = 8 << 10;

pub(super) struct Withholder {
    /// The scenario's folder.
    root: PathBuf,
    /// The path from there to the Compose file's.
    folder: PathBuf,
    /// The names of `save-variables`.
    saved: Vec<String>,
    finder: Finder,
    pub(super) variables: Variables,
    /// The placeholders of each name.
    placeholders: BTreeMap<String, Vec<String>>,
    /// The variables that look secret, and whose values stay all the same.
    pub(super) exposed: BTreeSet<String>,
}

impl Withholder {
    pub(super) fn new(root: &Path, folder: &Path, saved: Vec<String>) -> Self {
        Self {
            root: root.to_owned(),
            folder: folder.to_owned(),
            saved,
            finder: Finder::default(),
            variables: Variables::new(),
            placeholders: BTreeMap::new(),
            exposed: BTreeSet::new(),
        }
    }

    fn is_saved(&self, name: &str) -> bool {
        self.saved.iter().any(|saved| saved == name || saved == "*")
    }

    /// Notes a value for which no placeholder can stand.
    pub(super) fn expose(&mut self, Insertion { name, value, .. }: &Insertion) {
        let is_harmless = self.is_saved(name) || FOLDER_VARIABLES.contains(&name.as_str());
        if !is_harmless && VariableSpec::looks_secret(name, value) {
            self.exposed.insert(name.clone());
        }
    }

    /// The template of a text.
    pub(super) fn text(&mut self, text: &str, insertions: &[Insertion]) -> String {
        self.template(text, insertions.iter(), Template::literal)
    }

    /// The template of a command.
    pub(super) fn command(&mut self, words: &[String], insertions: &[Insertion]) -> String {
        let word = |(index, word): (usize, &String)| {
            let own = Vec::from_iter(insertions.iter().filter(|it| it.argument == index));
            if own.iter().all(|it| self.is_saved(&it.name)) {
                return Template::of_words(std::slice::from_ref(word));
            }
            let written = |text: &str| Template::literal(&text.replace('\'', r"'\''"));
            format!("'{}'", self.template(word, own.into_iter(), written))
        };
        Vec::from_iter(words.iter().enumerate().map(word)).join(" ")
    }

    fn template<'a>(
        &mut self,
        text: &str,
        insertions: impl Iterator<Item = &'a Insertion>,
        written: impl Fn(&str) -> String,
    ) -> String {
        let mut template = String::new();
        let mut end = 0;
        for insertion in insertions {
            if let Some(name) = self.placeholder(insertion, &text[insertion.range.clone()]) {
                template += &format!("{}{{{name}}}", written(&text[end..insertion.range.start]));
                end = insertion.range.end;
            }
        }
        template + &written(&text[end..])
    }

    fn placeholder(&mut self, insertion: &Insertion, part: &str) -> Option<String> {
        if self.is_saved(&insertion.name) {
            return None;
        }
        let mut variable = self.variable(&insertion.name, part);
        variable.file.clone_from(&insertion.file);
        if *part != *insertion.value {
            if insertion.value.len() <= SPLIT_BYTES_MAX {
                let words = compose::words_of(&insertion.value).unwrap_or_default();
                variable.word = words.iter().position(|word| word == part);
            }
            if variable.word.is_none() {
                self.expose(insertion);
                return None;
            }
        }
        let mut needs = BTreeSet::new();
        match self.finder.file_of(&variable, &self.root) {
            Some(file) if file.values[&insertion.name] == *insertion.value => needs.clone_from(&file.needs),
            // The file alone gives another value, as when it refers to `environment`. A replay must ask for this one.
            _ => variable.file = None,
        }
        for name in needs.iter().filter(|name| **name != insertion.name) {
            let needed = self.variable(name, &env::var(name).unwrap_or_default());
            variable.needs.push(self.add(needed));
        }
        Some(self.add(variable))
    }

    fn variable(&self, name: &str, value: &str) -> VariableSpec {
        let mut variable = VariableSpec::default();
        variable.name = name.to_owned();
        variable.folder.clone_from(&self.folder);
        variable.value.0 = Some(value.to_owned());
        variable
    }

    /// Returns its placeholder: `env-NAME`, and then `env-NAME-2` for another origin of that name.
    fn add(&mut self, variable: VariableSpec) -> String {
        let name = variable.name.replace(|letter: char| !letter.is_ascii_alphanumeric(), "_");
        let known = self.placeholders.entry(name.clone()).or_default();
        let is_same = |other: &VariableSpec| *other == variable && other.value.0 == variable.value.0;
        if let Some(placeholder) = known.iter().find(|placeholder| is_same(&self.variables[*placeholder])) {
            return placeholder.clone();
        }
        let placeholder = match known.len() {
            0 => format!("env-{name}"),
            others => format!("env-{name}-{}", others + 1),
        };
        known.push(placeholder.clone());
        self.variables.insert(placeholder.clone(), variable);
        placeholder
    }
}
