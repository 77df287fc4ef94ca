//! The Seedbed command line and the test for the service in `service.rs`.

mod service;

use std::process::ExitCode;

use seedbed::{Testbed, cli};

/// Registers the server and client code.
fn setup(bed: &mut Testbed) {
    bed.servers(service::server);
    bed.requests(service::request);
}

fn main() -> ExitCode {
    cli::main(vec![cli::program("one-value", "a service that keeps one value", setup)])
}

#[cfg(test)]
mod tests {
    use super::*;

    #[seedbed::test(
        nodes = 1,
        keys = 1,
        mix = "{ get = 0.5, put = 0.5 }",
        faults = "any",
        set = "swarm.kinds = [\"crash\", \"kill\", \"pause\", \"loss\"]"
    )]
    fn what_was_written_is_read(bed: &mut Testbed) {
        setup(bed);
    }
}
