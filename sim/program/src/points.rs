//! Fault points and coverage markers inside a program's code.

use std::rc::Rc;
use std::sync::atomic::{AtomicBool, Ordering};

use contract::NodeId;

use crate::machine::Shared;
use crate::task::running;

/// Decides whether fault points fire, and records the situations that programs reach.
pub trait Points {
    /// Whether a point fires on the node that has reached it.
    fn fires(&self, point: &'static str, node: NodeId) -> bool;
    /// A program has reached a situation.
    fn reached(&self, situation: &'static str);
}

/// Whether this process has run a simulation. Always false in a production server.
static SIMULATES: AtomicBool = AtomicBool::new(false);

impl Shared {
    /// Sets the handler for fault points and situations.
    pub fn decide(&self, points: Option<Rc<dyn Points>>) {
        SIMULATES.store(true, Ordering::Relaxed);
        self.points.set(points);
    }
}

/// A fault point. Returns whether the program should take its rare path.
///
/// Outside a simulated node it returns false, at the cost of reading one variable, so a point may stay in production
/// code. In a run with a swarm of faults, the seed decides which points are active and how often each fires. A plan
/// identifies points by name, so two points with the same name count as one.
///
/// ```
/// let entries = [1, 2, 3];
/// // Sometimes send a short batch, to test that the receiver handles one.
/// let most = if seedbed_program::chance("short-batch") { 1 } else { 100 };
/// assert_eq!(entries.iter().take(most).count(), 3);
/// ```
#[inline]
pub fn chance(point: &'static str) -> bool {
    SIMULATES.load(Ordering::Relaxed) && fires(point)
}

fn fires(point: &'static str) -> bool {
    let Some(machine) = running() else { return false };
    let Some(node) = machine.id() else { return false };
    machine.0.shared.points.get().is_some_and(|points| points.fires(point, node))
}

/// Reports that the program has reached a situation that tests should cover. A test that reaches no interesting
/// situation proves little.
///
/// A run reports how often it reached each situation, and a sweep reports in how many seeds. Require situations with
/// `check.sometimes` in a scenario or `sometimes` in a test. Servers and clients may both call this. Outside a
/// simulation it does nothing.
///
/// ```
/// # let (electing, is_read) = (true, true);
/// if electing && is_read {
///     seedbed_program::sometimes("read during an election");
/// }
/// ```
#[inline]
pub fn sometimes(situation: &'static str) {
    if SIMULATES.load(Ordering::Relaxed) {
        reached(situation);
    }
}

fn reached(situation: &'static str) {
    if let Some(points) = running().and_then(|machine| machine.0.shared.points.get()) {
        points.reached(situation);
    }
}
