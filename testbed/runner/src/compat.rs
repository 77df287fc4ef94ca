//! Modules of version 0.2.0 whose items have moved or have successors.

#![expect(deprecated, reason = "this file implements the deprecated items")]

/// One type for all built-in protocols. It is defined in [`protocols::any`].
pub mod replica {
    pub use protocols::any::{Acting, AnyMessage, AnyOptions, AnyRecord, AnyReplica, AnyTimer, BuiltIn};
}

/// The functions of [`cluster`](crate::cluster), for a [`Plan`](harness::plan::Plan).
pub mod run {
    use contract::Replica;
    pub use harness::TraceSink;
    use harness::compat::Plan;
    pub use harness::compat::{Run, RunOptions};
    use harness::limit::{Ask, Unfinished};
    use protocols::any::AnyOptions;

    use crate::cluster;

    /// [`cluster::run_built_in`] for a plan.
    ///
    /// # Errors
    /// If a limit was reached.
    pub fn run_built_in_within(
        plan: &Plan,
        protocol: AnyOptions,
        options: RunOptions,
        exceeded: &mut Ask<'_>,
    ) -> Result<Run, Unfinished> {
        cluster::run_built_in(&plan.into(), protocol, options.into(), exceeded).map(Run::from)
    }

    /// [`cluster::run`] for a plan.
    ///
    /// # Errors
    /// If a limit was reached.
    pub fn run_within<R: Replica>(
        plan: &Plan,
        protocol: R::Options,
        options: RunOptions,
        exceeded: &mut Ask<'_>,
    ) -> Result<Run, Unfinished> {
        cluster::run::<R>(&plan.into(), protocol, options.into(), exceeded).map(Run::from)
    }
}
