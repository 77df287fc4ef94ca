//! Seeds for the tests that feed random input to the server's parsers.

#![expect(clippy::disallowed_types, reason = "the clock only ends a long run, and decides no result")]

use std::time::Instant;

/// `count` generators, and further ones for `SEEDBED_FUZZ_SECONDS`.
pub(crate) fn generators(count: u64) -> impl Iterator<Item = fastrand::Rng> {
    let seconds = std::env::var("SEEDBED_FUZZ_SECONDS").map_or(Ok(0), |seconds| seconds.parse());
    let (seconds, start) = (seconds.expect("SEEDBED_FUZZ_SECONDS should be a whole number"), Instant::now());
    (0..)
        .take_while(move |seed| *seed < count || start.elapsed().as_secs() < seconds)
        .map(fastrand::Rng::with_seed)
}
