//! The folder `findings` among a search's replays. It holds the smallest run of each open finding.
//!
//! Its files are ordinary replays, and are all that a later search knows of this one.

use std::fs;
use std::path::{Path, PathBuf};

use testbed::Verdict;
use testbed::replay::{ReplayError, ReplayFile, SavedRun};
use testbed::scenario::Scenario;
use testbed::sweep::saved::fingerprint;

use super::note;
use crate::term::Terminal;

pub(crate) const NAME: &str = "findings";
/// The subfolder for findings that are gone.
const GONE: &str = "gone";
/// A file's name has this many characters of its signature.
const WORDS_MAX: usize = 40;

#[derive(Clone)]
pub(super) struct FindingFolder(PathBuf);

/// A finding of an earlier search.
pub(super) struct SavedFinding<'a> {
    path: PathBuf,
    /// The present scenario with the name of its own.
    pub(super) scenario: &'a Scenario,
    pub(super) replay: SavedRun,
}

impl SavedFinding<'_> {
    pub(super) fn message(&self) -> String {
        if let Verdict::Violation(finding) = &self.replay.verdict {
            finding.message.clone()
        } else {
            String::new()
        }
    }
}

impl FindingFolder {
    pub(super) fn within(out: &Path) -> Self {
        Self(out.join(NAME))
    }

    pub(super) fn exists(&self) -> bool {
        self.0.is_dir()
    }

    /// An empty folder tells a later search that this one has had no finding.
    pub(super) fn create(&self, term: &Terminal) {
        if let Err(error) = fs::create_dir_all(&self.0) {
            note(
                &format!("{}: {error}; a later search cannot compare with this one", self.0.display()),
                term,
            );
        }
    }

    /// The findings of these scenarios. `None` if the folder is missing.
    pub(super) fn read<'a>(
        &self,
        scenarios: &'a [Scenario],
        term: &Terminal,
    ) -> Option<Vec<SavedFinding<'a>>> {
        let mut paths = Vec::from_iter(fs::read_dir(&self.0).ok()?.flatten().map(|entry| entry.path()));
        paths.retain(|path| path.extension().is_some_and(|extension| extension == "json"));
        paths.sort();
        let mut findings = Vec::new();
        for path in paths {
            match ReplayFile::inspect(&path) {
                // `shrink` leaves its result beside a finding's own file.
                Ok(ReplayFile::Run(replay)) if path.ends_with(file_name(&replay)) => {
                    let scenario = scenarios.iter().find(|it| it.name() == replay.spec.scenario);
                    findings.extend(scenario.map(|scenario| SavedFinding {
                        path,
                        scenario,
                        replay: *replay,
                    }));
                }
                Ok(_) => {}
                Err(error) => note(&format!("not compared: {error}"), term),
            }
        }
        Some(findings)
    }

    /// Replaces the earlier run of the same finding.
    pub(super) fn save(&self, replay: &SavedRun, is_gone: bool) -> Result<PathBuf, ReplayError> {
        let path = if is_gone { self.0.join(GONE) } else { self.0.clone() }.join(file_name(replay));
        replay.save(&path)?;
        Ok(path)
    }

    fn has(&self, saved: &SavedFinding<'_>) -> bool {
        saved.path.parent() == Some(&self.0)
    }

    /// Removes an earlier finding's file, now that `successor` stands for it. Another search's folder stays as it is.
    pub(super) fn remove_for(&self, saved: &SavedFinding<'_>, successor: &Path, term: &Terminal) {
        if self.has(saved)
            && saved.path != successor
            && let Err(error) = fs::remove_file(&saved.path)
        {
            note(&format!("{}: {error}", saved.path.display()), term);
        }
    }

    /// Keeps an earlier finding for the next search, or puts it aside if it `is_gone`. Returns its path.
    pub(super) fn carry_over(&self, saved: SavedFinding<'_>, is_gone: bool, term: &Terminal) -> PathBuf {
        if self.has(&saved) && !is_gone {
            return saved.path;
        }
        match self.save(&saved.replay, is_gone) {
            Ok(path) => {
                self.remove_for(&saved, &path, term);
                path
            }
            Err(error) => {
                note(&format!("not saved: {error}"), term);
                saved.path
            }
        }
    }
}

/// Two replays share a name if they have the same scenario and signature.
fn file_name(replay: &SavedRun) -> String {
    let signature = replay.signature().unwrap_or_default();
    let words = signature.split(|it: char| !it.is_ascii_alphanumeric()).filter(|word| !word.is_empty());
    let mut words = Vec::from_iter(words).join("-");
    words.truncate(WORDS_MAX);
    let hash = fingerprint::of(&(&replay.spec.scenario, signature));
    format!("{}-{}.json", words.trim_end_matches('-'), &hash[..8])
}
