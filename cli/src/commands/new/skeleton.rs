//! `seedbed new NAME --lab LAB`: a folder with the skeleton of a lab.

use std::path::Path;

use crate::exit::Exit;
use crate::labs::{GUIDE, Lab};
use crate::language::Language;
use crate::problem::Problem;
use crate::term::{OutputStream, Terminal};
use crate::text::{myself, quoted};

/// Paths in the new folder, each with its text.
type Files = &'static [(&'static str, &'static str)];

macro_rules! files {
    ($($path:literal = $source:literal),*) => {
        &[$(($path, template_text!("labs/", $source))),*]
    };
}

// Cargo would leave a folder with a file `Cargo.toml` out of the published crate.
const RUST: Files = files!("Cargo.toml" = "rust/manifest.toml");
const RUST_STORE: Files = files!("src/main.rs" = "rust/lines.rs");
const RUST_NET: Files = files!("src/net.rs" = "rust/net.rs");
const RUST_LOG: Files = files!(
    "src/main.rs" = "rust/replica.rs",
    "src/log.rs" = "rust/log.rs",
    "src/report.rs" = "rust/report.rs"
);
const RUST_SERVICE: Files = files!("src/service.rs" = "rust/service.rs");
const RUST_RAFT: Files = files!("src/protocol.rs" = "raft/protocol.rs");
const GO: Files = files!("go.mod" = "go/go.mod");
const CPP: Files = files!("Makefile" = "cpp/Makefile");

/// A lab, a language, and the groups of its files.
const SKELETONS: &[(&str, Language, &[Files])] = &[
    ("wal", Language::Rust, &[RUST, RUST_STORE, files!("src/store.rs" = "wal/store.rs")]),
    ("wal", Language::Go, &[GO, files!("main.go" = "go/lines.go", "store.go" = "wal/store.go")]),
    ("wal", Language::Cpp, &[CPP, files!("main.cpp" = "cpp/lines.cpp", "store.hpp" = "wal/store.hpp")]),
    ("wal", Language::Python, &[files!("node.py" = "wal/wal_node.py")]),
    ("lsm", Language::Rust, &[RUST, RUST_STORE, files!("src/store.rs" = "lsm/store.rs")]),
    ("btree", Language::Rust, &[RUST, RUST_STORE, files!("src/store.rs" = "btree/store.rs")]),
    ("raft", Language::Rust, &[RUST, RUST_NET, RUST_LOG, RUST_SERVICE, RUST_RAFT]),
    (
        "raft",
        Language::Go,
        &[GO, files!("main.go" = "go/replica.go", "log.go" = "go/log.go", "raft.go" = "raft/raft.go")],
    ),
    (
        "raft",
        Language::Cpp,
        &[
            CPP,
            files!(
                "main.cpp" = "cpp/replica.cpp",
                "given.hpp" = "cpp/given.hpp",
                "raft.hpp" = "raft/raft.hpp"
            ),
        ],
    ),
    (
        "kv",
        Language::Rust,
        &[RUST, RUST_NET, RUST_LOG, RUST_RAFT, files!("src/service.rs" = "kv/service.rs")],
    ),
    ("paxos", Language::Rust, &[RUST, RUST_NET, files!("src/main.rs" = "paxos/main.rs")]),
    (
        "zab",
        Language::Rust,
        &[RUST, RUST_NET, RUST_LOG, RUST_SERVICE, files!("src/protocol.rs" = "zab/protocol.rs")],
    ),
    ("percolator", Language::Rust, &[RUST, RUST_NET, files!("src/main.rs" = "percolator/main.rs")]),
    ("mapreduce", Language::Rust, &[RUST, RUST_NET, files!("src/main.rs" = "mapreduce/main.rs")]),
];

pub(super) fn run(folder: &Path, lab: &Lab, language: Language, term: &Terminal) -> Result<Exit, Problem> {
    if folder == Path::new("-") {
        let help = format!("for example: seedbed new my-{0} --lab {0}", lab.name);
        return Err(Problem::refused("the new folder needs a name", help));
    }
    let of_lab = || SKELETONS.iter().filter(|(name, ..)| *name == lab.name);
    let Some((.., groups)) = of_lab().find(|(_, known, _)| *known == language) else {
        let known = Vec::from_iter(of_lab().map(|(_, language, _)| language.name())).join(", ");
        return Err(Problem::refused(
            format!("the lab {} has no skeleton in {}", lab.name, language.name()),
            format!(
                "it has {known}; `seedbed grade {} --bin FILE` grades a program in any language",
                lab.name
            ),
        ));
    };
    let guide = lab.guide();
    let own = [(GUIDE, &*guide), (".gitignore", "/node\n/runs\n/target\n")];
    super::folder::write(folder, own.iter().chain(groups.iter().copied().flatten()).copied())?;
    let (folder, seedbed) = (quoted(&folder.display().to_string()), quoted(&myself()));
    let text = format!(
        "wrote {folder}; read its {GUIDE}, and grade it with\n  cd {folder} && {seedbed} grade {}\n",
        lab.name
    );
    term.write(OutputStream::Stdout, &text);
    Ok(Exit::Holds)
}
