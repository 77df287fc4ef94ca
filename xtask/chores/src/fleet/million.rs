//! Memory, time and size of a sharded sweep under GNU parallel, at two sizes.

use std::io;
use std::process::Stdio;

use wait4::Wait4;

use super::{Site, ensure};

/// The same for both sizes, so that each shard grows with the sweep.
const SHARDS: u64 = 20;
const SIZES: [u64; 2] = [20_000, 1_000_000];

pub(super) fn run(site: &Site) -> io::Result<()> {
    for seeds in SIZES {
        let each = seeds / SHARDS;
        site.output(&format!(
            "seedbed sweep plan election.toml --seeds 0..{seeds} --shard-seeds {each} --out {seeds}"
        ))?;
        measure(site, &format!("seedbed sweep shard {seeds} --index 0 --jobs 2"), 0)?;
        measure(site, &format!("seedbed sweep submit {seeds} --to parallel"), 0)?;
        measure(site, &format!("seedbed sweep merge {seeds}"), 1)?;
    }
    // This comes last: a child's peak memory starts at that of its parent.
    for seeds in SIZES {
        let bytes = site.check_rows(&seeds.to_string(), SHARDS, seeds)?;
        println!("each of {seeds} seeds has one row, of {} bytes", bytes as u64 / seeds);
    }
    Ok(())
}

fn measure(site: &Site, line: &str, code: i32) -> io::Result<()> {
    let ended = site.command(line).stdout(Stdio::null()).spawn()?.wait4()?;
    let (cpu, mib) =
        (ended.rusage.utime + ended.rusage.stime, ended.rusage.maxrss as f64 / f64::from(1 << 20));
    println!("{line}: {cpu:.1?} of CPU time, {mib:.1} MiB");
    ensure(ended.status.code() == Some(code), &format!("expected exit code {code}, got {}", ended.status))
}
