//! Lets a task of one machine run work on another. That work pauses and crashes with the other machine.

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::pin::pin;
use std::rc::{Rc, Weak};

use contract::NodeId;
use futures::future::{LocalBoxFuture, select};
use process::Changes;
use program::spawn;

use super::lifecycle::Lifecycle;
use super::machine::GuestMachine;

type Work = Box<dyn FnOnce(GuestMachine) -> LocalBoxFuture<'static, ()>>;

struct Errand {
    work: Cell<Option<Work>>,
    is_over: Cell<bool>,
    changes: Changes,
}

/// Each of the two machines holds one. The errand is over when either is dropped.
struct Party(Rc<Errand>);

impl Party {
    async fn await_end(&self) {
        self.0.changes.until(|| self.0.is_over.get().then_some(())).await;
    }
}

impl Drop for Party {
    fn drop(&mut self) {
        self.0.is_over.set(true);
        self.0.changes.announce();
    }
}

/// The errands that wait for each node.
pub(crate) struct Errands {
    lifecycle: Rc<Lifecycle>,
    waiting: RefCell<BTreeMap<NodeId, Vec<Weak<Errand>>>>,
}

impl Errands {
    pub(super) fn new(lifecycle: &Rc<Lifecycle>) -> Self {
        Self { lifecycle: Rc::clone(lifecycle), waiting: RefCell::default() }
    }

    /// Waits until a node is up, and until the work ends or the node goes down. Dropping this drops the work.
    pub(crate) async fn run_on(&self, node: NodeId, work: Work) {
        let errand =
            Errand { work: Cell::new(Some(work)), is_over: Cell::new(false), changes: Changes::default() };
        let sender = Party(Rc::new(errand));
        self.waiting.borrow_mut().entry(node).or_default().push(Rc::downgrade(&sender.0));
        self.lifecycle.announce();
        sender.await_end().await;
    }
}

/// Takes the errands of a node, until its machine goes down.
pub(super) async fn serve(machine: GuestMachine, node: NodeId) {
    let Errands { lifecycle, waiting } = &machine.deployment.errands;
    loop {
        lifecycle.until(|| waiting.borrow().contains_key(&node)).await;
        let errands = waiting.borrow_mut().remove(&node).unwrap_or_default();
        for runner in errands.iter().filter_map(Weak::upgrade).map(Party) {
            let work = runner.0.work.take().expect("an errand is queued once")(machine.clone());
            drop(spawn(async move {
                select(pin!(runner.await_end()), work).await;
            }));
        }
    }
}
