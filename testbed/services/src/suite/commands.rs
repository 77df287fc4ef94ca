//! How far each command of a test has come.

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

use harness::report::{Basis, BasisFact};
use harness::text::shown;
use process::SDK_FILE;

use crate::nodes::assertions::Assertions;
use crate::nodes::symptoms::Complaints;

/// So many errors of the load in calm times are no accident.
const ERRORS_MIN: u64 = 3;

/// The names are those of a key, as in `test.run`, or of a file.
#[derive(Default)]
pub(crate) struct CommandLog {
    /// A name occurs once for each of its processes.
    running: RefCell<Vec<String>>,
    finished: RefCell<BTreeSet<String>>,
    /// The empty files of stopped commands.
    unwritten: RefCell<BTreeSet<(String, PathBuf)>>,
    /// The errors that all processes of a command have printed in calm times.
    error_counts: RefCell<BTreeMap<String, u64>>,
    /// The other facts, each with its detail if it has one.
    facts: RefCell<BTreeMap<BasisFact, Option<String>>>,
}

impl CommandLog {
    pub(super) fn begin(&self, name: &str) {
        self.running.borrow_mut().push(name.to_owned());
    }

    /// A process has exited, or was killed.
    pub(super) fn end(&self, name: &str) {
        let running = &mut *self.running.borrow_mut();
        let index = running.iter().position(|it| it == name).expect("a command must begin before it ends");
        running.swap_remove(index);
    }

    pub(super) fn running(&self) -> Vec<String> {
        self.running.borrow().clone()
    }

    pub(super) fn note_success(&self, name: &str) {
        self.finished.borrow_mut().insert(name.to_owned());
    }

    pub(super) fn has_finished(&self, name: &str) -> bool {
        self.finished.borrow().contains(name)
    }

    /// Forgets the commands that have finished so far.
    pub(super) fn forget_successes(&self) {
        self.finished.borrow_mut().clear();
    }

    pub(super) fn note(&self, fact: BasisFact, detail: Option<String>) {
        self.facts.borrow_mut().entry(fact).or_insert(detail);
    }

    /// Takes the complaints of a process that has ended.
    pub(super) fn note_complaints(&self, name: &str, complaints: &Complaints, is_of_load: bool) {
        let counts = &mut *self.error_counts.borrow_mut();
        let count = counts.entry(name.to_owned()).or_default();
        *count += complaints.errors.as_ref().map_or(0, |errors| errors.count);
        let repeated_error =
            if *count >= ERRORS_MIN { complaints.errors.as_ref().map(|errors| &errors.first) } else { None };
        if let Some(line) = complaints.clearest(is_of_load).or(repeated_error) {
            self.note(BasisFact::Complained(name.to_owned()), Some(line.clone()));
        }
        if complaints.has_events {
            self.note(BasisFact::UnreadHistory(name.to_owned()), None);
        }
    }

    pub(super) fn note_unwritten(&self, name: &str, path: PathBuf) {
        self.unwritten.borrow_mut().insert((name.to_owned(), path));
    }

    pub(crate) fn add_to(&self, basis: &mut Basis, assertions: &Assertions) {
        for (name, path) in self.unwritten.borrow().iter() {
            // An SDK opens its file when it is imported, even in a command that asserts nothing.
            if !assertions.are_evaluated() || path != Path::new(SDK_FILE) {
                basis.note_with(BasisFact::Unflushed(name.clone()), shown(&path.to_string_lossy()));
            }
        }
        basis.extend(self.finished.borrow().iter().cloned().map(BasisFact::Finished));
        for (fact, detail) in self.facts.borrow().clone() {
            // The failed assertion is a finding already, and explains what the command printed.
            if matches!(fact, BasisFact::Complained(_)) && assertions.passes_over_any() {
                continue;
            }
            match detail {
                Some(detail) => basis.note_with(fact, detail),
                None => basis.note(fact),
            }
        }
    }
}
