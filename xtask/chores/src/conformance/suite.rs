//! The suites, and what becomes of a test.

use std::path::PathBuf;

/// Whose tests these are. Each family has one rate.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Family {
    CPython,
    Go,
}

impl Family {
    pub(super) const ALL: [Self; 2] = [Self::CPython, Self::Go];

    pub(super) fn name(self) -> &'static str {
        match self {
            Self::CPython => "cpython",
            Self::Go => "go",
        }
    }

    /// The share of the native passes that must also pass under supervision.
    pub(super) fn percent_min(self) -> usize {
        match self {
            Self::CPython => 95,
            Self::Go => 90,
        }
    }

    pub(super) fn debian_package(self) -> &'static str {
        match self {
            Self::CPython => "libpython3.11-testsuite",
            Self::Go => "golang-go",
        }
    }

    pub(super) fn suites(self) -> Vec<Suite> {
        let names: &[&str] = match self {
            Self::CPython => &[
                "test_epoll",
                "test_fcntl",
                "test_fileio",
                "test_mmap",
                "test_os",
                "test_poll",
                "test_posix",
                "test_resource",
                "test_select",
                "test_selectors",
                "test_shutil",
                "test_signal",
                "test_socket",
                "test_tempfile",
                "test_threading",
                "test_time",
            ],
            Self::Go => &["net", "os", "os/exec", "os/signal", "syscall", "time"],
        };
        names.iter().map(|name| Suite { family: self, name }).collect()
    }
}

/// A module of CPython's tests, or a package of Go.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Suite {
    pub(super) family: Family,
    pub(super) name: &'static str,
}

impl Suite {
    pub(super) fn file_stem(self) -> String {
        self.name.replace('/', "_")
    }
}

/// A command that runs tests. It is the same natively and under supervision.
pub(super) struct Job {
    /// The working folder, if not an empty one.
    pub(super) sources: Option<PathBuf>,
    /// The program and its arguments.
    pub(super) words: Vec<String>,
}

impl Job {
    /// The arguments with which `sh` runs the job, without input and with one output.
    pub(super) fn shell_arguments(&self) -> Vec<String> {
        let script = r#"exec 2>&1 </dev/null && cd "$1" && shift && exec "$@""#;
        let folder = self.sources.as_ref().map_or(".".into(), |folder| folder.to_string_lossy());
        let mut arguments = Vec::from(["-c", script, "sh", &folder].map(str::to_owned));
        arguments.extend_from_slice(&self.words);
        arguments
    }
}

/// What a job has done.
#[derive(Default)]
pub(super) struct Transcript {
    pub(super) lines: Vec<String>,
    /// Whether it exited with status 0.
    pub(super) has_succeeded: bool,
    /// Why it did not exit by itself, if so.
    pub(super) interruption: Option<String>,
}

/// What became of one test.
pub(super) struct Verdict {
    pub(super) test: String,
    /// A test that skips itself has not passed.
    pub(super) has_passed: bool,
    pub(super) output: Vec<String>,
    /// The last line of the output that tells something.
    pub(super) last_line: String,
}

/// The last line that is not blank.
pub(super) fn last_line<'a>(lines: impl DoubleEndedIterator<Item = &'a String>) -> String {
    lines.map(|line| line.trim()).rfind(|line| !line.is_empty()).unwrap_or("no output").to_owned()
}
