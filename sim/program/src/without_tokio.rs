//! A stub that replaces `on_tokio` in builds without tokio.

use std::rc::Rc;

use contract::{Seed, Time};
use sim::{Event, World};

use crate::packet::Packet;
use crate::task::BoxedTask;

/// Never called, because [`Runtime::new`] panics.
fn no_runtime() -> ! {
    unreachable!("tokio's runtime cannot exist without the feature `tokio`")
}

/// Does nothing, because only tokio catches the panics of tasks.
pub fn note_panic() {}

#[derive(Debug, Default)]
pub(crate) struct SpawnQueue;

#[derive(Debug)]
pub(crate) struct MachineTasks;

impl MachineTasks {
    pub(crate) fn new(_: &Rc<SpawnQueue>) -> Self {
        no_runtime()
    }

    pub(crate) fn spawn(&self, _: BoxedTask) {
        no_runtime()
    }

    pub(crate) fn is_over(&self) -> bool {
        no_runtime()
    }

    pub(crate) fn end(&self) {
        no_runtime()
    }
}

/// A placeholder for tokio's runtime, which needs the feature `tokio`.
#[derive(Debug)]
pub struct Runtime(());

impl Runtime {
    pub(crate) fn new(_: &World<Packet>, _: Seed, _: Rc<SpawnQueue>) -> Self {
        panic!(
            "running programs on tokio needs the feature `tokio` of the crate `seedbed`: enable it in your `Cargo.toml`"
        )
    }

    /// Lets the runtime pass messages to `receive` by itself.
    pub fn deliver_batches(&self, _receive: impl Fn(Event<Packet>) + 'static) {
        no_runtime()
    }

    /// Advances to the next event that the caller must dispatch, as [`World::next`] does.
    pub fn next(&self, _until: Time) -> Option<Event<Packet>> {
        no_runtime()
    }
}
