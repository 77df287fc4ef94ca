//! The flags that change a scenario.

use std::path::PathBuf;
use std::{fs, io};

use clap::{Args, ValueHint};
use testbed::Bug;

use crate::values::bug_parser;

#[derive(Clone, Debug, Default, Args)]
pub(crate) struct ScenarioChanges {
    /// Override a key: net.loss=0.1, fault.NAME.at=4s
    #[arg(long, value_name = "KEY=VALUE")]
    pub(crate) set: Vec<String>,
    /// Plant a known bug; `seedbed list bugs` shows them
    #[arg(long, value_name = "NAME", value_parser = bug_parser(), hide_possible_values = true)]
    pub(crate) bug: Option<Bug>,
    /// Select one row of the scenario
    #[arg(long, value_name = "NAME")]
    pub(crate) row: Option<String>,
    /// Take container images from this archive of `docker save`, or OCI layout
    #[arg(long, value_name = "FILE", value_parser = existing_path, value_hint = ValueHint::AnyPath)]
    pub(crate) images: Vec<PathBuf>,
}

fn existing_path(text: &str) -> io::Result<PathBuf> {
    fs::canonicalize(text)
}

impl ScenarioChanges {
    /// Each `--set`, and `--images` as the key that it stands for.
    pub(crate) fn overrides(&self) -> Vec<String> {
        let paths = Vec::from_iter(self.images.iter().map(|path| path.display().to_string()));
        let images = (!paths.is_empty()).then(|| format!("images={}", toml::Value::from(paths)));
        self.set.iter().cloned().chain(images).collect()
    }
}
