/// Runs the Seedbed command line: `cargo run --features cli -- --help`.
fn main() -> std::process::ExitCode {
    seedbed::cli::main(vec![short_raft::protocol()])
}
