//! Costs per operation. A budget for one is an expectation whose findings have the kind `cost`.

use contract::Time;

use crate::measure::{self, Expectation, Sample};
use crate::report::{Finding, Report};

/// The name of the check.
pub const CHECK: &str = "cost";

/// A resource that operations use.
#[derive(Clone, Copy, Debug)]
pub struct Cost {
    /// Its key in `check.cost`.
    pub name: &'static str,
    measure: &'static str,
}

/// The costs that have budgets.
pub const COSTS: [Cost; 3] = [
    Cost { name: "messages", measure: "peer-messages" },
    Cost { name: "bytes", measure: "peer-bytes" },
    Cost { name: "flushes", measure: "disk-flushes" },
];

impl Cost {
    fn signature(self) -> String {
        format!("{CHECK}/{}", self.name)
    }

    /// A run's cost per invoked operation.
    pub fn of(self, report: &Report) -> f64 {
        let end = Sample { world: report.world, seen: report.seen, ..Sample::default() };
        measure::between(self.measure, &Sample::default(), &end) as f64
            / report.operations.invoked.max(1) as f64
    }

    /// A budget for a run that ends at `until`.
    pub fn at_most(self, most: u64, until: Time) -> Expectation {
        let that = format!("{} / invoked <= {most}", self.measure)
            .parse()
            .expect("the generated expression `<metric> / invoked <= <limit>` should parse");
        Expectation { name: self.signature(), that, from: Time::ZERO, until }
    }
}

/// The finding for an unmet expectation, if that is a budget.
pub(crate) fn exceeded(expected: &Expectation, value: f64) -> Option<Finding> {
    let cost = COSTS.iter().find(|cost| cost.signature() == expected.name)?;
    let message = format!("{value:.1} {} per operation exceed the budget: {}", cost.name, expected.that);
    Some(Finding { signature: cost.signature(), ..Finding::of_run(CHECK, message, Vec::new()) })
}
