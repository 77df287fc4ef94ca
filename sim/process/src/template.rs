//! Freezes the machines of a run, so that many runs can continue from there. `trace/template/` has the mechanism.

use std::collections::BTreeSet;
use std::rc::Rc;

use crate::linux::Linux;
pub use crate::trace::template::{
    ForkSide, Template, TemplateError, await_children, fork_process, reap_children, receive_stream,
    send_stream,
};

impl Template {
    /// Freezes the guests of `machines`, which must be all that this process has. Call it between two events.
    ///
    /// # Errors
    /// If a branch could not continue exactly. The guests cannot run on either way.
    pub fn freeze(machines: &[Rc<Linux>]) -> Result<Self, TemplateError> {
        let mut guests = Vec::new();
        let mut spaces = BTreeSet::new();
        for Linux(kernel) in machines.iter().map(Rc::as_ref) {
            for process in kernel.all_processes().iter().filter(|process| process.exit.get().is_none()) {
                // One of its threads may hold the signal of a fault, which only the real kernel describes.
                if process.is_stopped.get() {
                    return Err(TemplateError::Signal);
                }
                if !spaces.insert(Rc::as_ptr(&process.space())) {
                    return Err(TemplateError::SharedAddressSpace);
                }
                guests
                    .push(Vec::from_iter(kernel.threads_of(process).iter().map(|it| Rc::clone(&it.tracee))));
            }
        }
        Self::of_threads(guests)
    }
}

impl Linux {
    /// Finds the places for stalls in the code of its guests now. Otherwise each branch would have to.
    pub fn read_places(&self) {
        for thread in self.0.threads.borrow().values().filter(|thread| thread.id == thread.process.id) {
            self.0.read_places(thread);
        }
    }
}
