//! Builds and lists a project's tests, outside the simulation.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::{env, fs, io};

use super::capture::{self, TestBinary};
use crate::problem::Problem;
use crate::term::{OutputStream, Terminal};
use crate::text::command_line;

const PLUGIN: &str = "seedbed_list_tests";
/// These variables of the user's tell a test where its programs and libraries are.
const PATH_VARIABLES: [&str; 4] = ["PATH", "LD_LIBRARY_PATH", "PYTHONPATH", "CLASSPATH"];
/// pytest's status if it has collected nothing (its manual, "Exit codes").
const NO_TESTS_COLLECTED: i32 = 5;

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Tool {
    Go,
    Cargo,
    Pytest,
    /// The command runs whole.
    Other,
}

pub(super) struct TestCase {
    pub(super) name: String,
    /// The words of its command.
    pub(super) command: Vec<String>,
    pub(super) folder: PathBuf,
    pub(super) environment: BTreeMap<String, String>,
}

pub(super) struct Lister<'a> {
    pub(super) command: &'a [String],
    pub(super) here: PathBuf,
    /// The absolute folder for binaries and lists.
    pub(super) work: PathBuf,
    pub(super) term: &'a Terminal,
}

fn name_of(program: &str) -> &str {
    program.rsplit('/').next().unwrap_or_default()
}

impl Tool {
    pub(super) fn of(command: &[String]) -> Self {
        // A toolchain may come first, as in `cargo +nightly test`.
        let is_test =
            command[1..].iter().find(|word| !word.starts_with('+')).is_some_and(|word| word == "test");
        match name_of(&command[0]) {
            "go" if is_test => Self::Go,
            "cargo" if is_test => Self::Cargo,
            // That includes `python3 -m pytest` and `uv run pytest`.
            _ if command.iter().take(3).any(|word| name_of(word) == "pytest") => Self::Pytest,
            _ => Self::Other,
        }
    }
}

impl Lister<'_> {
    pub(super) fn list(&self, tool: Tool) -> Result<Vec<TestCase>, Problem> {
        fs::create_dir_all(&self.work).map_err(|error| self.failed_work(error))?;
        match tool {
            Tool::Go | Tool::Cargo => self.of_binaries(tool),
            Tool::Pytest => self.of_pytest(),
            Tool::Other => {
                let mut command = self.command.to_vec();
                if command[0].contains('/') {
                    command[0] = self.here.join(&command[0]).display().to_string();
                }
                Ok(vec![self.case(command_line(self.command), command)])
            }
        }
    }

    fn failed_work(&self, error: io::Error) -> Problem {
        Problem::Write(self.work.clone(), error)
    }

    fn case(&self, name: String, command: Vec<String>) -> TestCase {
        let variables =
            PATH_VARIABLES.iter().filter_map(|&name| Some((name.to_owned(), env::var(name).ok()?)));
        TestCase { name, command, folder: self.here.clone(), environment: variables.collect() }
    }

    /// Runs a changed form of the user's command. Its output shows only if its status is neither 0 nor `also_good`.
    fn prepare(&self, command: &mut Command, also_good: Option<i32>) -> Result<(), Problem> {
        let program = &self.command[0];
        let output = command.stdin(Stdio::null()).output();
        let output = output.map_err(|error| Problem::refused(format!("{program}: {error}"), "install it"))?;
        if output.status.success() || also_good.is_some() && output.status.code() == also_good {
            return Ok(());
        }
        for bytes in [&output.stdout, &output.stderr] {
            self.term.write(OutputStream::Stderr, &String::from_utf8_lossy(bytes));
        }
        let help = format!("make `{}` work first", command_line(self.command));
        Err(Problem::refused("the tests could not be built and listed", help))
    }

    fn of_binaries(&self, tool: Tool) -> Result<Vec<TestCase>, Problem> {
        let myself = env::current_exe().map_err(|error| self.failed_work(error))?;
        let runner =
            [myself.display().to_string(), capture::WORD.to_owned(), self.work.display().to_string()];
        let after_test =
            1 + self.command.iter().position(|word| word == "test").expect("the tool has that word");
        let mut command = Command::new(&self.command[0]);
        command.args(&self.command[1..after_test]);
        if tool == Tool::Go {
            // Go splits this at spaces outside of quotes, and knows no escapes (`cmd/internal/quoted`).
            let quoted = runner
                .map(|word| if word.contains('"') { format!("'{word}'") } else { format!("\"{word}\"") });
            command.args(["-exec", &quoted.join(" ")]);
        } else {
            let runner = toml::Value::from(runner.to_vec());
            command.args(["--config", &format!("target.'cfg(all())'.runner={runner}")]);
            // rustdoc builds each example only as it runs it, so doc tests are left out.
            command.env("RUSTDOC", "true");
        }
        // An interrupted call may have left its records.
        capture::take_all(&self.work).map_err(|error| self.failed_work(error))?;
        self.prepare(command.args(&self.command[after_test..]), None)?;
        let binaries = capture::take_all(&self.work).map_err(|error| self.failed_work(error))?;
        let mut cases = Vec::new();
        for binary in &binaries {
            let group = self.group_of(binary, tool);
            let whole = || vec![(String::new(), binary.arguments.clone())];
            let tests = if tool == Tool::Go { go_tests(binary) } else { rust_tests(binary) };
            for (name, arguments) in tests.unwrap_or_else(whole) {
                // The other packages of Go have their folders in their names.
                let is_clear = (binaries.len() == 1 || group == ".") && !name.is_empty();
                let name = if is_clear { name } else { format!("{group} {name}").trim_end().to_owned() };
                let mut case =
                    self.case(name, [vec![binary.program.display().to_string()], arguments].concat());
                case.folder.clone_from(&binary.folder);
                case.environment.extend(binary.environment.clone());
                cases.push(case);
            }
        }
        Ok(cases)
    }

    /// Go's package, or Cargo's target.
    fn group_of(&self, binary: &TestBinary, tool: Tool) -> String {
        let folder = Path::new(".").join(binary.folder.strip_prefix(&self.here).unwrap_or(&binary.folder));
        let folder = PathBuf::from_iter(folder.components()).display().to_string();
        let file = binary.program.file_name().unwrap_or_default().to_string_lossy();
        // Cargo ends the name with a hash.
        let target = file.rsplit_once('-').map_or(&*file, |(target, _)| target);
        match tool {
            Tool::Go => folder,
            _ if folder == "." => target.to_owned(),
            _ => format!("{folder} {target}"),
        }
    }

    fn of_pytest(&self) -> Result<Vec<TestCase>, Problem> {
        let list = self.work.join("pytest.json");
        fs::write(self.work.join(format!("{PLUGIN}.py")), include_str!("list_tests.py"))
            .and_then(|()| fs::write(&list, "[]"))
            .map_err(|error| self.failed_work(error))?;
        let extended = |name: &str, separator: &str, own: &str| match env::var(name) {
            Ok(earlier) if !earlier.is_empty() => format!("{earlier}{separator}{own}"),
            _ => own.to_owned(),
        };
        let mut command = Command::new(&self.command[0]);
        command.args(&self.command[1..]).arg("--collect-only");
        command.env("PYTHONPATH", extended("PYTHONPATH", ":", &self.work.to_string_lossy()));
        command.env("PYTEST_PLUGINS", extended("PYTEST_PLUGINS", ",", PLUGIN));
        self.prepare(&mut command, Some(NO_TESTS_COLLECTED))?;
        let read =
            || io::Result::Ok(serde_json::from_slice::<Vec<(String, Vec<String>)>>(&fs::read(&list)?)?);
        let tests = read().map_err(|error| self.failed_work(error))?;
        Ok(tests.into_iter().map(|(name, command)| self.case(name, command)).collect())
    }
}

/// The name and the arguments of each test of a binary. `None` if it gives no list, so that it must run whole.
type BinaryTests = Option<Vec<(String, Vec<String>)>>;

fn listing(binary: &TestBinary, arguments: &[&str]) -> Option<String> {
    let mut command = Command::new(&binary.program);
    command.args(&binary.arguments).args(arguments).current_dir(&binary.folder).envs(&binary.environment);
    let output = command.stdin(Stdio::null()).output().ok()?;
    output.status.success().then(|| String::from_utf8_lossy(&output.stdout).into_owned())
}

/// The flags are those of `go help testflag`.
fn go_tests(binary: &TestBinary) -> BinaryTests {
    let filter =
        binary.arguments.iter().rev().find_map(|word| word.strip_prefix("-test.run=")).unwrap_or(".");
    // The part after a slash selects subtests.
    let (of_tests, of_subtests) = filter.split_at(filter.find('/').unwrap_or(filter.len()));
    let list = listing(binary, &["-test.list", if of_tests.is_empty() { "." } else { of_tests }])?;
    // `TestMain` may print other lines.
    let is_test = |line: &&str| {
        ["Test", "Example", "Fuzz"].iter().any(|kind| line.starts_with(kind)) && !line.contains([' ', ':'])
    };
    let test = |name: &str| {
        let own = [format!("-test.run=^{name}${of_subtests}"), "-test.v=true".to_owned()];
        (name.to_owned(), [&binary.arguments[..], &own].concat())
    };
    Some(list.lines().filter(is_test).map(test).collect())
}

/// The flags are those of libtest (the rustc book, "Tests").
fn rust_tests(binary: &TestBinary) -> BinaryTests {
    let list = listing(binary, &["--list"])?;
    // A binary with a harness of its own may ignore the flag.
    list.lines().rfind(|line| !line.is_empty()).filter(|line| line.contains(" benchmark"))?;
    let kept =
        binary.arguments.iter().filter(|word| ["--ignored", "--include-ignored"].contains(&word.as_str()));
    let test = |name: &str| {
        let own = [name, "--exact", "--test-threads=1", "--color=never"].map(str::to_owned);
        (name.to_owned(), own.into_iter().chain(kept.clone().cloned()).collect())
    };
    Some(list.lines().filter_map(|line| line.strip_suffix(": test")).map(test).collect())
}
