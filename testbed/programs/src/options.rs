//! Passes a scenario's `cluster.options` to programs.

use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_json::{Map, Value};

/// The table of options, and the result of reading it.
pub(super) struct ProgramOptions {
    given: Map<String, Value>,
    /// Whether the setup read the options.
    are_read: bool,
    /// Why they are invalid.
    refused: Option<String>,
}

impl ProgramOptions {
    pub(super) fn new(given: &Value) -> Self {
        Self { given: given.as_object().cloned().unwrap_or_default(), are_read: false, refused: None }
    }

    /// Reads the options as a `T`. If they are invalid, returns the default, and [`ProgramOptions::check`] reports the
    /// error.
    pub(super) fn read<T: Default + Serialize + DeserializeOwned>(&mut self) -> T {
        self.are_read = true;
        merged(&self.given).unwrap_or_else(|error| {
            self.refused.get_or_insert(error);
            T::default()
        })
    }

    /// Checks that the setup accepted the options.
    pub(super) fn check(self) -> Result<(), String> {
        match self.refused {
            Some(error) => Err(error),
            None if self.are_read || self.given.is_empty() => Ok(()),
            None => Err("this program has no options: it does not call `bed.options()`".to_owned()),
        }
    }
}

/// Returns the default with the given fields overridden.
fn merged<T: Default + Serialize + DeserializeOwned>(given: &Map<String, Value>) -> Result<T, String> {
    let usual = serde_json::to_value(T::default()).map_err(|error| error.to_string())?;
    let Value::Object(mut all) = usual else {
        return Err("options must be a struct with named fields".to_owned());
    };
    for (name, value) in given {
        let Some(field) = all.get_mut(name) else {
            let known = all.keys().map(|name| format!("`{name}`")).collect::<Vec<_>>().join(", ");
            // Use serde's wording, so that callers can find the field's name in the message.
            return Err(format!("unknown field `{name}`, expected one of {known}"));
        };
        *field = value.clone();
    }
    serde_json::from_value(Value::Object(all)).map_err(|error| error.to_string())
}
