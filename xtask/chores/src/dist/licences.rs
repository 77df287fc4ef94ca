//! The licences of what a program contains: most ask that their text goes with it.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;
use std::process::Command;
use std::{fs, io};

use serde_json::Value;

use crate::process::output;

/// The libraries that are linked besides the crates.
const BESIDE: &str = "The Rust standard library: Apache-2.0 OR MIT, The Rust Project Developers
";

/// Names of files that hold a licence, or belong to one.
const FILES: [&str; 5] = ["license", "licence", "copying", "notice", "unlicense"];

/// Identifies the Apache licence. Its text ships once, as a separate file.
const APACHE: &str = "Version 2.0, January 2004";

/// The licences of all crates that the program is made of on a target: a line for each crate, then each text with the crates
/// that it came with.
pub(crate) fn of_dependencies(root: &Path, target: &str) -> io::Result<String> {
    let metadata = ["metadata", "--format-version", "1", "--locked", "--filter-platform", target];
    let metadata = output(Command::new("cargo").current_dir(root).args(metadata))?;
    let metadata: Value = serde_json::from_str(&metadata)?;
    let mut text = format!("Seedbed contains:\n\n{BESIDE}");
    let mut texts: BTreeMap<String, Vec<String>> = BTreeMap::new();
    for package in contained(&metadata, "seedbed-cli") {
        let field = |name: &str| package[name].as_str().unwrap_or_default();
        let name = format!("{} {}", field("name"), field("version"));
        text += &format!("{name}: {}\n", field("license"));
        let folder = Path::new(field("manifest_path")).parent().unwrap_or(root);
        for entry in fs::read_dir(folder)? {
            let path = entry?.path();
            let file = path.file_name().unwrap_or_default().to_string_lossy().to_lowercase();
            if !path.is_file() || !FILES.iter().any(|known| file.starts_with(known)) {
                continue;
            }
            let licence = fs::read_to_string(&path)?;
            if !licence.contains(APACHE) {
                texts.entry(licence.trim_end().to_owned()).or_default().push(name.clone());
            }
        }
    }
    for (licence, mut of) in texts {
        of.dedup();
        text += &format!("\n{}\n{}:\n\n{licence}\n", "-".repeat(72), of.join(", "));
    }
    Ok(text)
}

/// The third-party packages that `program` links, sorted by name.
fn contained<'a>(metadata: &'a Value, program: &str) -> Vec<&'a Value> {
    let packages: BTreeMap<&str, &Value> = list(&metadata["packages"])
        .iter()
        .filter_map(|package| Some((package["id"].as_str()?, package)))
        .collect();
    let nodes: BTreeMap<&str, &Value> = list(&metadata["resolve"]["nodes"])
        .iter()
        .filter_map(|node| Some((node["id"].as_str()?, node)))
        .collect();
    let mut open: Vec<&str> =
        packages.iter().filter(|(_, package)| package["name"] == program).map(|(id, _)| *id).collect();
    let mut seen = BTreeSet::new();
    while let Some(id) = open.pop() {
        if !seen.insert(id) {
            continue;
        }
        let linked =
            |dependency: &&Value| list(&dependency["dep_kinds"]).iter().any(|kind| kind["kind"].is_null());
        let dependencies = list(&nodes[id]["deps"]).iter().filter(linked);
        open.extend(dependencies.filter_map(|dependency| dependency["pkg"].as_str()));
    }
    // Packages without a `source` are this workspace's own.
    let mut found: Vec<&Value> =
        seen.iter().map(|id| packages[id]).filter(|package| !package["source"].is_null()).collect();
    found.sort_by_key(|package| package["name"].as_str());
    found
}

/// The values of a list; none if it is something else.
fn list(value: &Value) -> &[Value] {
    value.as_array().map(Vec::as_slice).unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn licence_list_omits_dev_dependencies() {
        let package = |id: &str, source: Value| json!({ "id": id, "name": id, "source": source });
        let on = |id: &str, kind: Value| json!({ "pkg": id, "dep_kinds": [{ "kind": kind }] });
        let metadata = json!({
            "packages": [
                package("program", Value::Null), package("ours", Value::Null), package("far", json!("registry")),
                package("tests", json!("registry")), package("other", json!("registry")),
            ],
            "resolve": { "nodes": [
                { "id": "program", "deps": [on("ours", Value::Null), on("tests", json!("dev"))] },
                { "id": "ours", "deps": [on("far", Value::Null)] },
                { "id": "far", "deps": [] }, { "id": "tests", "deps": [] }, { "id": "other", "deps": [] },
            ] },
        });
        let names: Vec<_> = contained(&metadata, "program").iter().map(|package| &package["name"]).collect();
        assert_eq!(names, ["far"]);
    }
}
