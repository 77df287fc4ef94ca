//! Memory, time and size of a sharded sweep under GNU parallel, at two sizes.

use std::io;
use std::process::Stdio;

use wait4::Wait4;

use super::{Sandbox, ensure};

/// The same for both sizes, so that each shard grows with the sweep.
const SHARDS: u64 = 20;
const SIZES: [u64; 2] = [20_000, 1_000_000];

pub(super) fn run(sandbox: &Sandbox) -> io::Result<()> {
    for seeds in SIZES {
        let each = seeds / SHARDS;
        sandbox.output(&format!(
            "seedbed sweep plan election.toml --seeds 0..{seeds} --shard-seeds {each} --out {seeds}"
        ))?;
        measure(sandbox, &format!("seedbed sweep shard {seeds} --index 0 --jobs 2"), 0)?;
        measure(sandbox, &format!("seedbed sweep submit {seeds} --to parallel"), 0)?;
        measure(sandbox, &format!("seedbed sweep merge {seeds}"), 1)?;
    }
    // Verify the results only after all measurements. Verifying raises this process's peak memory, and a child
    // process spawned afterwards would report that peak as its own.
    for seeds in SIZES {
        let bytes = sandbox.check_rows(&seeds.to_string(), SHARDS, seeds)?;
        println!("each of {seeds} seeds has one row, of {} bytes", bytes as u64 / seeds);
    }
    Ok(())
}

fn measure(sandbox: &Sandbox, line: &str, code: i32) -> io::Result<()> {
    let ended = sandbox.command(line).stdout(Stdio::null()).spawn()?.wait4()?;
    let (cpu, mib) =
        (ended.rusage.utime + ended.rusage.stime, ended.rusage.maxrss as f64 / f64::from(1 << 20));
    println!("{line}: {cpu:.1?} of CPU time, {mib:.1} MiB");
    ensure(ended.status.code() == Some(code), &format!("expected exit code {code}, got {}", ended.status))
}
