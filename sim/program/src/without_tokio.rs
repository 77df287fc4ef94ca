//! A stub that replaces `on_tokio` in builds without tokio.

use std::future::Future;
use std::rc::Rc;

use contract::{Seed, Time};
use sim::{Event, World};

use crate::packet::Packet;

/// Never called, because [`Runtime::new`] panics.
fn nobody() -> ! {
    unreachable!("there is no runtime of tokio")
}

#[derive(Debug, Default)]
pub(crate) struct Arrivals;

#[derive(Debug)]
pub(crate) struct Tasks;

impl Tasks {
    pub(crate) fn new(_: &Rc<Arrivals>) -> Self {
        nobody()
    }

    pub(crate) fn spawn(&self, _: impl Future<Output = ()> + 'static) {
        nobody()
    }

    pub(crate) fn is_over(&self) -> bool {
        nobody()
    }

    pub(crate) fn end(&self) {
        nobody()
    }
}

/// A placeholder for tokio's runtime, which needs the feature `tokio`.
#[derive(Debug)]
pub struct Runtime(());

impl Runtime {
    pub(crate) fn new(_: &World<Packet>, _: Seed, _: Rc<Arrivals>) -> Self {
        panic!(
            "programs run on tokio with the feature `tokio` of the crate `seedbed`: switch it on in your `Cargo.toml`"
        )
    }

    /// Advances to the next event that the caller must dispatch, as [`World::next`] does.
    pub fn next(&self, _until: Time) -> Option<Event<Packet>> {
        nobody()
    }
}
