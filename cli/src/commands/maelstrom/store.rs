//! The folder of one test: `store/WORKLOAD/TIME`, linked as `store/latest`.

use std::path::{Path, PathBuf};
use std::{fs, io};

use testbed::checker::formats::edn;
use testbed::{RunResult, RunSpec};

use super::results;
use crate::calendar;
use crate::problem::Problem;
use crate::term::{OutputStream, Terminal};
use crate::text::one_line;

const ROOT: &str = "store";
const LATEST: &str = "latest";
const REPORT: &str = "report.html";

pub(super) struct Store {
    pub(super) folder: PathBuf,
}

/// The time as Jepsen names its folders.
fn now() -> String {
    let now = calendar::now();
    let ((year, month, day), (hour, minute, second, millis)) = (now.to_calendar_date(), now.to_hms_milli());
    format!("{year}{:02}{day:02}T{hour:02}{minute:02}{second:02}.{millis:03}Z", u8::from(month))
}

/// Points `latest` in a folder at a path within it. A rename replaces the old link, so parallel tests do not collide.
#[cfg(unix)]
fn link_latest(folder: &Path, target: &Path) -> io::Result<()> {
    let new = folder.join(format!(".{LATEST}-{}", std::process::id()));
    std::os::unix::fs::symlink(target, &new)?;
    fs::rename(&new, folder.join(LATEST)).inspect_err(|_| _ = fs::remove_file(&new))
}

#[cfg(not(unix))]
fn link_latest(_: &Path, _: &Path) -> io::Result<()> {
    Ok(())
}

impl Store {
    /// Makes a new folder with the scenario in it.
    pub(super) fn create(workload: &str, scenario: &str) -> Result<Self, Problem> {
        let parent = Path::new(ROOT).join(workload);
        let create = || {
            fs::create_dir_all(&parent)?;
            let name = loop {
                let name = PathBuf::from(now());
                match fs::create_dir(parent.join(&name)) {
                    // Another test began in the same millisecond.
                    Err(error) if error.kind() == io::ErrorKind::AlreadyExists => {}
                    created => break created.map(|()| name)?,
                }
            };
            let store = Self { folder: parent.join(&name) };
            fs::write(store.scenario(), scenario)?;
            link_latest(&parent, &name)?;
            link_latest(Path::new(ROOT), &Path::new(workload).join(name)).map(|()| store)
        };
        create().map_err(|error| Problem::Write(parent.clone(), error))
    }

    pub(super) fn scenario(&self) -> PathBuf {
        self.folder.join("scenario.toml")
    }

    pub(super) fn report(&self) -> PathBuf {
        self.folder.join(REPORT)
    }

    /// Writes the history, the results and the nodes' logs. With `prints_logs`, those go to stderr too.
    pub(super) fn save(
        &self,
        spec: &RunSpec,
        run: &RunResult,
        prints_logs: bool,
        term: &Terminal,
    ) -> Result<(), Problem> {
        // `--set` may have chosen another protocol.
        let Some((guests, settings)) = run.guests.as_ref().zip(spec.maelstrom.as_ref()) else {
            return Ok(());
        };
        let figures = guests.maelstrom.as_ref().expect("a run of Maelstrom's protocol has its figures");
        let (logs, mut printed) = (self.folder.join("node-logs"), Vec::new());
        let mut write = || {
            fs::write(self.folder.join("history.edn"), edn::write(&figures.history))?;
            fs::write(
                self.folder.join("results.edn"),
                results::text(&run.report.verdict, figures, settings),
            )?;
            fs::create_dir(&logs)?;
            for (name, node) in settings.nodes(spec.world.nodes) {
                let lines = guests.output.get(&node.into()).into_iter().flatten();
                let text: String = lines.clone().flat_map(|(_, line)| [line, "\n"]).collect();
                fs::write(logs.join(format!("{}.log", name.replace('/', "_"))), text)?;
                printed.extend(
                    lines.filter(|_| prints_logs).map(|(at, line)| (*at, format!("{at} {name} {line}"))),
                );
            }
            Ok(())
        };
        write().map_err(|error| Problem::Write(self.folder.clone(), error))?;
        printed.sort_by_key(|(at, _)| *at);
        printed.iter().for_each(|(_, line)| term.write(OutputStream::Stderr, &(one_line(line) + "\n")));
        Ok(())
    }
}

/// `maelstrom serve`. A report is one file, so it needs no server.
pub(super) fn open_latest(term: &Terminal) -> Result<(), Problem> {
    let report = Path::new(ROOT).join(LATEST).join(REPORT);
    let path = report.canonicalize().map_err(|error| {
        Problem::refused(
            format!("{}: {error}", report.display()),
            "run `seedbed maelstrom test` in this folder first",
        )
    })?;
    let how = if open::that_detached(path).is_ok() { "opening" } else { "in a browser, open" };
    term.write(OutputStream::Stdout, &format!("no server is needed; {how} {}\n", report.display()));
    Ok(())
}
