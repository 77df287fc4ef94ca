//! `seedbed new NAME --node LANGUAGE`: a folder with a small node that speaks Maelstrom's protocol.

use std::path::Path;

use crate::exit::Exit;
use crate::language::Language;
use crate::problem::Problem;
use crate::term::{OutputStream, Terminal};
use crate::text::{myself, quoted};

const MANIFEST: &str = r#"[package]
name = "node"
edition = "2024"

[[bin]]
name = "node"
path = "node.rs"

[dependencies]
serde_json = "1"

[workspace]
"#;

struct Starter {
    files: &'static [(&'static str, &'static str)],
    /// The command that builds it, if it needs one.
    build: Option<&'static str>,
    program: &'static str,
}

impl Language {
    fn starter(self) -> Starter {
        match self {
            Self::Go => Starter {
                files: &[("node.go", template_text!("nodes/node.go"))],
                build: Some("go build node.go"),
                program: "node",
            },
            Self::Cpp => Starter {
                files: &[("node.cpp", template_text!("nodes/node.cpp"))],
                build: Some("g++ -std=c++17 -O1 -pthread node.cpp -o node   # needs nlohmann-json3-dev"),
                program: "node",
            },
            Self::Python => Starter {
                files: &[("node.py", template_text!("nodes/node.py"))],
                build: None,
                program: "node.py",
            },
            Self::Rust => Starter {
                files: &[("node.rs", template_text!("nodes/node.rs")), ("Cargo.toml", MANIFEST)],
                build: Some("cargo build --release"),
                program: "target/release/node",
            },
        }
    }
}

pub(super) fn run(folder: &Path, language: Language, term: &Terminal) -> Result<Exit, Problem> {
    if folder == Path::new("-") {
        return Err(Problem::refused(
            "the new folder needs a name",
            "for example: seedbed new gossip --node go",
        ));
    }
    let Starter { files, build, program } = language.starter();
    super::folder::write(folder, files.iter().copied())?;
    let (folder, build) = (quoted(&folder.display().to_string()), build.map(|line| format!("  {line}\n")));
    let test = format!("{} maelstrom test --challenge 3c --bin {program}", quoted(&myself()));
    let text =
        format!("wrote {folder}; test it with\n  cd {folder}\n{}  {test}\n", build.unwrap_or_default());
    term.write(OutputStream::Stdout, &text);
    Ok(Exit::Holds)
}
