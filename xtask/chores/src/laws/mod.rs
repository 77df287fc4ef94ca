//! Laws: what is known of real devices, and theory, each measured in the simulator.

mod metered;
mod storage;
mod world;

use sim::{DiskConfig, disk_profile};

/// The component to measure.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, clap::ValueEnum)]
pub(crate) enum Subject {
    /// The simulated disks, networks and clocks.
    #[default]
    World,
    /// The storage engines.
    Storage,
}

/// The range that a measurement must lie in.
#[derive(Clone, Copy, Debug)]
enum Expectation {
    /// A value and its relative tolerance.
    About(f64, f64),
    /// Inclusive bounds.
    Between(f64, f64),
}

/// A known property and its measurement.
struct Property {
    name: String,
    unit: &'static str,
    expected: Expectation,
    measured: f64,
}

impl Property {
    fn holds(&self) -> bool {
        match self.expected {
            Expectation::About(value, share) => (self.measured - value).abs() <= share * value.abs(),
            Expectation::Between(low, high) => (low..=high).contains(&self.measured),
        }
    }

    fn print(&self) {
        let (expected, tolerance) = match self.expected {
            Expectation::About(value, share) if share > 0.0 && share < 1e-4 => {
                (format!("{value:.6}"), format!("{:.0} ppm", share * 1e6))
            }
            Expectation::About(value, share) => (format!("{value:.2}"), format!("{:.0} %", share * 100.0)),
            Expectation::Between(low, f64::INFINITY) => (format!("at least {low:.0}"), "-".to_owned()),
            Expectation::Between(low, high) => {
                let digits = usize::from(low.fract() != 0.0 || high.fract() != 0.0);
                (format!("{low:.digits$} to {high:.digits$}"), "-".to_owned())
            }
        };
        let Self { name, unit, measured, .. } = self;
        let digits = if tolerance.ends_with("ppm") { 6 } else { 2 };
        let pass = if self.holds() { "yes" } else { "NO" };
        println!("{name:<64} {expected:>22} {measured:>14.digits$} {tolerance:>10}  {pass}  {unit}");
    }
}

/// Measures and prints every law. Whether all hold.
pub(crate) fn run(subject: Subject) -> bool {
    println!("{:<64} {:>22} {:>14} {:>10}  holds", "", "expected", "measured", "tolerance");
    let (mut held, mut all) = (0, 0);
    let mut report = |law: &Property| {
        law.print();
        all += 1;
        held += u32::from(law.holds());
    };
    match subject {
        Subject::World => world::laws().iter().for_each(&mut report),
        Subject::Storage => storage::measure(|law| report(&law)),
    }
    println!("laws: {held} of {all} hold");
    held == all
}

fn profile(name: &str) -> DiskConfig {
    disk_profile(name).expect("the disk profile should be built in")
}
