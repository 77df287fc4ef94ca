//! The reference tables, generated from the code that defines them.

use std::path::Path;
use std::{fs, io};

use contract::Replica;
use serde_json::{Value, json};
use testbed::{limits, scenario};

const HEAD: &str = "| Key | Default | Meaning |\n|---|---|---|\n";

pub(super) fn named(root: &Path, name: &str) -> io::Result<String> {
    match name {
        "faults" => Ok(scenario::reference()),
        "keys" => Ok(keys()),
        "limits" => Ok(limits::table()),
        "options" => options(root),
        #[cfg(target_os = "linux")]
        "trophies" => crate::shelf::trophies::table(root),
        _ => Err(io::Error::other(format!("there is no table `{name}`"))),
    }
}

fn table_line(key: &str, default: &Value, about: &str) -> String {
    let default = toml::Value::try_from(default).map_or("–".to_owned(), |value| format!("`{value}`"));
    format!("| `{key}` | {default} | {} |\n", about.replace('\n', " "))
}

/// Faults have a page of their own. The other tables repeat the keys of another section.
const WITHOUT_SECTION: [&str; 12] = [
    "fault",
    "row.expect",
    "cluster.node.NAME",
    "cluster.ready",
    "service.NAME.replica.NAME",
    "service.NAME.healthy",
    "test.volumes",
    "cluster.client.append",
    "cluster.client.cas",
    "cluster.client.create",
    "cluster.client.delete",
    "cluster.client.put",
];

/// The keys of scenarios, from their schema.
fn keys() -> String {
    let schema = scenario::schema();
    section(&schema["$defs"], &schema, "")
}

/// The table of one section, followed by those of the sections within it.
fn section(definitions: &Value, schema: &Value, prefix: &str) -> String {
    let (mut own, mut inner) = (HEAD.to_owned(), String::new());
    for (key, field) in schema["properties"].as_object().into_iter().flatten() {
        let of_names = &field["additionalProperties"];
        let reference = [field, &field["items"], &field["anyOf"][0], of_names]
            .into_iter()
            .find_map(|it| it["$ref"].as_str());
        let definition = reference.map(|name| &definitions[name.trim_start_matches("#/$defs/")]);
        let about = field["description"].as_str().expect("every scenario key should have a doc comment");
        // Drop the description's closing "At most …" sentence. The manual lists the maximums in a separate table.
        let about = about.rsplit_once(" At most ").map_or(about, |(about, _)| about);
        let path =
            if of_names.is_object() { format!("{prefix}{key}.NAME") } else { format!("{prefix}{key}") };
        match definition.filter(|definition| definition["properties"].is_object()) {
            Some(definition) if !WITHOUT_SECTION.contains(&path.as_str()) => {
                let heading =
                    if field["items"].is_object() { format!("[[{path}]]") } else { format!("[{path}]") };
                inner += &format!(
                    "\n## `{heading}`\n\n{about}\n\n{}",
                    section(definitions, definition, &format!("{path}."))
                );
            }
            _ => own += &table_line(key, &field["default"], about),
        }
    }
    own + &inner
}

/// The options of every protocol: defaults from `Default`, and the first sentence of each field's documentation.
fn options(root: &Path) -> io::Result<String> {
    fn defaults<R: Replica>() -> (&'static str, Value) {
        (R::NAME, json!(R::Options::default()))
    }
    let mut text = String::new();
    for (name, defaults) in protocols::map_protocols!(defaults) {
        let source = options_source(root, name)?;
        let fields =
            defaults.as_object().expect("a protocol's options should serialize to a JSON object").iter();
        let lines: String =
            fields.map(|(key, default)| table_line(key, default, &summary(&source, key))).collect();
        if !lines.is_empty() {
            text += &format!("\n### `{name}`\n\n{HEAD}{lines}");
        }
    }
    Ok(text)
}

/// The file that defines a protocol's options: `options.rs` in the protocol's folder, or else its only file.
fn options_source(root: &Path, protocol: &str) -> io::Result<String> {
    let module = root.join("protocols/src").join(protocol.replace('-', "_"));
    fs::read_to_string(if module.is_dir() { module.join("options.rs") } else { module.with_extension("rs") })
}

/// The first sentence of the documentation of the option `key`.
fn summary(source: &str, key: &str) -> String {
    let field = format!("\n    pub {}:", key.replace('-', "_"));
    let (before, _) =
        source.split_once(&field).unwrap_or_else(|| panic!("found no public field for the option {key}"));
    let above = before.lines().rev().map(str::trim).skip_while(|line| line.starts_with("#["));
    let lines = above.map_while(|line| line.strip_prefix("///"));
    let text = lines.fold(String::new(), |below, line| line.to_owned() + &below);
    text.split_inclusive(". ")
        .next()
        .expect("every protocol option should have a doc comment")
        .trim()
        .to_owned()
}
