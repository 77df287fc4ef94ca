//! Multi-Paxos options.

use std::ops::RangeInclusive;
use std::time::Duration;

use contract::ProtocolOptions;
use serde::{Deserialize, Serialize};

use crate::duration;

/// A replica's options. In a scenario: `options = { window = 16, phase-2-quorum = 2 }`.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case", default, deny_unknown_fields)]
pub struct Options {
    /// Range of the random election timeout. A follower trusts a silent leader for the minimum, and probes for support
    /// by the maximum.
    #[serde(with = "duration::range")]
    pub election_timeout: (Duration, Duration),
    /// Time between a leader's heartbeats. Unanswered requests are resent at the same interval.
    #[serde(with = "duration")]
    pub heartbeat_interval: Duration,
    /// Maximum slots proposed but not yet decided. This is α in *Paxos Made Simple*, §3.
    pub window: u64,
    /// Maximum entries in one message, though a lagging replica may get a whole `window`.
    pub max_batch: usize,
    /// Maximum proposals waiting to commit. Further proposals are refused.
    pub max_uncommitted: usize,
    /// Applied entries in the log above which it is compacted. Only durably applied entries count.
    pub snapshot_entries: u64,
    /// Applied entries kept after compaction, for lagging replicas.
    pub keep_entries: u64,
    /// Voters that must promise before a leader proposes. The default is the smallest size that intersects every Phase
    /// 2 quorum (Flexible Paxos).
    pub phase_1_quorum: Option<usize>,
    /// Voters that must accept to decide a value. The default is the smallest size that intersects every Phase 1 quorum
    /// (Flexible Paxos). If neither size is set, both are a majority.
    pub phase_2_quorum: Option<usize>,
    /// Whether a leader serves reads locally under a lease. This is safe only if clocks stay within `max-drift-ppm`.
    pub lease_reads: bool,
    /// Clock drift that leases tolerate, in parts per million. It applies to both fast and slow clocks.
    pub max_drift_ppm: u32,
}

impl Default for Options {
    fn default() -> Self {
        Self {
            election_timeout: (Duration::from_millis(150), Duration::from_millis(300)),
            heartbeat_interval: Duration::from_millis(50),
            window: 64,
            max_batch: 64,
            max_uncommitted: 1024,
            snapshot_entries: 1000,
            keep_entries: 100,
            phase_1_quorum: None,
            phase_2_quorum: None,
            lease_reads: false,
            max_drift_ppm: 500,
        }
    }
}

/// An invalid option or combination of options.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum OptionError {
    /// The maximum is below the minimum.
    #[error("election-timeout: the longest, {max:?}, is below the shortest, {min:?}")]
    ElectionTimeout {
        /// The minimum.
        min: Duration,
        /// The maximum.
        max: Duration,
    },
    /// Followers would time out between two heartbeats.
    #[error("heartbeat-interval: {heartbeat:?} must be above zero and below the election timeout of {min:?}")]
    Heartbeat {
        /// The interval.
        heartbeat: Duration,
        /// The shortest election timeout.
        min: Duration,
    },
    /// A limit is zero.
    #[error("{option}: must be at least 1")]
    Zero {
        /// The option's name.
        option: &'static str,
    },
    /// A compaction that would remove nothing.
    #[error("keep-entries: {keep} must be below snapshot-entries, {snapshot}")]
    Keep {
        /// `keep-entries`.
        keep: u64,
        /// `snapshot-entries`.
        snapshot: u64,
    },
    /// The drift bound leaves no time for a lease.
    #[error("max-drift-ppm: {ppm} must be below 500000: no lease would be left")]
    Drift {
        /// `max-drift-ppm`.
        ppm: u32,
    },
    /// The quorums need not intersect, so two leaders could miss each other (Flexible Paxos, §3).
    #[error("phase-2-quorum: {second} plus phase-1-quorum, {first}, must exceed the {voters} voters")]
    Disjoint {
        /// The quorum of Phase 1.
        first: usize,
        /// The quorum of Phase 2.
        second: usize,
        /// The number of voters.
        voters: usize,
    },
    /// A quorum is larger than the number of voters.
    #[error("{option}: {size} is more than the {voters} voters")]
    TooLarge {
        /// The option's name.
        option: &'static str,
        /// The quorum size.
        size: usize,
        /// The number of voters.
        voters: usize,
    },
}

impl ProtocolOptions for Options {
    const RANGES: &'static [(&'static str, &'static str)] = &[
        ("election-timeout", r#"[["80ms", "160ms"], ["100ms", "300ms"]]"#),
        ("heartbeat-interval", r#"["20ms", "40ms"]"#),
        ("window", "[4, 16]"),
        ("max-batch", "[1, 2, 8]"),
        ("max-uncommitted", "[2, 16]"),
        ("keep-entries", "[0, 1, 10]"),
        ("snapshot-entries", "[12, 40, 120]"),
        // Never randomise the quorum sizes. Fault injection only keeps a majority of nodes available, so a larger
        // quorum could stall the cluster.
        ("phase-1-quorum", "[]"),
        ("phase-2-quorum", "[]"),
        ("lease-reads", "[true]"),
        ("max-drift-ppm", "[2000, 100000]"),
    ];

    fn suspicion(&self) -> Option<RangeInclusive<Duration>> {
        Some(self.election_timeout.0..=self.election_timeout.1)
    }

    fn suspecting_after(self, silence: Duration) -> Self {
        Self { election_timeout: (silence, silence * 2), heartbeat_interval: silence / 3, ..self }
    }

    fn check(&self) -> Result<(), String> {
        self.consistent().map_err(|error| error.to_string())
    }

    fn check_for(&self, voters: usize) -> Result<(), String> {
        self.quorums(voters).map(|_| ()).map_err(|error| error.to_string())
    }

    fn clock_drift_bound(&self) -> Option<u32> {
        self.lease_reads.then_some(self.max_drift_ppm)
    }
}

/// The quorum size of each phase. Quorums of different phases intersect (Flexible Paxos, §3).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct QuorumSizes {
    /// Promises needed before proposing.
    pub(super) first: usize,
    /// Acceptances needed to decide.
    pub(super) second: usize,
}

impl Options {
    /// Returns an error for the first invalid option.
    fn consistent(&self) -> Result<(), OptionError> {
        let (min, max) = self.election_timeout;
        if max < min {
            return Err(OptionError::ElectionTimeout { min, max });
        }
        if self.heartbeat_interval.is_zero() || self.heartbeat_interval >= min {
            return Err(OptionError::Heartbeat { heartbeat: self.heartbeat_interval, min });
        }
        let bounds = [
            ("window", Some(self.window as usize)),
            ("max-batch", Some(self.max_batch)),
            ("max-uncommitted", Some(self.max_uncommitted)),
            ("phase-1-quorum", self.phase_1_quorum),
            ("phase-2-quorum", self.phase_2_quorum),
        ];
        if let Some((option, _)) = bounds.into_iter().find(|(_, bound)| *bound == Some(0)) {
            return Err(OptionError::Zero { option });
        }
        if self.keep_entries >= self.snapshot_entries {
            return Err(OptionError::Keep { keep: self.keep_entries, snapshot: self.snapshot_entries });
        }
        if self.max_drift_ppm >= 500_000 {
            return Err(OptionError::Drift { ppm: self.max_drift_ppm });
        }
        Ok(())
    }

    /// The quorum sizes for a group of `voters` voters.
    pub(super) fn quorums(&self, voters: usize) -> Result<QuorumSizes, OptionError> {
        let majority = voters / 2 + 1;
        let (first, second) = match (self.phase_1_quorum, self.phase_2_quorum) {
            (None, None) => (majority, majority),
            (Some(first), None) => (first, (voters + 1).saturating_sub(first)),
            (None, Some(second)) => ((voters + 1).saturating_sub(second), second),
            (Some(first), Some(second)) => (first, second),
        };
        for (option, size) in [("phase-1-quorum", first), ("phase-2-quorum", second)] {
            if size > voters {
                return Err(OptionError::TooLarge { option, size, voters });
            }
        }
        if first + second <= voters {
            return Err(OptionError::Disjoint { first, second, voters });
        }
        Ok(QuorumSizes { first, second })
    }

    /// The length of a lease on the leader's clock, counted from when it sent the round. Followers start counting
    /// later, and trust it for the minimum election timeout on their own clocks. With drift bound ε, the leader's clock
    /// may run at (1 - ε) and theirs at (1 + ε).
    pub(super) fn lease(&self) -> Duration {
        self.election_timeout.0 * (1_000_000 - 2 * self.max_drift_ppm) / 1_000_000
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    fn flexible(first: Option<usize>, second: Option<usize>) -> Options {
        Options { phase_1_quorum: first, phase_2_quorum: second, ..Options::default() }
    }

    proptest! {
        /// For all valid options, every Phase 1 quorum shares a voter with every Phase 2 quorum.
        #[test]
        fn valid_phase_1_and_phase_2_quorums_always_intersect(
            voters in 1usize..12,
            first in prop::option::of(1usize..12),
            second in prop::option::of(1usize..12),
        ) {
            if let Ok(quorums) = flexible(first, second).quorums(voters) {
                prop_assert!(quorums.first + quorums.second > voters);
                prop_assert!((1..=voters).contains(&quorums.first) && (1..=voters).contains(&quorums.second));
            }
        }
    }

    #[test]
    fn omitted_quorum_size_is_derived_from_the_other_phase() {
        let quorums = |first, second, voters| flexible(first, second).quorums(voters);
        assert_eq!(quorums(None, None, 5), Ok(QuorumSizes { first: 3, second: 3 }));
        assert_eq!(quorums(None, Some(2), 5), Ok(QuorumSizes { first: 4, second: 2 }));
        assert_eq!(quorums(Some(2), None, 5), Ok(QuorumSizes { first: 2, second: 4 }));
        assert_eq!(quorums(Some(3), Some(4), 5), Ok(QuorumSizes { first: 3, second: 4 }));
        let disjoint = OptionError::Disjoint { first: 3, second: 2, voters: 5 };
        assert_eq!(quorums(Some(3), Some(2), 5), Err(disjoint));
        let large = OptionError::TooLarge { option: "phase-2-quorum", size: 4, voters: 3 };
        assert_eq!(quorums(None, Some(4), 3), Err(large));
    }

    #[test]
    fn inconsistent_options_are_rejected() {
        let refusal = |json: &str| {
            serde_json::from_str::<Options>(json).expect("the test options should parse").check()
        };
        let begins = |json: &str, option: &str| {
            let error = refusal(json).expect_err("the options should be rejected");
            assert!(error.starts_with(&format!("{option}:")), "the error should name {option}: {error}");
        };
        begins(r#"{"election-timeout": ["300ms", "150ms"]}"#, "election-timeout");
        begins(r#"{"heartbeat-interval": "150ms"}"#, "heartbeat-interval");
        begins(r#"{"window": 0}"#, "window");
        begins(r#"{"phase-2-quorum": 0}"#, "phase-2-quorum");
        begins(r#"{"keep-entries": 1000}"#, "keep-entries");
        begins(r#"{"max-drift-ppm": 500000}"#, "max-drift-ppm");
        assert_eq!(refusal("{}"), Ok(()));
    }

    #[test]
    fn lease_expires_before_followers_time_out_despite_clock_drift() {
        let options = Options { max_drift_ppm: 10_000, ..Options::default() };
        let (slow, fast) =
            (options.lease().as_secs_f64() / 0.99, options.election_timeout.0.as_secs_f64() / 1.01);
        assert!(
            slow <= fast,
            "the lease on a slow clock ({slow} s) outlasts the follower timeout on a fast one ({fast} s)"
        );
    }
}
