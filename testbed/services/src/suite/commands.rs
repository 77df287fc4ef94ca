//! How far each command of a test has come.

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};

use harness::report::{Basis, BasisFact};

/// The names are those of a key, as in `test.run`, or of a file.
#[derive(Default)]
pub(crate) struct CommandLog {
    /// A name occurs once for each of its processes.
    running: RefCell<Vec<String>>,
    finished: RefCell<BTreeSet<String>>,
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

    pub(crate) fn add_to(&self, basis: &mut Basis) {
        basis.extend(self.finished.borrow().iter().cloned().map(BasisFact::Finished));
        for (fact, detail) in self.facts.borrow().clone() {
            match detail {
                Some(detail) => basis.note_with(fact, detail),
                None => basis.note(fact),
            }
        }
    }
}
