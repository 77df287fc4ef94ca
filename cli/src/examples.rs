//! The applications in the repository's folder `examples`.

use std::path::Path;

use crate::scenarios;

/// Sorted pairs of a path, such as `lost-job/jobs.go`, and its text.
static FILES: &[(&str, &str)] = include!(concat!(env!("OUT_DIR"), "/applications.rs"));

pub(crate) const SCENARIO: &str = "scenario.toml";

/// The name and the description of each.
pub(crate) fn all() -> impl Iterator<Item = (String, &'static str)> {
    FILES.iter().filter_map(|(path, text)| {
        let folder = path.strip_suffix(SCENARIO)?.strip_suffix('/')?;
        Some((format!("examples/{folder}"), scenarios::about(text)))
    })
}

/// The files of the example with this name, by their paths within it. The name may leave out `examples/`.
pub(crate) fn files(name: &Path) -> Vec<(&'static str, &'static str)> {
    let folder = name.strip_prefix("examples").unwrap_or(name);
    let own = |&(path, text): &(&'static str, &'static str)| {
        let (first, rest) = path.split_once('/')?;
        (Path::new(first) == folder).then_some((rest, text))
    };
    FILES.iter().filter_map(own).collect()
}
