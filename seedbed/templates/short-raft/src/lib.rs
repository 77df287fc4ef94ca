//! The registry entry and the tests for the protocol in `raft.rs`.

mod options;
mod raft;

use std::sync::LazyLock;

use seedbed::host::small::Adapted;
use seedbed::testbed::registry::{self, Protocol};

/// Describes the protocol to Seedbed, and declares its own planted bug.
pub fn protocol() -> Protocol {
    // Force the lazy static, which registers the planted bug. This must happen before a command line, a scenario or
    // a replay refers to the bug by name.
    LazyLock::force(&raft::LEADER_COMMITS_ALONE);
    registry::protocol::<Adapted<raft::Raft>>("Raft in a few lines, on the small trait")
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;

    #[seedbed::test(nodes = 3, seeds = 0..50)]
    fn replicated_store_is_linearizable() -> Protocol {
        protocol()
    }

    /// The same runs with a bug switched on. One of them must fail.
    #[seedbed::test(nodes = 3, seeds = 0..50, bug = "leader-commits-alone", shrink_for = Duration::ZERO)]
    #[should_panic(expected = "fails")]
    fn planted_bug_is_found() -> Protocol {
        protocol()
    }
}
