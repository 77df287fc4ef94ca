//! The functions of version 0.2.0, which take a [`Plan`].

#![expect(deprecated, reason = "this file implements the deprecated items")]

use contract::FailureModel;
use harness::compat::{Plan, Run, RunOptions};
use harness::limit::{Ask, Unfinished};

use crate::Testbed;

/// [`run`](crate::run) for a plan.
///
/// # Errors
/// If a limit was reached.
#[deprecated(note = "use `programs::run_on_own_thread`")]
#[expect(deprecated, reason = "its setup is not `Sync`")]
pub fn run_within(
    plan: &Plan,
    setup: &dyn Fn(&mut Testbed),
    model: FailureModel,
    options: RunOptions,
    exceeded: &mut Ask<'_>,
) -> Result<Run, Unfinished> {
    crate::run(&plan.into(), setup, model, options.into(), exceeded).map(Run::from)
}

/// How many versions of their program the nodes of a plan can run.
pub fn versions(plan: &Plan, setup: &dyn Fn(&mut Testbed)) -> usize {
    crate::count_versions(setup, &plan.options)
}
