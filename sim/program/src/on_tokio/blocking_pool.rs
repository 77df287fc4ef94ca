//! Runs the work of tokio's `spawn_blocking` as if inline.
//!
//! Tokio insists on a thread. Its pool gets one, which ends as soon as it is idle. That thread waits until the poll that
//! started it is over. The world's thread then waits until it has ended. So only one thread runs at a time.

use std::cell::RefCell;
use std::sync::Mutex;
use std::sync::mpsc::{Sender, channel};
use std::time::Duration;

use tokio::runtime::Builder;

use super::with_clock_sync;
use crate::helper_thread::{MachineCall, WORLD_THREAD};
use crate::intercept::thread::{self, Clocks, ModeGuard};
use crate::machine::Node;
use crate::task::{running, set_current};

/// The permission for the pool's thread to run.
struct Turn {
    calls: Sender<MachineCall>,
    clocks: Clocks,
    /// `None` if the standard library is not intercepted.
    random_key: Option<u64>,
}

thread_local! {
    static MODE: RefCell<Option<ModeGuard>> = const { RefCell::new(None) };
}

pub(super) struct BlockingPool {
    turns: Sender<Turn>,
    /// The machine whose work waits, and a key for its random bytes.
    waiting: RefCell<Option<(Node, Option<u64>)>>,
}

impl BlockingPool {
    pub(super) fn install(builder: &mut Builder) -> Self {
        let (turns, gate) = channel();
        let gate = Mutex::new(gate);
        builder.max_blocking_threads(1).thread_keep_alive(Duration::ZERO);
        // Tokio asks for the name on the spawning thread, just before it starts the other (`Spawner::spawn_thread`).
        builder.thread_name_fn(|| {
            let waiting = running().map(|node| (node, thread::expect_thread()));
            with_clock_sync(|clock_sync| *clock_sync.blocking_pool.waiting.borrow_mut() = waiting);
            "seedbed-blocking".to_owned()
        });
        builder.on_thread_start(move || {
            if let Some(Turn { calls, clocks, random_key }) =
                gate.lock().ok().and_then(|gate| gate.recv().ok())
            {
                WORLD_THREAD.set(Some(calls));
                thread::fix_clocks(Some(clocks));
                MODE.set(random_key.map(thread::simulate));
            }
        });
        // Tokio has counted the thread as gone by now. So the next work starts a new one.
        builder.on_thread_stop(|| drop((MODE.take(), WORLD_THREAD.take())));
        Self { turns, waiting: RefCell::default() }
    }

    /// Lets the waiting work run to its end.
    ///
    /// # Panics
    /// If the standard library is not intercepted. The work could be that of `tokio::fs`, and nothing would notice.
    pub(super) fn finish_work(&self) {
        let Some((node, random_key)) = self.waiting.take() else { return };
        let (calls, received) = channel();
        drop(self.turns.send(Turn { calls, clocks: Clocks::of(&node), random_key }));
        let before = running();
        set_current(Some(node.machine()));
        received.into_iter().for_each(|call| call(&node));
        set_current(before.as_ref().map(Node::machine));
        assert!(
            random_key.is_some(),
            "{node} started a thread through `spawn_blocking` or `tokio::fs`. Use `seedbed::spawn_blocking` and \
             `seedbed::fs`, or add `seedbed::intercept_std!();` to this binary"
        );
    }
}
