//! Lets a thread of tokio's blocking pool act on its machine. The world's thread waits for it, and serves its calls.

use std::cell::RefCell;
use std::sync::mpsc::{Sender, channel};

use crate::machine::Node;
use crate::task::running;

pub(crate) type MachineCall = Box<dyn FnOnce(&Node) + Send>;

thread_local! {
    /// The way to the world's thread, while this thread helps it.
    pub(crate) static WORLD_THREAD: RefCell<Option<Sender<MachineCall>>> = const { RefCell::new(None) };
}

/// Does `work` on the caller's machine. `None` if the caller is no program.
pub(crate) fn on_own_machine<T: Send + 'static>(work: impl FnOnce(&Node) -> T + Send + 'static) -> Option<T> {
    if let Some(node) = running() {
        return Some(work(&node));
    }
    let (calls, (answer, result)) = (WORLD_THREAD.try_with(|calls| calls.borrow().clone()).ok()??, channel());
    calls.send(Box::new(move |node| drop(answer.send(work(node))))).ok()?;
    result.recv().ok()
}
