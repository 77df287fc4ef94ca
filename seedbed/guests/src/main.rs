//! The `seedbed` command line with guests: libraries by other authors that a scenario can name as its protocol or
//! program.

mod chitchat;
mod noraft;
mod openraft;
mod redb;
mod register;
mod tonic;

use std::process::ExitCode;

use host::small::Adapted;

use crate::noraft::Noraft;
use crate::openraft::Variant;
use crate::register::ReadMode;

seedbed::intercept_std!();

fn main() -> ExitCode {
    cli::count_memory(allocator::held);
    cli::main(vec![
        cli::protocol::<Adapted<Noraft>>("the crate noraft 0.7: Raft without I/O, by another author"),
        cli::program(
            "openraft",
            "the crate openraft 0.10, by other authors: a key-value store",
            openraft::cluster(Variant::Steady),
        ),
        cli::program(
            "openraft-members",
            "openraft with leaders that change the voters",
            openraft::cluster(Variant::Changing),
        ),
        cli::program(
            "openraft-minimal",
            "openraft without its optional log methods",
            openraft::cluster(Variant::Minimal),
        ),
        cli::program(
            "axum",
            "a service written for the crates axum and tokio: a register on a majority",
            register::cluster(ReadMode::Majority),
        ),
        cli::program(
            "axum-own-copy",
            "the axum service with a bug: a server reads its own copy",
            register::cluster(ReadMode::Own),
        ),
        cli::program(
            "chitchat",
            "the crate chitchat 0.13: gossip of keys that their owners delete",
            chitchat::cluster,
        ),
        cli::program("redb", "the crate redb 4: an embedded store on the simulated disk", redb::cluster),
        cli::program("tonic", "the crate tonic 0.14: its health service, and clients of it", tonic::cluster),
    ])
}
