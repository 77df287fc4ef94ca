//! The folder that keeps test programs and native results from run to run.

use std::path::{Path, PathBuf};
use std::process::Command;
use std::{fs, io};

use serde::{Deserialize, Serialize};

use super::suite::{Family, Suite, Verdict};
use super::{cpython, go, native};
use crate::process::output;

pub(super) struct Cache {
    pub(super) programs: PathBuf,
    results: PathBuf,
}

/// The native result of a suite.
#[derive(Serialize, Deserialize)]
struct Baseline {
    /// See [`fingerprint`].
    fingerprint: String,
    passed: Vec<String>,
    /// Each test that failed or skipped itself, with its last line. They are kept for people to read.
    others: Vec<(String, String)>,
}

impl Cache {
    pub(super) fn open(folder: &Path) -> io::Result<Self> {
        let cache = Self { programs: folder.join("programs"), results: folder.join("native") };
        fs::create_dir_all(&cache.programs)?;
        fs::create_dir_all(&cache.results)?;
        cpython::install_driver(&cache.programs)?;
        Ok(cache)
    }

    /// The tests that pass natively. Builds and runs the suite, unless the cache has them.
    pub(super) fn native_passes(&self, suite: Suite, is_fresh: bool) -> io::Result<Vec<String>> {
        let path = self.results.join(format!("{}.json", suite.file_stem()));
        let fingerprint = fingerprint(suite.family)?;
        let has_program = suite.family == Family::CPython || go::is_built(&self.programs, suite);
        let cached = fs::read(&path).ok().and_then(|bytes| serde_json::from_slice::<Baseline>(&bytes).ok());
        if let Some(baseline) = cached
            && baseline.fingerprint == fingerprint
            && has_program
            && !is_fresh
        {
            return Ok(baseline.passed);
        }
        let mut baseline = Baseline { fingerprint, passed: Vec::new(), others: Vec::new() };
        for verdict in self.run_natively(suite)? {
            match verdict.has_passed {
                true => baseline.passed.push(verdict.test),
                false => baseline.others.push((verdict.test, verdict.last_line)),
            }
        }
        // Any rate of no tests would be high enough.
        if baseline.passed.is_empty() {
            return Err(io::Error::other(format!("no test of {} passes natively", suite.name)));
        }
        fs::write(path, serde_json::to_vec_pretty(&baseline)?)?;
        Ok(baseline.passed)
    }

    fn run_natively(&self, suite: Suite) -> io::Result<Vec<Verdict>> {
        eprintln!("running {} natively", suite.name);
        native::check(&self.programs)?;
        match suite.family {
            Family::CPython => cpython::run_natively(&self.programs, suite),
            Family::Go => {
                go::build(&self.programs, suite)?;
                go::run_natively(&self.programs, suite)
            }
        }
    }
}

/// A digest of the package's version, and of how its tests are chosen and isolated.
fn fingerprint(family: Family) -> io::Result<String> {
    let version = output(Command::new("dpkg-query").args(["--show", family.debian_package()]))?;
    let mut parts = vec![version.as_str(), native::SCRIPT];
    match family {
        Family::CPython => parts.push(cpython::DRIVER),
        Family::Go => {
            parts.extend(go::BUILD.iter().chain(&go::NET_FILES_LEFT_OUT).chain(&go::NET_TESTS_LEFT_OUT))
        }
    }
    Ok(format!("{:x}", md5::compute(parts.join("\n"))))
}
