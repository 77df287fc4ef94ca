//! Finds the values of [variables](VariableSpec) again, for a replay or a resolved scenario.

use std::collections::BTreeMap;
#[cfg(feature = "images")]
use std::collections::BTreeSet;
use std::env;
use std::path::Path;
#[cfg(feature = "images")]
use std::path::PathBuf;

use run::spec::VariableSpec;
use serde::Deserialize;
use toml::de::{DeTable, ValueDeserializer};

use crate::scenario::diagnostic::ProblemList;

/// By their placeholders.
pub(crate) type Variables = BTreeMap<String, VariableSpec>;

/// The key under which a resolved scenario lists them.
pub(super) const KEY: &str = "variables";

/// Takes the list out of a resolved scenario in this folder.
pub(in crate::scenario) fn take(
    root: &mut DeTable<'_>,
    folder: &Path,
    problems: &mut ProblemList,
) -> Variables {
    let Some(table) = root.remove(KEY) else { return Variables::new() };
    let span = table.span();
    let mut variables = Variables::deserialize(ValueDeserializer::from(table)).unwrap_or_else(|error| {
        problems.add::<()>(span, error.message());
        Variables::new()
    });
    look_up(&mut variables, folder);
    variables
}

/// Those that some placeholders need. The scenario may have replaced the keys that used the others.
pub(in crate::scenario) fn in_use(all: &Variables, placeholders: &[String]) -> Variables {
    let needs = placeholders.iter().filter_map(|name| all.get(name)).flat_map(|variable| &variable.needs);
    placeholders.iter().chain(needs).filter_map(|name| Some((name.clone(), all.get(name)?.clone()))).collect()
}

/// Gives each its present value, if it has one. `folder` is the scenario's.
pub(crate) fn look_up(variables: &mut Variables, folder: &Path) {
    let mut finder = Finder::default();
    for variable in variables.values_mut() {
        variable.value.0 = finder.value(variable, folder);
    }
}

/// The variables of an env file.
#[cfg(feature = "images")]
#[derive(Default)]
pub(super) struct EnvFile {
    pub(super) values: BTreeMap<String, String>,
    /// Those of the process to which it refers.
    pub(super) needs: BTreeSet<String>,
}

/// Reads each env file once.
#[derive(Default)]
pub(super) struct Finder {
    #[cfg(feature = "images")]
    files: BTreeMap<(PathBuf, Option<PathBuf>), EnvFile>,
}

#[cfg(not(feature = "images"))]
impl Finder {
    fn value(&mut self, variable: &VariableSpec, _: &Path) -> Option<String> {
        env::var(&variable.name).ok().filter(|_| variable.word.is_none())
    }
}

#[cfg(feature = "images")]
impl Finder {
    fn value(&mut self, variable: &VariableSpec, folder: &Path) -> Option<String> {
        let in_file = self.file_of(variable, folder).map(|file| file.values[&variable.name].clone());
        let value = in_file.or_else(|| env::var(&variable.name).ok())?;
        match variable.word {
            Some(index) => Some(compose::words_of(&value)?.into_iter().nth(index).unwrap_or_default()),
            None => Some(value),
        }
    }

    /// The file that sets a variable. As in Compose, `env_file` wins over the environment, and that over `.env`.
    pub(super) fn file_of(&mut self, variable: &VariableSpec, folder: &Path) -> Option<&EnvFile> {
        let folder = folder.join(&variable.folder);
        let own = variable.file.clone().map(Some);
        let dot_env = env::var(&variable.name).is_err().then_some(None);
        let key = own.into_iter().chain(dot_env).map(|file| (folder.clone(), file)).find(|key| {
            let file = self.files.entry(key.clone()).or_insert_with(|| read(&key.0, key.1.as_deref()));
            file.values.contains_key(&variable.name)
        })?;
        self.files.get(&key)
    }
}

#[cfg(feature = "images")]
fn read(folder: &Path, file: Option<&Path>) -> EnvFile {
    let needs = std::cell::RefCell::new(BTreeSet::new());
    let of_process =
        |name: &str| env::var(name).ok().inspect(|_| _ = needs.borrow_mut().insert(name.to_owned()));
    let values = compose::read_env_file(folder, file, &of_process);
    EnvFile { values, needs: needs.into_inner() }
}
