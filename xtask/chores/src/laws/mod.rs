//! Laws: what is known of real devices, and theory, each measured in the simulator.

mod metered;
#[cfg(target_os = "linux")]
mod real_disk;
mod rows;
mod scenarios;
mod storage;
mod world;

use std::cell::RefCell;
use std::io;
use std::path::Path;
use std::rc::Rc;

use contract::{Env, NodeId, Time};
use sim::{DiskConfig, World, disk_profile};

const NODE: NodeId = NodeId(1);

/// The component to measure.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, clap::ValueEnum)]
pub(crate) enum MeasuredComponent {
    /// The simulated disks, networks and clocks, and the response times of scenarios.
    #[default]
    World,
    /// The storage engines.
    Storage,
    /// The engines on the simulated disk and on this machine's.
    #[cfg(target_os = "linux")]
    RealDisk,
}

/// The range that a measurement must lie in.
#[derive(Clone, Copy, Debug)]
enum ExpectedRange {
    /// A value and its relative tolerance.
    About(f64, f64),
    /// Inclusive bounds.
    Between(f64, f64),
    /// The value is printed and not judged.
    #[cfg_attr(not(target_os = "linux"), expect(dead_code, reason = "only a real disk has such figures"))]
    Any,
}

impl ExpectedRange {
    fn at_least(low: f64) -> Self {
        Self::Between(low, f64::INFINITY)
    }
}

/// A known property and its measurement.
struct MeasuredProperty {
    name: String,
    unit: &'static str,
    expected: ExpectedRange,
    measured: f64,
}

impl MeasuredProperty {
    fn holds(&self) -> bool {
        match self.expected {
            ExpectedRange::About(value, share) => (self.measured - value).abs() <= share * value.abs(),
            ExpectedRange::Between(low, high) => (low..=high).contains(&self.measured),
            ExpectedRange::Any => true,
        }
    }

    fn print(&self) {
        let (expected, tolerance) = match self.expected {
            ExpectedRange::About(value, share) if share > 0.0 && share < 1e-4 => {
                (format!("{value:.6}"), format!("{:.0} ppm", share * 1e6))
            }
            ExpectedRange::About(value, share) => (format!("{value:.2}"), format!("{:.0} %", share * 100.0)),
            ExpectedRange::Between(low, f64::INFINITY) => (format!("at least {low:.0}"), "-".to_owned()),
            ExpectedRange::Between(low, high) => {
                let digits = usize::from(low.fract() != 0.0 || high.fract() != 0.0);
                (format!("{low:.digits$} to {high:.digits$}"), "-".to_owned())
            }
            ExpectedRange::Any => ("any".to_owned(), "-".to_owned()),
        };
        let Self { name, unit, measured, .. } = self;
        let digits = if tolerance.ends_with("ppm") { 6 } else { 2 };
        let pass = if self.holds() { "yes" } else { "NO" };
        println!("{name:<64} {expected:>22} {measured:>14.digits$} {tolerance:>10}  {pass}  {unit}");
    }
}

/// Measures and prints every law. Whether all hold.
#[cfg_attr(not(target_os = "linux"), expect(unused_variables, reason = "only a real disk needs a folder"))]
pub(crate) fn run(root: &Path, subject: MeasuredComponent) -> io::Result<bool> {
    println!("{:<64} {:>22} {:>14} {:>10}  holds", "", "expected", "measured", "tolerance");
    let (mut held, mut all) = (0, 0);
    let mut report = |law: &MeasuredProperty| {
        law.print();
        if !matches!(law.expected, ExpectedRange::Any) {
            all += 1;
            held += u32::from(law.holds());
        }
    };
    match subject {
        MeasuredComponent::World => world::laws().iter().chain(&scenarios::laws()).for_each(&mut report),
        MeasuredComponent::Storage => storage::measure(|law| report(&law)),
        #[cfg(target_os = "linux")]
        MeasuredComponent::RealDisk => real_disk::laws(&root.join("target"))?.iter().for_each(&mut report),
    }
    println!("laws: {held} of {all} hold");
    Ok(held == all)
}

fn profile(name: &str) -> DiskConfig {
    disk_profile(name).expect("the disk profile should be built in")
}

/// Runs a future on the node to its end.
fn run_task<T: 'static>(world: &World<()>, future: impl Future<Output = T> + 'static) -> T {
    let result = Rc::new(RefCell::new(None));
    let out = Rc::clone(&result);
    world.env(NODE).spawn(async move {
        let done = future.await;
        *out.borrow_mut() = Some(done);
    });
    assert!(world.next(Time::FAR).is_none(), "a storage benchmark should produce no message or timer event");
    result.take().expect("the task should finish before the simulation runs out of events")
}
