//! `cargo xtask dist`: what a user gets who has no Rust. One static program with its licences, manual and completions, as an
//! archive and as a package of Debian.

mod archive;
mod deb;
mod licences;

use std::path::{Path, PathBuf};
use std::process::Command;
use std::{fs, io};

use clap::Args;

use crate::process::output;
use archive::Entry;

/// The shells that have completions: each one's name, and the file that it looks for.
const SHELLS: [(&str, &str); 3] = [("bash", "seedbed.bash"), ("zsh", "_seedbed"), ("fish", "seedbed.fish")];

#[derive(Args)]
pub(crate) struct DistArgs {
    /// What to build for. Of a target with musl, which is linked statically, comes a package of Debian too.
    #[arg(long, value_name = "TRIPLE", default_value_t = format!("{}-unknown-linux-musl", std::env::consts::ARCH))]
    target: String,
    /// The profile to build with: `dev` is quick.
    #[arg(long, default_value = "release")]
    profile: String,
}

/// What is packed, whatever the format.
struct ReleaseContents {
    version: String,
    target: String,
    commit: Commit,
    program: Vec<u8>,
    /// The licence of Seedbed, and those of all that the program contains.
    licences: Vec<Entry>,
    /// Pages of the manual.
    pages: Vec<Entry>,
    /// Scripts for shells.
    completions: Vec<Entry>,
}

/// The commit that was built. It supplies all timestamps, so the same commit gives the same files.
struct Commit {
    hash: String,
    /// When it was made, in seconds since 1970.
    time: u64,
    /// The same time in RFC 2822 format.
    date: String,
}

/// Builds and packs.
pub(crate) fn run(root: &Path, options: &DistArgs) -> io::Result<bool> {
    let out = root.join("target/dist");
    fs::create_dir_all(&out)?;
    let release = build(root, &out, options)?;
    let name = format!("seedbed-{}-{}", release.version, release.target);
    let mut written = vec![out.join(format!("{name}.tar.gz"))];
    fs::write(&written[0], archive::tar_gz(&tree(&release, &name), release.commit.time)?)?;
    if release.target.ends_with("-linux-musl") {
        let git = output(Command::new("git").current_dir(root).args(["var", "GIT_COMMITTER_IDENT"]))?;
        // Git prints "Name <address> seconds zone". Drop the last two words.
        let maintainer = git.rsplitn(3, ' ').last().unwrap_or_default();
        let package = deb::Package::new(&release, maintainer)?;
        written.push(out.join(package.file_name()));
        fs::write(&written[1], package.write(&release)?)?;
    }
    for path in written {
        let shown = path.strip_prefix(root).unwrap_or(&path).display();
        println!("{shown} ({} KiB)", fs::metadata(&path)?.len() / 1024);
    }
    Ok(true)
}

/// The files of the archive, below the folder `name`.
fn tree(release: &ReleaseContents, name: &str) -> Vec<Entry> {
    let mut entries = vec![Entry::program(format!("{name}/seedbed"), release.program.clone())];
    entries.extend(release.licences.iter().map(|entry| entry.below(name)));
    entries.extend(release.pages.iter().map(|entry| entry.below(&format!("{name}/man"))));
    entries.extend(release.completions.iter().map(|entry| entry.below(&format!("{name}/completions"))));
    entries
}

fn build(root: &Path, out: &Path, options: &DistArgs) -> io::Result<ReleaseContents> {
    let DistArgs { target, profile } = options;
    // Pass `strip` to rustc directly: Cargo 1.95 leaves the symbols in if `profile.*.strip` is set on the command line.
    let cargo = ["rustc", "--locked", "--package", "seedbed-cli", "--bin", "seedbed", "--target", target];
    let mut command = Command::new("cargo");
    command.current_dir(root).args(cargo).args(["--profile", profile]);
    command.arg("--target-dir").arg(root.join("target")).args(["--", "-C", "strip=symbols"]);
    let status = command.status()?;
    if !status.success() {
        return Err(io::Error::other(format!("{command:?}: {status}")));
    }
    let folder = if profile == "dev" { "debug" } else { profile };
    let program = root.join("target").join(target).join(folder).join("seedbed");

    let pages = out.join("man");
    if pages.exists() {
        fs::remove_dir_all(&pages)?;
    }
    output(Command::new(&program).arg("man").arg("--out").arg(&pages))?;
    let script = |(shell, file): (&str, &str)| {
        let script = output(Command::new(&program).args(["completions", shell]))?;
        Ok(Entry::file(file, format!("{script}\n").into_bytes()))
    };
    let commit = output(Command::new("git").current_dir(root).args(["log", "-1", "--format=%H %ct %cD"]))?;
    let mut commit = commit.splitn(3, ' ').map(str::to_owned);
    let mut field = || commit.next().ok_or_else(|| io::Error::other("git tells of no commit"));
    let licence = |name: &str| io::Result::Ok(Entry::file(name, fs::read(root.join(name))?));
    Ok(ReleaseContents {
        // All crates of the workspace share one version.
        version: env!("CARGO_PKG_VERSION").to_owned(),
        target: target.clone(),
        commit: Commit { hash: field()?, time: field()?.parse().map_err(io::Error::other)?, date: field()? },
        program: fs::read(&program)?,
        licences: vec![
            licence("LICENSE-MIT")?,
            licence("LICENSE-APACHE")?,
            Entry::file("LICENSES-THIRD-PARTY", licences::of_dependencies(root, target)?.into_bytes()),
        ],
        pages: read_all(&pages)?,
        completions: SHELLS.into_iter().map(script).collect::<io::Result<_>>()?,
    })
}

/// The files of a folder, by name.
fn read_all(folder: &Path) -> io::Result<Vec<Entry>> {
    let mut paths: Vec<PathBuf> = fs::read_dir(folder)?.map(|e| Ok(e?.path())).collect::<io::Result<_>>()?;
    paths.sort();
    let entry = |path: &PathBuf| {
        let name = path.file_name().unwrap_or_default().to_string_lossy();
        Ok(Entry::file(name, fs::read(path)?))
    };
    paths.iter().map(entry).collect()
}
