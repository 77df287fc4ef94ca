//! The Seedbed command line and the test for the protocol in `raft.rs`.

mod raft;

use std::process::ExitCode;

use seedbed::cli::{self, Protocol};
use seedbed::host::small::Adapted;

fn protocol() -> Protocol {
    cli::protocol::<Adapted<raft::Raft>>("Raft in a few lines, on the small trait")
}

fn main() -> ExitCode {
    cli::main(vec![protocol()])
}

#[cfg(test)]
mod tests {
    use super::*;

    #[seedbed::test(nodes = 3, seeds = 0..50)]
    fn a_store_on_it_is_linearizable() -> Protocol {
        protocol()
    }
}
