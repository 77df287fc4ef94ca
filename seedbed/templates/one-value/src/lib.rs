//! The setup and the test for the service in `service.rs`.

mod service;

use seedbed::Testbed;

/// Registers the server and client code.
pub fn setup(bed: &mut Testbed) {
    bed.servers(service::server);
    bed.requests(service::request);
}

#[cfg(test)]
mod tests {
    use super::*;

    #[seedbed::test(
        nodes = 1,
        keys = 1,
        mix = "{ get = 0.5, put = 0.5 }",
        faults = "any",
        strict = true,
        set = "cluster.kernel = \"linux\"",
        set = "swarm.kinds = [\"crash\", \"kill\", \"pause\", \"loss\"]"
    )]
    fn reads_return_the_latest_write(bed: &mut Testbed) {
        setup(bed);
    }
}
