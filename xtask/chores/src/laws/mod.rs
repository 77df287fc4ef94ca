//! Laws: what is known of real devices, and theory, each measured in the simulator.

mod metered;
mod storage;
mod world;

use sim::{DiskConfig, disk_profile};

/// The component to measure.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, clap::ValueEnum)]
pub(crate) enum MeasuredComponent {
    /// The simulated disks, networks and clocks.
    #[default]
    World,
    /// The storage engines.
    Storage,
}

/// The range that a measurement must lie in.
#[derive(Clone, Copy, Debug)]
enum ExpectedRange {
    /// A value and its relative tolerance.
    About(f64, f64),
    /// Inclusive bounds.
    Between(f64, f64),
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
        };
        let Self { name, unit, measured, .. } = self;
        let digits = if tolerance.ends_with("ppm") { 6 } else { 2 };
        let pass = if self.holds() { "yes" } else { "NO" };
        println!("{name:<64} {expected:>22} {measured:>14.digits$} {tolerance:>10}  {pass}  {unit}");
    }
}

/// Measures and prints every law. Whether all hold.
pub(crate) fn run(subject: MeasuredComponent) -> bool {
    println!("{:<64} {:>22} {:>14} {:>10}  holds", "", "expected", "measured", "tolerance");
    let (mut held, mut all) = (0, 0);
    let mut report = |law: &MeasuredProperty| {
        law.print();
        all += 1;
        held += u32::from(law.holds());
    };
    match subject {
        MeasuredComponent::World => world::laws().iter().for_each(&mut report),
        MeasuredComponent::Storage => storage::measure(|law| report(&law)),
    }
    println!("laws: {held} of {all} hold");
    held == all
}

fn profile(name: &str) -> DiskConfig {
    disk_profile(name).expect("the disk profile should be built in")
}
