//! ABD options.

use std::time::Duration;

use contract::ProtocolOptions;
use serde::{Deserialize, Serialize};

use crate::duration;

/// ABD's options.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case", default, deny_unknown_fields)]
pub struct Options {
    /// Time before an unanswered request is resent.
    #[serde(with = "duration")]
    pub resend_after: Duration,
    /// Minimum journal records before the journal is rewritten.
    pub rewrite_after: usize,
}

impl Default for Options {
    fn default() -> Self {
        Self { resend_after: Duration::from_millis(50), rewrite_after: 1000 }
    }
}

impl ProtocolOptions for Options {
    const RANGES: &'static [(&'static str, &'static str)] =
        &[("resend-after", r#"["10ms", "200ms"]"#), ("rewrite-after", "[10, 100]")];

    fn check(&self) -> Result<(), String> {
        match self {
            _ if self.resend_after.is_zero() => Err("resend-after: must be above zero".to_owned()),
            _ if self.rewrite_after == 0 => Err("rewrite-after: must be at least 1".to_owned()),
            _ => Ok(()),
        }
    }
}
