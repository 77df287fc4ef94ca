// Clocks and randomness follow the seed, as in the tests.
seedbed::intercept_std!();

/// Runs the Seedbed command line: `cargo run --features cli -- --help`.
fn main() -> std::process::ExitCode {
    let program = seedbed::cli::program("one-value", "a service that keeps one value", one_value::setup);
    seedbed::cli::main(vec![program])
}
