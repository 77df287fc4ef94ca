//! Runs the commands of one page as a new user would: in an empty folder, with `seedbed` on the `PATH`.
//!
//! A command must exit with 0, unless it ends in `# exits with N`. Its stdout and stderr are compared with the lines
//! below it, if there are any. In those, `...` matches any lines and `[..]` any text within a line.

use std::ffi::OsString;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::{env, fs, io};

use snapbox::Data;
use snapbox::filter::NormalizeToExpected;
use tempfile::TempDir;

pub(super) struct ShellSession {
    _home: TempDir,
    folder: PathBuf,
    path: OsString,
    /// The crates of all pages share this target folder, so Seedbed is compiled once for them.
    target: PathBuf,
}

impl ShellSession {
    pub(super) fn new(program: &Path, target: PathBuf) -> io::Result<Self> {
        let home = TempDir::new()?;
        let inherited = env::var_os("PATH").unwrap_or_default();
        let folders = program.parent().map(Path::to_owned).into_iter().chain(env::split_paths(&inherited));
        let path = env::join_paths(folders).map_err(io::Error::other)?;
        Ok(Self { folder: home.path().to_owned(), _home: home, path, target })
    }

    pub(super) fn folder(&self) -> &Path {
        &self.folder
    }

    pub(super) fn save(&self, name: &str, text: &str) -> io::Result<()> {
        fs::write(self.folder.join(name), text)
    }

    /// Returns the block with the outputs that its commands have now.
    pub(super) fn run(&mut self, block: &str) -> io::Result<String> {
        let mut new = String::new();
        for step in format!("\n{}", block.trim_end()).split("\n$ ").skip(1) {
            let (command, shown) = step.split_once('\n').unwrap_or((step, ""));
            new += &format!("$ {command}\n");
            let output = Data::text(self.output(command)?);
            if !shown.is_empty() {
                let shown = Data::text(format!("{shown}\n"));
                new += &NormalizeToExpected::new().redact().normalize(output, &shown).to_string();
            }
        }
        Ok(new)
    }

    pub(super) fn output(&mut self, command: &str) -> io::Result<String> {
        if let Some(folder) = command.strip_prefix("cd ") {
            self.folder.push(folder);
            return Ok(String::new());
        }
        let mut shell = Command::new("sh");
        // Cargo compiles Seedbed once for each set of features, and the pages' `cargo run` needs `cli`. So the tests use
        // that set too. `.ci/run` checks the smaller sets with clippy.
        let script = command.replace("cargo test", "cargo test --lib --features cli");
        shell.arg("-c").arg(format!("exec 2>&1; {script}")).current_dir(&self.folder);
        shell.env("PATH", &self.path).env("CARGO_TARGET_DIR", &self.target);
        // The pages assume an empty shelf.
        shell.env("XDG_DATA_HOME", self.folder.join(".data"));
        let done = shell.env_remove("RUST_BACKTRACE").env_remove("GITHUB_ACTIONS").output()?;
        let output = String::from_utf8_lossy(&done.stdout);
        let code = command.split_once("# exits with ").map_or("0", |(_, code)| code);
        if done.status.code().is_none_or(|found| found.to_string() != code) {
            let status = done.status;
            return Err(io::Error::other(format!(
                "`{command}`: expected exit code {code}, got {status}\n{output}"
            )));
        }
        Ok(output.trim_end().lines().map(|line| format!("{}\n", line.trim_end())).collect())
    }
}
