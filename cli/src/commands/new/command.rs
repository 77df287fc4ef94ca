//! `seedbed new NAME --command`: a folder with a scenario for an unmodified program, and a client.

use std::fs;
use std::path::{Component, Path, PathBuf};

use testbed::scenario::Scenario;

use crate::calendar::tomorrow;
use crate::exit::Exit;
use crate::problem::Problem;
use crate::term::{OutputStream, Terminal};
use crate::text::{myself, quoted};

const SCENARIO: &str = template_text!("scenario.toml");
const CLIENT: &str = template_text!("client.py");

const OWN_CLIENT: &str = "client = { command = \"python3 client.py {address}\" }";
const REDIS_CLIENT: &str = "client = { speaks = \"redis\", port = 6379 }";

pub(super) fn run(folder: &Path, command: &str, term: &Terminal) -> Result<Exit, Problem> {
    let Some(name) = folder.file_name().and_then(|name| name.to_str()).filter(|name| *name != "-") else {
        return Err(Problem::refused(
            "the new folder needs a name",
            "for example: seedbed new my-test --command '…'",
        ));
    };
    let is_redis = command
        .split_whitespace()
        .next()
        .is_some_and(|it| it.ends_with("redis-server") || it.ends_with("valkey-server"));
    let command = anchored(command, folder);
    let fill = |line: &str| match line {
        "name = NAME" => format!("name = {}\n", toml::Value::from(name)),
        "command = COMMAND" => format!("command = {}\n", toml::Value::from(command.as_str())),
        "start = DATE" => format!("start = \"{}\"\n", tomorrow()),
        "CLIENT" if is_redis => format!("{REDIS_CLIENT}\n# For a client of your own: {OWN_CLIENT}\n"),
        "CLIENT" => format!("{OWN_CLIENT}\n# Redis's protocol and HTTP need no code: {REDIS_CLIENT}\n"),
        other => format!("{other}\n"),
    };
    let (path, text): (_, String) = (folder.join("scenario.toml"), SCENARIO.lines().map(fill).collect());
    Scenario::parse(&path.display().to_string(), &text, &[])?;
    super::folder::write(folder, [("scenario.toml", text.as_str()), ("client.py", CLIENT)])?;
    let next = if is_redis { "run it with" } else { "make client.py talk to your system, and then run" };
    let (folder, path) = (quoted(&folder.display().to_string()), quoted(&path.display().to_string()));
    term.write(
        OutputStream::Stdout,
        &format!(
            "wrote {folder} with scenario.toml and client.py; {next}\n  {} run {path}\n",
            quoted(&myself())
        ),
    );
    Ok(Exit::Holds)
}

/// The user wrote the paths of files for the current folder, but a scenario's start at its own.
fn anchored(command: &str, folder: &Path) -> String {
    let back = way_back(folder).or_else(|| std::env::current_dir().ok()).unwrap_or_default();
    let anchor = |(index, word): (usize, &str)| {
        if Path::new(word).is_file() && (index > 0 || word.contains('/')) {
            quoted(&back.join(word.trim_start_matches("./")).display().to_string())
        } else {
            word.to_owned()
        }
    };
    Vec::from_iter(command.split(' ').enumerate().map(anchor)).join(" ")
}

/// The relative path from a new folder to the current one, if it lies within that. A copy of the project then runs its
/// own files.
fn way_back(folder: &Path) -> Option<PathBuf> {
    let parent = std::path::absolute(folder).ok()?.parent()?.canonicalize().ok()?;
    let depth = parent.strip_prefix(fs::canonicalize(".").ok()?).ok()?.components().count() + 1;
    Some(std::iter::repeat_n(Component::ParentDir, depth).collect())
}
