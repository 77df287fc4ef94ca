//! Runs the tests' futures, on a simulated disk or in a real folder.

use std::cell::{Cell, RefCell};
use std::future::Future;
use std::path::{Path, PathBuf};
use std::pin::{Pin, pin};
use std::rc::Rc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::task::{Context, Poll, Waker};
use std::time::Duration;

use contract::{Env, NodeId, Seed, Time};
use sim::{DiskConfig, World, WorldConfig, disk_profile, net_profile};
use storage::StdFs;

use crate::faulty::Disk;

/// The only node of a test's world.
pub(crate) const NODE: NodeId = NodeId(1);

/// A world of one node with a named disk.
pub(crate) fn world(seed: u64, disk: &str) -> World<()> {
    world_with(seed, disk_profile(disk).expect("the disk profile should exist"))
}

/// A world of one node with any disk.
pub(crate) fn world_with(seed: u64, disk: DiskConfig) -> World<()> {
    World::new(&WorldConfig {
        seed: Seed(seed),
        nodes: 1,
        clients: 0,
        net: net_profile("ideal").expect("the network profile should exist"),
        disk,
        clock_skew: Duration::ZERO,
        ..WorldConfig::default()
    })
}

/// Runs a future on the node until it is done.
pub(crate) fn run<T: 'static>(world: &World<()>, future: impl Future<Output = T> + 'static) -> T {
    let result = Rc::new(RefCell::new(None));
    let out = Rc::clone(&result);
    drive(world, Box::pin(async move { *out.borrow_mut() = Some(future.await) }));
    result.take().expect("the future should have finished")
}

/// Compiled once for all the futures of the tests.
fn drive(world: &World<()>, future: Pin<Box<dyn Future<Output = ()>>>) {
    let done = Rc::new(Cell::new(false));
    let out = Rc::clone(&done);
    world.env(NODE).spawn(async move {
        future.await;
        out.set(true);
    });
    while !done.get() {
        let event = world.next(Time::FAR);
        assert!(event.is_some() || done.get(), "the future is stuck: nothing will wake it");
    }
}

/// Runs a future on a file system that is always ready.
pub(crate) fn block_on<T>(future: impl Future<Output = T>) -> T {
    let mut future = pin!(future);
    let mut context = Context::from_waker(Waker::noop());
    for _ in 0..1_000_000 {
        if let Poll::Ready(done) = future.as_mut().poll(&mut context) {
            return done;
        }
    }
    panic!("the future is stuck: nothing will wake it");
}

/// An empty folder of the real machine, removed with this value.
pub(crate) struct TempFolder(PathBuf);

impl TempFolder {
    pub(crate) fn new() -> Self {
        static FOLDERS: AtomicU64 = AtomicU64::new(0);
        let number = FOLDERS.fetch_add(1, Ordering::Relaxed);
        let path = std::env::temp_dir().join(format!("seedbed-storage-{}-{number}", std::process::id()));
        std::fs::create_dir_all(&path).expect("the temporary folder should be writable");
        Self(path)
    }

    pub(crate) fn path(&self) -> &Path {
        &self.0
    }

    pub(crate) fn fs(&self) -> Disk {
        Disk::folder(StdFs::new(&self.0))
    }
}

impl Drop for TempFolder {
    fn drop(&mut self) {
        std::fs::remove_dir_all(&self.0).expect("the test's own folder should be removable");
    }
}
