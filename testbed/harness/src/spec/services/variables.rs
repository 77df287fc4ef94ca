//! The variables that commands get from the user's environment. A saved spec has only their names.

use std::fmt;
use std::path::PathBuf;

use serde::{Deserialize, Serialize};

use super::CommandSpec;

/// A word of a secret's name ends in one of these.
const SECRET_WORDS: &str =
    "AUTH CREDENTIALS KEY PASS PASSPHRASE PASSWD PASSWORD PIN PW PWD SALT SECRET TOKEN";
/// A shorter value would match all over a program's output.
const SECRET_BYTES_MIN: usize = 4;
/// The same, for a variable whose name suggests no secret.
const UNNAMED_SECRET_BYTES_MIN: usize = 8;
/// Up to this length, a word such as `production` or a number such as `10.0.0.1` is a setting.
const SETTING_BYTES_MAX: usize = 12;

/// The origin of a placeholder's value.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
#[non_exhaustive]
pub struct VariableSpec {
    /// The name of the variable.
    pub name: String,
    /// The folder of its Compose file and of `.env`. The path starts at the scenario's folder.
    pub folder: PathBuf,
    /// The `env_file` that sets it. The path starts at `folder`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub file: Option<PathBuf>,
    /// If a command splits the value: the index of this word.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub word: Option<usize>,
    /// The placeholders of the variables to which its file refers.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub needs: Vec<String>,
    /// Its value in this process.
    #[serde(skip)]
    pub value: Withheld,
}

/// A value that is never saved, printed or compared. `None` if it is missing.
#[derive(Clone, Default)]
#[non_exhaustive]
pub struct Withheld(pub Option<String>);

impl PartialEq for Withheld {
    fn eq(&self, _: &Self) -> bool {
        true
    }
}

impl fmt::Debug for Withheld {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(if self.0.is_some() { "Withheld" } else { "Missing" })
    }
}

impl VariableSpec {
    /// Whether a value must also stay out of quotations. To hide `yes` or `1` there would only garble them.
    pub fn looks_secret(name: &str, value: &str) -> bool {
        let name = name.to_ascii_uppercase();
        if name.split('_').any(|word| SECRET_WORDS.split(' ').any(|ending| word.ends_with(ending))) {
            return value.len() >= SECRET_BYTES_MIN && !["true", "false"].contains(&value);
        }
        let is_word = value.bytes().all(|byte| byte.is_ascii_alphabetic());
        let is_number = value.bytes().all(|byte| byte.is_ascii_digit() || byte == b'.');
        let is_setting = value.len() <= SETTING_BYTES_MAX && (is_word || is_number);
        value.len() >= UNNAMED_SECRET_BYTES_MIN && !is_setting
    }
}

/// Commands need variables that have no value here.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("these variables are not set: {}", names.join(", "))]
#[non_exhaustive]
pub struct MissingVariables {
    /// Their names, each once.
    pub names: Vec<String>,
}

impl MissingVariables {
    /// What the user can do.
    pub const REMEDY: &str = "only their names were saved: export them, or restore their env file";
}

impl CommandSpec {
    /// Checks that each of its [variables](Self::variables) has a value.
    ///
    /// # Errors
    /// If some have none.
    pub fn require_variables(&self) -> Result<(), MissingVariables> {
        let missing = self.variables.values().filter(|variable| variable.value.0.is_none());
        let mut names = Vec::from_iter(missing.map(|variable| variable.name.clone()));
        names.sort();
        names.dedup();
        if names.is_empty() { Ok(()) } else { Err(MissingVariables { names }) }
    }

    /// The name and the value of each variable that [looks secret](VariableSpec::looks_secret).
    pub fn secrets(&self) -> impl Iterator<Item = (&str, &str)> {
        let all = self.variables.values().filter_map(|it| Some((it.name.as_str(), it.value.0.as_deref()?)));
        all.filter(|(name, value)| VariableSpec::looks_secret(name, value))
    }
}
