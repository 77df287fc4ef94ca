//! Raft options.

use std::ops::RangeInclusive;
use std::time::Duration;

use contract::{Membership, NodeId, ProtocolOptions};
use serde::{Deserialize, Serialize};

use super::reconfigure::single_server_change;
use crate::duration;

/// A replica's options. In a scenario: `options = { election-timeout = ["150ms", "300ms"] }`.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case", default, deny_unknown_fields)]
pub struct Options {
    /// Range of the random election timeout. The minimum comes first. Each timeout is drawn separately (§5.2).
    #[serde(with = "duration::range")]
    pub election_timeout: (Duration, Duration),
    /// Time between a leader's heartbeats.
    #[serde(with = "duration")]
    pub heartbeat_interval: Duration,
    /// Maximum entries in one append.
    pub max_append_entries: usize,
    /// Maximum bytes of entries in one append. Entries count at their wire size. One entry always fits.
    pub max_append_bytes: u64,
    /// Maximum appends in flight to one follower.
    pub max_inflight: usize,
    /// Limit on entry bytes in flight to one follower. Sending pauses once the limit is reached.
    pub max_inflight_bytes: u64,
    /// Maximum proposals waiting to commit. Further proposals are refused.
    pub max_uncommitted: u64,
    /// Limit on entry bytes waiting to commit. Proposals are refused once the limit is reached.
    pub max_uncommitted_bytes: u64,
    /// Applied entries in the log above which it is compacted. Only durably applied entries count.
    pub snapshot_entries: u64,
    /// Applied entries kept after compaction, for lagging replicas.
    pub keep_entries: u64,
    /// Whether a candidate polls voters before starting a new term. See dissertation §9.6. A follower that has recently
    /// heard its leader then also ignores candidates (§4.2.3).
    pub pre_vote: bool,
    /// Whether a leader steps down when no quorum answers. It checks once per election timeout (dissertation §6.2).
    pub check_quorum: bool,
    /// Election timer reset rule: `granted-vote` or `higher-term`. A leader's message always resets the timer.
    pub timer_rule: TimerRule,
    /// How linearizable reads are served: `read-index` or `lease`.
    pub reads: ReadMode,
    /// Clock drift that leases tolerate, in parts per million. It applies to both fast and slow clocks. A lease is the
    /// minimum election timeout, less the most that two such clocks can diverge.
    pub clock_drift_bound: u32,
    /// How voters change: `joint` or `single-server`.
    pub membership_change: ChangeMode,
}

/// The event that resets the election timer, besides a leader's message. The rule affects the tail of election times:
/// it decides whether a candidate that cannot win delays the others.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum TimerRule {
    /// A granted vote (LogCabin).
    GrantedVote,
    /// Any message of a higher term, even a refused vote request (raft-rs, etcd).
    HigherTerm,
}

/// How linearizable reads are served.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum ReadMode {
    /// A quorum confirms the leader for each read (dissertation §6.4).
    ReadIndex,
    /// The leader reads at once while a quorum has promised to elect no other (§6.4.1). This needs `pre-vote`,
    /// `check-quorum`, and clocks within `clock-drift-bound`.
    Lease,
}

/// How the voters are changed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum ChangeMode {
    /// Joint consensus: an intermediate membership needs quorums of both the old and the new voters (§6).
    Joint,
    /// One voter at a time (dissertation §4.1).
    SingleServer,
}

impl Default for Options {
    fn default() -> Self {
        Self {
            election_timeout: (Duration::from_millis(150), Duration::from_millis(300)),
            heartbeat_interval: Duration::from_millis(50),
            max_append_entries: 64,
            max_append_bytes: 1 << 20,
            max_inflight: 8,
            max_inflight_bytes: 4 << 20,
            max_uncommitted: 1024,
            max_uncommitted_bytes: 16 << 20,
            snapshot_entries: 1000,
            keep_entries: 100,
            pre_vote: true,
            check_quorum: true,
            timer_rule: TimerRule::GrantedVote,
            reads: ReadMode::ReadIndex,
            clock_drift_bound: 1000,
            membership_change: ChangeMode::Joint,
        }
    }
}

const MILLION: u32 = 1_000_000;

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
    /// Leases are enabled without `pre-vote` or `check-quorum`, on which they rely.
    #[error("reads: a lease needs pre-vote = true and check-quorum = true")]
    Lease,
    /// The drift bound would allow a clock to stop or run backwards.
    #[error("clock-drift-bound: {bound} parts per million must be below a million")]
    Drift {
        /// `clock-drift-bound`.
        bound: u32,
    },
}

impl ProtocolOptions for Options {
    const RANGES: &'static [(&'static str, &'static str)] = &[
        ("election-timeout", r#"[["80ms", "160ms"], ["100ms", "300ms"]]"#),
        ("heartbeat-interval", r#"["20ms", "40ms"]"#),
        ("max-append-entries", "[1, 2, 8]"),
        ("max-append-bytes", "[64, 1024]"),
        // Allow at least 4 appends in flight. With fewer, client retries on a slow network arrive faster than the
        // leader can replicate them.
        ("max-inflight", "[4, 64]"),
        ("max-inflight-bytes", "[1024, 8192]"),
        ("max-uncommitted", "[2, 16]"),
        ("max-uncommitted-bytes", "[512, 8192]"),
        ("keep-entries", "[0, 1, 10]"),
        ("snapshot-entries", "[12, 40, 120]"),
        ("reads", r#"["lease"]"#),
        ("pre-vote", "[false]"),
        ("check-quorum", "[false]"),
        ("timer-rule", r#"["higher-term"]"#),
        ("clock-drift-bound", "[2000, 100000]"),
        ("membership-change", r#"["single-server"]"#),
    ];

    fn ignores_outsiders(&self) -> bool {
        self.pre_vote
    }

    fn is_stable(&self) -> bool {
        self.pre_vote
    }

    fn suspicion(&self) -> Option<RangeInclusive<Duration>> {
        Some(self.election_timeout.0..=self.election_timeout.1)
    }

    fn suspecting_after(self, silence: Duration) -> Self {
        Self { election_timeout: (silence, silence * 2), heartbeat_interval: silence / 3, ..self }
    }

    fn check(&self) -> Result<(), String> {
        self.consistent().map_err(|error| error.to_string())
    }

    fn clock_drift_bound(&self) -> Option<u32> {
        (self.reads == ReadMode::Lease).then_some(self.clock_drift_bound)
    }

    /// Each intermediate membership of a single-server change may stay in force. A joint change lists only its target.
    fn steps(&self, leader: NodeId, from: &Membership, to: &Membership) -> Vec<Membership> {
        let (mut steps, mut last) = (Vec::new(), from);
        while self.membership_change == ChangeMode::SingleServer && last != to {
            steps.push(single_server_change(last, to, leader));
            last = &steps[steps.len() - 1];
        }
        if steps.is_empty() { vec![to.clone()] } else { steps }
    }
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
            ("max-append-entries", self.max_append_entries as u64),
            ("max-append-bytes", self.max_append_bytes),
            ("max-inflight", self.max_inflight as u64),
            ("max-inflight-bytes", self.max_inflight_bytes),
            ("max-uncommitted", self.max_uncommitted),
            ("max-uncommitted-bytes", self.max_uncommitted_bytes),
        ];
        if let Some((option, _)) = bounds.into_iter().find(|(_, bound)| *bound == 0) {
            return Err(OptionError::Zero { option });
        }
        if self.keep_entries >= self.snapshot_entries {
            return Err(OptionError::Keep { keep: self.keep_entries, snapshot: self.snapshot_entries });
        }
        if self.clock_drift_bound >= MILLION {
            return Err(OptionError::Drift { bound: self.clock_drift_bound });
        }
        // Lease reads need both options. With `pre-vote`, followers ignore candidates while they hear from a leader.
        // With `check-quorum`, a leader without a quorum steps down, so that its followers can vote again.
        if self.reads == ReadMode::Lease && !(self.pre_vote && self.check_quorum) {
            return Err(OptionError::Lease);
        }
        Ok(())
    }

    /// The length of a lease on the leader's clock, or `None` without leases. Followers are loyal for the minimum
    /// election timeout on their own clocks. The worst case is the slowest leader and the fastest followers that the
    /// bound allows.
    pub(super) fn lease(&self) -> Option<Duration> {
        let (loyal, bound) = (self.election_timeout.0.as_nanos(), u128::from(self.clock_drift_bound));
        let nanos = loyal * (u128::from(MILLION) - bound) / (u128::from(MILLION) + bound);
        let lease =
            Duration::from_nanos(u64::try_from(nanos).expect("a lease must fit in 64 bits of nanoseconds"));
        (self.reads == ReadMode::Lease).then_some(lease)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parse(json: &str) -> Result<Options, String> {
        serde_json::from_str(json).map_err(|error| error.to_string())
    }

    #[test]
    fn options_round_trip_with_duration_units() {
        let options =
            parse(r#"{"election-timeout": ["1s", "1500ms"], "heartbeat-interval": "500us"}"#).unwrap();
        assert_eq!(options.election_timeout, (Duration::from_secs(1), Duration::from_millis(1500)));
        assert_eq!(options.heartbeat_interval, Duration::from_micros(500));
        assert_eq!(options.max_inflight, Options::default().max_inflight);
        let written = serde_json::to_string(&options).unwrap();
        assert!(written.contains(r#""election-timeout":["1s","1500ms"],"heartbeat-interval":"500us""#));
        assert_eq!(parse(&written), Ok(options));
    }

    #[test]
    fn membership_change_is_split_into_steps_only_in_single_server_mode() {
        let group = |nodes: &[u16]| Membership::of(nodes.iter().copied().map(NodeId));
        let (from, to) = (group(&[1, 2, 3]), group(&[2, 3, 4]));
        let steps = |membership_change, to: &Membership| {
            let options = Options { membership_change, ..Options::default() };
            options.steps(NodeId(2), &from, to)
        };
        assert_eq!(steps(ChangeMode::SingleServer, &to), [group(&[1, 2, 3, 4]), to.clone()]);
        assert_eq!(
            steps(ChangeMode::SingleServer, &from),
            std::slice::from_ref(&from),
            "a change to the same membership should take exactly one step"
        );
        assert_eq!(steps(ChangeMode::Joint, &to), std::slice::from_ref(&to));
    }

    #[test]
    fn parse_errors_name_the_expected_format() {
        for text in ["50", "fast", "-1ms", "1.5s", "ms", "99999999999999999999s"] {
            let error = parse(&format!(r#"{{"heartbeat-interval": "{text}"}}"#)).unwrap_err();
            assert!(error.contains("a whole number with a unit"), "{text}: {error}");
        }
        assert!(parse(r#"{"heartbeat": "1s"}"#).unwrap_err().contains("unknown field `heartbeat`"));
    }

    #[test]
    fn inconsistent_options_are_rejected() {
        let with = |change: fn(&mut Options)| {
            let mut options = Options::default();
            change(&mut options);
            options.consistent()
        };
        assert_eq!(with(|_| ()), Ok(()));
        let zero = Duration::ZERO;
        let min = Duration::from_millis(150);
        assert_eq!(
            with(|options| options.election_timeout.1 = Duration::ZERO),
            Err(OptionError::ElectionTimeout { min, max: zero })
        );
        assert_eq!(
            with(|options| options.heartbeat_interval = options.election_timeout.0),
            Err(OptionError::Heartbeat { heartbeat: min, min })
        );
        assert_eq!(
            with(|options| options.max_inflight = 0),
            Err(OptionError::Zero { option: "max-inflight" })
        );
        assert_eq!(
            with(|options| options.keep_entries = 1000),
            Err(OptionError::Keep { keep: 1000, snapshot: 1000 })
        );
        assert_eq!(
            with(|options| (options.reads, options.pre_vote) = (ReadMode::Lease, false)),
            Err(OptionError::Lease)
        );
        assert_eq!(
            with(|options| options.clock_drift_bound = MILLION),
            Err(OptionError::Drift { bound: MILLION })
        );
    }

    #[test]
    fn lease_is_shortened_by_worst_case_clock_drift() {
        let options = Options { reads: ReadMode::Lease, clock_drift_bound: 200_000, ..Options::default() };
        let lease = options.lease().unwrap();
        assert_eq!(lease, Duration::from_millis(100), "the lease should be 150 ms * 0.8 / 1.2");
        assert_eq!(lease * 12, options.election_timeout.0 * 8);
        assert_eq!(Options::default().lease(), None);
    }
}
