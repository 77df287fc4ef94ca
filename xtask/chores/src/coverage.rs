//! `cargo xtask coverage`: counts the lines of the code under test that the general swarms do not reach.
//!
//! It follows the rustc book, "Instrumentation-based Code Coverage". LLVM's tools must be of the compiler's version.

use std::collections::BTreeMap;
use std::fs;
use std::io;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use crate::process::output;
use crate::release;

/// The protocol of `seedbed new --protocol`. Only its swarm runs `host::small`.
const TEMPLATE: &str = "seedbed/templates/short-raft";
/// Each swarm, with its number of seeds for each row. Runs with transactions cost most.
const SWARMS: [(&str, u64); 10] = [
    ("scenarios/raft/swarm.toml", 200),
    ("scenarios/multi-paxos/swarm.toml", 200),
    ("scenarios/zab/swarm.toml", 200),
    ("scenarios/vr/swarm.toml", 200),
    ("scenarios/paxos/swarm.toml", 50),
    ("scenarios/abd/swarm.toml", 50),
    ("scenarios/engines/swarm.toml", 200),
    ("scenarios/percolator/swarm.toml", 12),
    ("scenarios/sql/swarm.toml", 5),
    ("seedbed/templates/short-raft/scenario.toml", 50),
];
/// The sources of the crates `protocols`, `host`, `node` and `storage`.
const SOURCES: [&str; 4] = ["protocols/src", "node/host/src", "node/src", "storage/src"];

#[derive(clap::Args)]
pub(crate) struct CoverageArgs {
    /// Measure another commit.
    #[arg(long, value_name = "REV")]
    of: Option<String>,
    /// List the numbers of the unreached lines in each file.
    #[arg(long)]
    lines: bool,
}

#[derive(Debug, Default, PartialEq)]
struct FileCoverage {
    lines: usize,
    unreached: Vec<u32>,
}

pub(crate) fn run(root: &Path, args: &CoverageArgs) -> io::Result<()> {
    let tree = args.of.as_ref().map_or_else(|| Ok(root.to_owned()), |it| release::checkout(root, it))?;
    let (profdata, cov) = (llvm_tool("llvm-profdata")?, llvm_tool("llvm-cov")?);
    let (program, scratch) = (build(&tree, &root.join("target/coverage"))?, tempfile::tempdir()?);
    let [raw, merged] = ["swarms.profraw", "swarms.profdata"].map(|name| scratch.path().join(name));
    let mut profiles = Vec::new();
    for (index, (swarm, seeds)) in SWARMS.iter().enumerate() {
        profiles.push(raw.with_extension(index.to_string()));
        let mut sweep = Command::new(&program);
        // The counters are not atomic, so a second thread could lose counts.
        sweep.arg("sweep").arg(tree.join(swarm)).args(["--seeds", &format!("0..{seeds}"), "--jobs", "1"]);
        sweep.current_dir(&scratch).env("LLVM_PROFILE_FILE", &profiles[index]).stdout(Stdio::null());
        // Exit code 3 says that so few seeds have missed a situation.
        let status = sweep.status()?;
        if !matches!(status.code(), Some(0 | 3)) {
            return Err(io::Error::other(format!("the sweep of {swarm} failed: {status}")));
        }
    }
    output(Command::new(profdata).args(["merge", "-sparse", "-o"]).arg(&merged).args(profiles))?;
    let export = ["export", "-format=lcov", "-skip-functions", "-instr-profile"];
    let lcov = output(Command::new(cov).args(export).arg(merged).arg(program))?;
    print(&read_lcov(&lcov), &tree, args.lines);
    Ok(())
}

fn print(files: &BTreeMap<&Path, FileCoverage>, tree: &Path, has_lines: bool) {
    for source in SOURCES {
        let (mut lines, mut unreached) = (0, 0);
        for (path, file) in files {
            // A file `bugs.rs` holds the wrong behaviour of planted bugs.
            let Ok(name) = path.strip_prefix(tree.join(source)) else { continue };
            if name.ends_with("bugs.rs") {
                continue;
            }
            (lines, unreached) = (lines + file.lines, unreached + file.unreached.len());
            if has_lines && !file.unreached.is_empty() {
                println!("  {source}/{}: {:?}", name.display(), file.unreached);
            }
        }
        println!("{source}: {unreached} of {lines} lines are not reached");
    }
}

/// Debian's packages add the major version to each name.
fn llvm_tool(name: &str) -> io::Result<String> {
    let about = output(Command::new("rustc").arg("-vV"))?;
    let major = about.split_once("LLVM version: ").and_then(|(_, version)| version.split('.').next());
    let major = major.ok_or_else(|| io::Error::other("`rustc -vV` names no version of LLVM"))?;
    let is_installed = |tool: &String| Command::new(tool).arg("--version").output().is_ok();
    let tool = [format!("{name}-{major}"), name.to_owned()].into_iter().find(is_installed);
    tool.ok_or_else(|| io::Error::other(format!("`{name}` is missing; on Debian, install llvm-{major}")))
}

/// Builds the command line with the template's protocol added, and with counters.
fn build(tree: &Path, folder: &Path) -> io::Result<PathBuf> {
    let path = |part: &str| tree.join(part).display().to_string();
    let (library, main) = (path(&format!("{TEMPLATE}/src/lib.rs")), path(&format!("{TEMPLATE}/src/main.rs")));
    let (seedbed, cli) = (path("seedbed"), path("cli"));
    let manifest = toml::toml! {
        package = { name = "short-raft", edition = "2024" }
        workspace = {}
        lib = { path = library }
        bin = [{ name = "short-raft", path = main }]
        profile = { release = { opt-level = 1, codegen-units = 4 } }
        [dependencies]
        seedbed = { path = seedbed, features = ["cli"] }
        seedbed-cli = { path = cli }
        serde = { version = "1", features = ["derive"] }
    };
    fs::create_dir_all(folder)?;
    fs::write(folder.join("Cargo.toml"), manifest.to_string())?;
    fs::copy(tree.join("Cargo.lock"), folder.join("Cargo.lock"))?;
    let mut cargo = Command::new("cargo");
    cargo.args(["build", "--release", "--quiet", "--target-dir", "."]).current_dir(folder);
    // Build scripts get counters too, and would leave their counts in the source folders.
    cargo.env("RUSTFLAGS", "-C instrument-coverage").env("LLVM_PROFILE_FILE", folder.join("build.profraw"));
    output(&mut cargo).map(|_| folder.join("release/short-raft"))
}

/// Reads the records `SF:path` and `DA:line,count` of a tracefile, as `man geninfo` describes them.
fn read_lcov(text: &str) -> BTreeMap<&Path, FileCoverage> {
    let (mut files, mut path) = (BTreeMap::<_, FileCoverage>::new(), Path::new(""));
    for record in text.lines() {
        if let Some(name) = record.strip_prefix("SF:") {
            path = Path::new(name);
        } else if let Some((line, count)) = record.strip_prefix("DA:").and_then(|it| it.split_once(',')) {
            let file = files.entry(path).or_default();
            file.lines += 1;
            file.unreached.extend(line.parse::<u32>().ok().filter(|_| count == "0"));
        }
    }
    files
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_lines_with_a_count_of_zero_are_unreached() {
        let files =
            read_lcov("SF:/a.rs\nDA:1,10\nDA:2,0\nLF:2\nend_of_record\nSF:/b.rs\nDA:7,0\nDA:8,1\nDA:9,0\n");
        assert_eq!(files[Path::new("/a.rs")], FileCoverage { lines: 2, unreached: vec![2] });
        assert_eq!(files[Path::new("/b.rs")], FileCoverage { lines: 3, unreached: vec![7, 9] });
    }
}
