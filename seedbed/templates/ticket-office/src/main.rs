// Clocks and randomness follow the seed, as in the tests.
seedbed::intercept_std!();

/// Runs the Seedbed command line: `cargo run --features cli -- --help`.
fn main() -> std::process::ExitCode {
    let about = "a service that gives out numbers";
    seedbed::cli::main(vec![seedbed::cli::program("ticket-office", about, ticket_office::setup)])
}
