//! The poison flag: a store is poisoned after a failed write, and writes no more.
//!
//! A write or flush that fails, or is dropped half-way, leaves the file's content unknown. A retried flush may falsely
//! succeed (Rebello et al., ATC'20). So all later writes fail with the first error until the store is reopened. Reads
//! still work.

use std::cell::RefCell;
use std::rc::Rc;

use contract::{EngineError, FsError};

/// Set by the first failure.
pub(crate) struct PoisonFlag {
    dir: Rc<str>,
    cause: RefCell<Option<EngineError>>,
}

/// Sets the flag if the guarded future is dropped before it completes.
struct PoisonGuard<'a> {
    poison: &'a PoisonFlag,
    ended: bool,
}

impl Drop for PoisonGuard<'_> {
    fn drop(&mut self) {
        if !self.ended {
            self.poison.set(&EngineError::Fs(FsError::Io {
                path: Rc::clone(&self.poison.dir),
                action: "write",
                cause: "abandoned half-way".into(),
            }));
        }
    }
}

impl PoisonFlag {
    /// A clear flag for the store in `dir`.
    pub(crate) fn new(dir: &str) -> Self {
        Self { dir: dir.into(), cause: RefCell::new(None) }
    }

    /// Returns the first failure, if there was one.
    pub(crate) fn check(&self) -> Result<(), EngineError> {
        self.cause.borrow().clone().map_or(Ok(()), Err)
    }

    fn set(&self, cause: &EngineError) {
        self.cause.borrow_mut().get_or_insert_with(|| cause.clone());
    }

    /// Runs a write, and poisons the store if it fails or is dropped.
    pub(crate) async fn guard<T>(
        &self,
        writing: impl Future<Output = Result<T, EngineError>>,
    ) -> Result<T, EngineError> {
        let mut guard = PoisonGuard { poison: self, ended: false };
        let outcome = writing.await;
        guard.ended = true;
        outcome.inspect_err(|error| self.set(error))
    }
}
