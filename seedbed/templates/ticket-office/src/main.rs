//! The Seedbed command line, the clients and the test for the service in `office.rs`.

mod model;
mod office;

use std::process::ExitCode;
use std::time::Duration;

use model::{Given, Take};
use seedbed::time::sleep;
use seedbed::{Client, Testbed, cli};

/// The loop that each client executes until the run ends.
async fn customer(client: Client<Given>) {
    loop {
        // Every outcome is recorded and checked against the model.
        let _ = client.call(Take, office::take()).await;
        sleep(Duration::from_millis(20)).await;
    }
}

/// Registers the server and client code.
fn setup(bed: &mut Testbed) {
    bed.servers(office::server);
    bed.clients(Given::default(), customer);
}

fn main() -> ExitCode {
    cli::main(vec![cli::program("ticket-office", "a service that gives out numbers", setup)])
}

#[cfg(test)]
mod tests {
    use super::*;

    #[seedbed::test(
        nodes = 1,
        faults = "any",
        set = "swarm.kinds = [\"crash\", \"kill\", \"pause\", \"loss\", \"duplicate\", \"reorder\"]"
    )]
    fn no_number_is_given_twice(bed: &mut Testbed) {
        setup(bed);
    }
}
