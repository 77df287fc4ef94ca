//! `seedbed new --application` and `--skill`: the starts for an application's developer, and for a coding agent.

use std::fs::{self, File};
use std::io::Write;
use std::path::Path;

use crate::exit::Exit;
use crate::problem::Problem;
use crate::term::{OutputStream, Terminal};
use crate::text::{myself, quoted};

const FILES: [(&str, &str); 4] = [
    ("scenario.toml", template_text!("application/scenario.toml")),
    ("api.py", template_text!("application/api.py")),
    ("pay.py", template_text!("application/pay.py")),
    ("audit.py", template_text!("application/audit.py")),
];
const SKILL: &str = template_text!("SKILL.md");
/// A skill's folder must have the skill's name (the Agent Skills specification, "name field").
const SKILL_PATH: &str = ".agents/skills/seedbed/SKILL.md";

pub(super) fn write_application(folder: Option<&Path>, term: &Terminal) -> Result<Exit, Problem> {
    let folder = folder.unwrap_or(Path::new("shop"));
    super::folder::write(folder, FILES)?;
    let folder = quoted(&folder.display().to_string());
    let steps =
        format!("  apt install postgresql python3-psycopg\n  cd {folder}\n  {} test\n", quoted(&myself()));
    term.write(
        OutputStream::Stdout,
        &format!("wrote {folder} with a scenario, a server and its test; run\n{steps}"),
    );
    Ok(Exit::Holds)
}

pub(super) fn write_skill(path: Option<&Path>, term: &Terminal) -> Result<Exit, Problem> {
    let path = match path {
        Some(folder) if folder.extension().is_none() => folder.join("SKILL.md"),
        file => file.unwrap_or(Path::new(SKILL_PATH)).to_owned(),
    };
    let write = || {
        fs::create_dir_all(path.parent().unwrap_or(Path::new("")))?;
        File::create_new(&path)?.write_all(SKILL.as_bytes())
    };
    write().map_err(|error| Problem::Write(path.clone(), error))?;
    term.write(OutputStream::Stdout, &format!("wrote {}\n", quoted(&path.display().to_string())));
    Ok(Exit::Holds)
}
