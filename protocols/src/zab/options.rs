//! ZAB options.

use std::ops::RangeInclusive;
use std::time::Duration;

use contract::ProtocolOptions;
use serde::{Deserialize, Serialize};

use crate::duration;

/// A replica's options. In a scenario: `options = { tick-time = "20ms", sync-limit = 10 }`.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case", default, deny_unknown_fields)]
pub struct Options {
    /// Length of a tick, the time between a leader's pings. The leader counts answers once per tick. `init-limit` and
    /// `sync-limit` are in ticks.
    #[serde(with = "duration")]
    pub tick_time: Duration,
    /// Ticks allowed for each stage of a recovery.
    pub init_limit: u32,
    /// Silent ticks before a leader or learner drops the other.
    pub sync_limit: u32,
    /// Initial wait before an election vote is resent. The wait doubles each time.
    #[serde(with = "duration")]
    pub notification_interval: Duration,
    /// Maximum wait before an election vote is resent.
    #[serde(with = "duration")]
    pub max_notification_interval: Duration,
    /// Wait for a better vote after a quorum agrees. There is no wait if all voters agree.
    #[serde(with = "duration")]
    pub finalize_wait: Duration,
    /// Highest zxid counter in an epoch. A leader that exhausts the counter steps down to force a new epoch. That restarts
    /// each transfer of a snapshot, so an epoch must last longer than one.
    pub max_counter: u64,
    /// Maximum proposals waiting to commit. Further proposals are refused.
    pub max_outstanding: u64,
    /// Maximum transactions in one DIFF message.
    pub max_diff_entries: usize,
    /// Applied entries in the log above which it is compacted. Only durably applied entries count.
    pub snapshot_entries: u64,
    /// Applied entries kept after compaction, for lagging replicas.
    pub keep_entries: u64,
    /// Whether followers and observers serve linearizable reads. Each read waits for a `sync` with the leader.
    pub follower_reads: bool,
}

impl Default for Options {
    fn default() -> Self {
        Self {
            tick_time: Duration::from_millis(50),
            init_limit: 20,
            sync_limit: 8,
            notification_interval: Duration::from_millis(200),
            max_notification_interval: Duration::from_millis(800),
            finalize_wait: Duration::from_millis(20),
            max_counter: 0xffff_ffff,
            max_outstanding: 1024,
            max_diff_entries: 64,
            snapshot_entries: 1000,
            keep_entries: 100,
            follower_reads: false,
        }
    }
}

/// An invalid option or combination of options.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum OptionError {
    /// A limit is zero.
    #[error("{option}: must be above zero")]
    Zero {
        /// The option's name.
        option: &'static str,
    },
    /// A learner would time out between two pings.
    #[error("sync-limit: must be at least 2 ticks, not {ticks}")]
    SyncLimit {
        /// `sync-limit`.
        ticks: u32,
    },
    /// The maximum is below the minimum.
    #[error("max-notification-interval: {max:?} is below notification-interval, {min:?}")]
    NotificationInterval {
        /// `notification-interval`.
        min: Duration,
        /// `max-notification-interval`.
        max: Duration,
    },
    /// A compaction that would remove nothing.
    #[error("keep-entries: {keep} must be below snapshot-entries, {snapshot}")]
    Keep {
        /// `keep-entries`.
        keep: u64,
        /// `snapshot-entries`.
        snapshot: u64,
    },
}

impl ProtocolOptions for Options {
    const RANGES: &'static [(&'static str, &'static str)] = &[
        ("tick-time", r#"["25ms", "60ms"]"#),
        ("init-limit", "[10, 25]"),
        ("sync-limit", "[3, 10]"),
        ("notification-interval", r#"["50ms", "100ms"]"#),
        ("max-notification-interval", r#"["200ms", "400ms"]"#),
        ("finalize-wait", r#"["1ms", "100ms"]"#),
        ("max-counter", "[100, 300]"),
        ("max-outstanding", "[2, 16]"),
        ("max-diff-entries", "[1, 4]"),
        ("keep-entries", "[0, 1, 10]"),
        ("snapshot-entries", "[12, 40, 120]"),
        ("follower-reads", "[true]"),
    ];

    /// A leader steps down when its counter is exhausted.
    fn is_stable(&self) -> bool {
        self.max_counter >= Self::default().max_counter
    }

    /// The limit is not random: followers that stand at once agree on the best candidate.
    fn suspicion(&self) -> Option<RangeInclusive<Duration>> {
        let limit = self.tick_time.saturating_mul(self.sync_limit);
        Some(limit..=limit)
    }

    fn suspecting_after(self, silence: Duration) -> Self {
        Self { tick_time: silence / 3, sync_limit: 3, ..self }
    }

    fn check(&self) -> Result<(), String> {
        self.consistent().map_err(|error| error.to_string())
    }
}

impl Options {
    /// Returns an error for the first invalid option.
    fn consistent(&self) -> Result<(), OptionError> {
        let bounds = [
            ("tick-time", self.tick_time.is_zero()),
            ("init-limit", self.init_limit == 0),
            ("notification-interval", self.notification_interval.is_zero()),
            ("max-counter", self.max_counter == 0),
            ("max-outstanding", self.max_outstanding == 0),
            ("max-diff-entries", self.max_diff_entries == 0),
        ];
        if let Some((option, _)) = bounds.into_iter().find(|(_, zero)| *zero) {
            return Err(OptionError::Zero { option });
        }
        if self.sync_limit < 2 {
            return Err(OptionError::SyncLimit { ticks: self.sync_limit });
        }
        let (min, max) = (self.notification_interval, self.max_notification_interval);
        if max < min {
            return Err(OptionError::NotificationInterval { min, max });
        }
        if self.keep_entries >= self.snapshot_entries {
            return Err(OptionError::Keep { keep: self.keep_entries, snapshot: self.snapshot_entries });
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn invalid_options_are_refused() {
        let with = |change: fn(&mut Options)| {
            let mut options = Options::default();
            change(&mut options);
            options.consistent()
        };
        assert_eq!(with(|_| ()), Ok(()));
        assert_eq!(with(|o| o.tick_time = Duration::ZERO), Err(OptionError::Zero { option: "tick-time" }));
        assert_eq!(with(|o| o.max_counter = 0), Err(OptionError::Zero { option: "max-counter" }));
        assert_eq!(with(|o| o.sync_limit = 1), Err(OptionError::SyncLimit { ticks: 1 }));
        let (min, max) = (Duration::from_millis(200), Duration::from_millis(10));
        assert_eq!(
            with(|o| o.max_notification_interval = Duration::from_millis(10)),
            Err(OptionError::NotificationInterval { min, max })
        );
        assert_eq!(with(|o| o.keep_entries = 1000), Err(OptionError::Keep { keep: 1000, snapshot: 1000 }));
    }

    #[test]
    fn options_round_trip_through_json() {
        let options: Options = serde_json::from_str(r#"{"tick-time": "10ms", "max-counter": 50}"#).unwrap();
        assert_eq!((options.tick_time, options.max_counter), (Duration::from_millis(10), 50));
        let written = serde_json::to_string(&options).unwrap();
        assert_eq!(serde_json::from_str::<Options>(&written).unwrap(), options);
    }
}
