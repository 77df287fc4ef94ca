//! How long Raft is without a leader: the paper's Fig. 16 and AvailSim's wide area, and the closed form of the first time-out.

use std::time::Duration;

use contract::NodeId;
use protocols::raft::Options;
use rand::{Rng, SeedableRng};
use rand_chacha::ChaCha8Rng;

use super::trial::ElectionSetup;
use super::{Comparison, Tolerance};

fn ms(millis: f64) -> Duration {
    Duration::from_secs_f64(millis / 1e3)
}

/// The paper's Raft: no pre-votes, and the timer is armed again by a granted vote (LogCabin's rule).
fn options(min: f64, max: f64) -> Options {
    Options {
        election_timeout: (ms(min), ms(max)),
        heartbeat_interval: ms(min / 2.0),
        pre_vote: false,
        ..Options::default()
    }
}

/// Time without a leader per trial, in milliseconds, ascending: the leader crashed at a random moment
/// between two heartbeats.
fn without_leader(trial: &ElectionSetup, trials: u64, heartbeat: Duration) -> Vec<f64> {
    let mut times: Vec<f64> = (0..trials)
        .map(|number| {
            let crashed = ChaCha8Rng::seed_from_u64(!number).random_range(Duration::ZERO..=heartbeat);
            (trial.run(number).leader.saturating_sub(crashed)).as_secs_f64() * 1e3
        })
        .collect();
    times.sort_by(f64::total_cmp);
    times
}

fn quantile(sorted: &[f64], share: f64) -> f64 {
    sorted[((sorted.len() - 1) as f64 * share).round() as usize]
}

/// Raft, Fig. 16, digitised: the range of timeouts in ms; p10, p50, p90 and p99; and whether it is held to 40 %.
const FIG_16: [((f64, f64), [f64; 4], bool); 9] = [
    ((150.0, 151.0), [434.0, 1199.0, 3132.0, 6013.0], false),
    ((150.0, 155.0), [119.0, 287.0, 609.0, 1242.0], false),
    ((150.0, 175.0), [107.0, 141.0, 291.0, 467.0], false),
    ((150.0, 200.0), [110.0, 146.0, 194.0, 352.0], true),
    ((150.0, 300.0), [125.0, 171.0, 244.0, 415.0], true),
    ((12.0, 24.0), [20.0, 30.0, 53.0, 87.0], true),
    ((25.0, 50.0), [31.0, 43.0, 74.0, 119.0], true),
    ((50.0, 100.0), [48.0, 67.0, 96.0, 169.0], true),
    ((100.0, 200.0), [85.0, 120.0, 166.0, 277.0], true),
];

/// Five servers; two of the four survivors cannot win, because their logs lag.
///
/// The paper gives a broadcast time of about 15 ms but not an election's share of it. Here an election takes
/// 6 to 7 ms: a write at the candidate, a message, a write at the voter and a reply. With the whole 15 ms, the
/// medians for timeouts of 12–24 ms would be twice the published ones.
pub(super) fn figure_16() -> Vec<Comparison> {
    let mut lines = Vec::new();
    for ((min, max), expected, held) in FIG_16 {
        let options = options(min, max);
        let heartbeat = options.heartbeat_interval;
        let trial = ElectionSetup {
            options,
            servers: 5,
            survivors: (2..=5).map(|node| (NodeId(node), node <= 3)).collect(),
            link: ms(0.1)..=ms(0.3),
            write: ms(2.0)..=ms(4.0),
        };
        let times = without_leader(&trial, 1000, heartbeat);
        for (share, expected) in [0.1, 0.5, 0.9, 0.99].into_iter().zip(expected) {
            lines.push(Comparison {
                what: format!("Fig. 16, {min}–{max} ms, p{}", share * 100.0),
                expected,
                measured: quantile(&times, share),
                unit: "ms",
                tolerance: if held { Tolerance::Share(0.4) } else { Tolerance::Reported },
            });
        }
    }
    lines
}

/// Ongaro's AvailSim over a wide area: one way takes 30 to 40 ms, time-outs are 300 to 600 ms.
pub(super) fn wide_area() -> Vec<Comparison> {
    let mut lines = Vec::new();
    for (failed, mean, most) in [(1_u16, 475.0, 1500.0), (2, 650.0, 3000.0)] {
        let options = Options { heartbeat_interval: ms(75.0), ..options(300.0, 600.0) };
        let trial = ElectionSetup {
            options,
            servers: 5,
            survivors: (failed + 1..=5).map(|node| (NodeId(node), true)).collect(),
            link: ms(30.0)..=ms(40.0),
            write: Duration::ZERO..=Duration::ZERO,
        };
        let times = without_leader(&trial, 10_000, Duration::ZERO);
        let share = times.iter().sum::<f64>() / times.len() as f64;
        lines.push(Comparison {
            what: format!("AvailSim, {failed} of 5 failed, mean"),
            expected: mean,
            measured: share,
            unit: "ms",
            tolerance: Tolerance::Share(0.1),
        });
        lines.push(Comparison {
            what: format!("AvailSim, {failed} of 5 failed, p99.9"),
            expected: most,
            measured: quantile(&times, 0.999),
            unit: "ms",
            tolerance: Tolerance::AtMost,
        });
    }
    lines
}

/// With n uniform time-outs on [1, 2] the first is due at 1 + 1/(n + 1) on average.
pub(super) fn first_timeout() -> Vec<Comparison> {
    let line = |servers: u16| {
        let trial = ElectionSetup {
            options: options(100.0, 200.0),
            servers,
            survivors: (1..=servers).map(|node| (NodeId(node), true)).collect(),
            link: ms(0.1)..=ms(0.1),
            write: Duration::ZERO..=Duration::ZERO,
        };
        let sum: f64 = (0..10_000).map(|n| trial.run(n).first_candidate.as_secs_f64() * 10.0).sum();
        Comparison {
            what: format!("first time-out of {servers} servers, in least time-outs"),
            expected: 1.0 + 1.0 / (f64::from(servers) + 1.0),
            measured: sum / 10_000.0,
            unit: "",
            tolerance: Tolerance::Share(0.02),
        }
    };
    [3, 5, 7, 9].map(line).into()
}
