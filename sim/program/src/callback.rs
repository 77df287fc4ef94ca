//! A place for a callback into the run, which may itself call back into the programs.

use std::cell::RefCell;
use std::fmt;

pub(crate) struct CallbackSlot<T>(RefCell<Option<T>>);

impl<T: Clone> CallbackSlot<T> {
    pub(crate) fn get(&self) -> Option<T> {
        self.0.borrow().clone()
    }

    pub(crate) fn set(&self, callback: Option<T>) {
        self.0.replace(callback);
    }
}

impl<T> Default for CallbackSlot<T> {
    fn default() -> Self {
        Self(RefCell::new(None))
    }
}

impl<T> fmt::Debug for CallbackSlot<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "CallbackSlot({})", self.0.borrow().is_some())
    }
}
