//! Viewstamped Replication options.

use std::ops::RangeInclusive;
use std::time::Duration;

use contract::ProtocolOptions;
use serde::{Deserialize, Serialize};

use crate::duration;

/// A replica's options. In a scenario: `options = { view-change-timeout = ["150ms", "300ms"] }`.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case", default, deny_unknown_fields)]
pub struct Options {
    /// Range of the random view change timeout. The minimum comes first. A backup waits this long for its primary, and
    /// any replica for a view change to end.
    #[serde(with = "duration::range")]
    pub view_change_timeout: (Duration, Duration),
    /// Time between a leader's heartbeats. Unanswered requests are resent at the same interval.
    #[serde(with = "duration")]
    pub heartbeat_interval: Duration,
    /// Maximum unacknowledged entries resent to a backup at once.
    pub max_prepare_entries: usize,
    /// Maximum proposals waiting to commit. Further proposals are refused.
    pub max_uncommitted: u64,
    /// Applied entries in the log above which it is compacted.
    pub snapshot_entries: u64,
    /// Applied entries kept after compaction, for lagging replicas.
    pub keep_entries: u64,
}

impl Default for Options {
    fn default() -> Self {
        Self {
            view_change_timeout: (Duration::from_millis(150), Duration::from_millis(300)),
            heartbeat_interval: Duration::from_millis(50),
            max_prepare_entries: 64,
            max_uncommitted: 1024,
            snapshot_entries: 200,
            keep_entries: 100,
        }
    }
}

/// An invalid option or combination of options.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum OptionError {
    /// The maximum is below the minimum.
    #[error("view-change-timeout: the longest, {max:?}, is below the shortest, {min:?}")]
    Timeout {
        /// The minimum.
        min: Duration,
        /// The maximum.
        max: Duration,
    },
    /// Backups would time out between two heartbeats.
    #[error(
        "heartbeat-interval: {heartbeat:?} must be above zero and below the view change timeout of {min:?}"
    )]
    Heartbeat {
        /// The interval.
        heartbeat: Duration,
        /// The shortest timeout.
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
}

impl ProtocolOptions for Options {
    const RANGES: &'static [(&'static str, &'static str)] = &[
        ("view-change-timeout", r#"[["80ms", "160ms"], ["100ms", "300ms"]]"#),
        ("heartbeat-interval", r#"["20ms", "40ms"]"#),
        ("max-prepare-entries", "[1, 2, 8]"),
        ("max-uncommitted", "[2, 16]"),
        ("keep-entries", "[0, 1, 10]"),
        ("snapshot-entries", "[12, 40, 120]"),
    ];

    fn suspicion(&self) -> Option<RangeInclusive<Duration>> {
        Some(self.view_change_timeout.0..=self.view_change_timeout.1)
    }

    fn suspecting_after(self, silence: Duration) -> Self {
        Self { view_change_timeout: (silence, silence * 2), heartbeat_interval: silence / 3, ..self }
    }

    fn check(&self) -> Result<(), String> {
        self.consistent().map_err(|error| error.to_string())
    }
}

impl Options {
    fn consistent(&self) -> Result<(), OptionError> {
        let (min, max) = self.view_change_timeout;
        if max < min {
            return Err(OptionError::Timeout { min, max });
        }
        if self.heartbeat_interval.is_zero() || self.heartbeat_interval >= min {
            return Err(OptionError::Heartbeat { heartbeat: self.heartbeat_interval, min });
        }
        let bounds = [
            ("max-prepare-entries", self.max_prepare_entries as u64),
            ("max-uncommitted", self.max_uncommitted),
        ];
        if let Some((option, _)) = bounds.into_iter().find(|(_, bound)| *bound == 0) {
            return Err(OptionError::Zero { option });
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
        let refused = |json: &str| serde_json::from_str::<Options>(json).unwrap().check().unwrap_err();
        assert!(refused(r#"{"view-change-timeout": ["2s", "1s"]}"#).starts_with("view-change-timeout: "));
        assert!(refused(r#"{"heartbeat-interval": "150ms"}"#).starts_with("heartbeat-interval: "));
        assert!(refused(r#"{"max-prepare-entries": 0}"#).starts_with("max-prepare-entries: "));
        assert!(refused(r#"{"max-uncommitted": 0}"#).starts_with("max-uncommitted: "));
        assert!(refused(r#"{"keep-entries": 200}"#).starts_with("keep-entries: "));
        assert_eq!(Options::default().check(), Ok(()));
    }
}
