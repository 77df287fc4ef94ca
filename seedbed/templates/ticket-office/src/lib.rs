//! The setup, the clients and the test for the service in `office.rs`.

mod model;
mod office;

use std::time::Duration;

use model::{LastNumber, TicketRequest};
use seedbed::time::sleep;
use seedbed::{Client, Testbed};

/// The loop that each client executes until the run ends.
async fn customer(client: Client<LastNumber>) {
    loop {
        // The result can be dropped here: `call` records every outcome, and Seedbed checks them against the model.
        let _ = client.call(TicketRequest, office::take()).await;
        sleep(Duration::from_millis(20)).await;
    }
}

/// Registers the server and client code.
pub fn setup(bed: &mut Testbed) {
    bed.servers(office::server);
    bed.clients(LastNumber::default(), customer);
}

#[cfg(test)]
mod tests {
    use super::*;

    #[seedbed::test(
        nodes = 1,
        faults = "any",
        strict = true,
        set = "cluster.kernel = \"linux\"",
        set = "swarm.kinds = [\"crash\", \"kill\", \"pause\", \"loss\", \"duplicate\", \"reorder\"]"
    )]
    fn no_number_is_issued_twice(bed: &mut Testbed) {
        setup(bed);
    }
}
