//! Paxos options.

use std::time::Duration;

use contract::ProtocolOptions;
use serde::{Deserialize, Serialize};

use crate::duration;

/// A replica's options. In a scenario: `options = { retry-after = ["50ms", "150ms"] }`.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case", default, deny_unknown_fields)]
pub struct Options {
    /// Range of a proposer's random wait before it retries. The minimum comes first. The wait applies both to a missing
    /// answer and after a refusal.
    #[serde(with = "duration::range")]
    pub retry_after: (Duration, Duration),
    /// Minimum journal records before the journal is rewritten.
    pub rewrite_after: usize,
}

impl Default for Options {
    fn default() -> Self {
        let retry_after = (Duration::from_millis(20), Duration::from_millis(80));
        Self { retry_after, rewrite_after: 1000 }
    }
}

impl ProtocolOptions for Options {
    const RANGES: &'static [(&'static str, &'static str)] =
        &[("retry-after", r#"[["5ms", "20ms"], ["50ms", "150ms"]]"#), ("rewrite-after", "[10, 100]")];

    fn check(&self) -> Result<(), String> {
        let (min, max) = self.retry_after;
        if max < min {
            return Err(format!("retry-after: the longest, {max:?}, is below the shortest, {min:?}"));
        }
        if min.is_zero() {
            return Err("retry-after: must be above zero".to_owned());
        }
        if self.rewrite_after == 0 {
            return Err("rewrite-after: must be at least 1".to_owned());
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn inconsistent_options_are_rejected() {
        let refused = |json: &str| serde_json::from_str::<Options>(json).unwrap().check().unwrap_err();
        assert!(refused(r#"{"retry-after": ["2ms", "1ms"]}"#).starts_with("retry-after: the longest"));
        assert!(refused(r#"{"retry-after": ["0ms", "1ms"]}"#).starts_with("retry-after: must"));
        assert!(refused(r#"{"rewrite-after": 0}"#).starts_with("rewrite-after: "));
        assert_eq!(Options::default().check(), Ok(()));
    }
}
