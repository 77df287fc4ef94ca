//! Lets a thread of tokio's blocking pool act on its machine. The world's thread waits for it, and serves its calls.

use std::cell::RefCell;
use std::sync::mpsc::{Sender, channel};
use std::sync::{Arc, Mutex};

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
    let result = Arc::new(Mutex::new(None));
    let answer = Arc::clone(&result);
    call_world_thread(Box::new(move |node| _ = answer.lock().map(|mut answer| *answer = Some(work(node)))));
    result.lock().ok()?.take()
}

/// Waits until the call is done or dropped. This part is not generic, because each type of channel is much code.
fn call_world_thread(call: MachineCall) {
    let Ok(Some(calls)) = WORLD_THREAD.try_with(|calls| calls.borrow().clone()) else { return };
    let (token, end) = channel::<MachineCall>();
    drop(calls.send(Box::new(move |node| {
        call(node);
        drop(token);
    })));
    // Nothing is sent here. The wait ends when the token is dropped.
    drop(end.recv());
}
