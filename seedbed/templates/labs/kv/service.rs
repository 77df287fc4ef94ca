//! The state machine that your Raft replicates. `LAB.md` lists the stages.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use serde_json::Value;

use crate::net::Request;

/// A snapshot holds all fields.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct Service {
    pairs: BTreeMap<String, String>,
    // Stage `sessions`: add each client's latest request number, with its result.
}

impl Service {
    /// Applies a committed request, and returns the result for its client. Every replica calls this with the same
    /// requests in the same order, so it must not use a clock or a random number.
    ///
    /// | `kind` | `value` | Result |
    /// |---|---|---|
    /// | `get` | null | the key's string, or null |
    /// | `put`, `append` | a string | null |
    /// | `delete` | null | null |
    /// | `cas` | `[expected, new]`; null expects a missing key | whether it has set the new string |
    pub fn apply(&mut self, request: &Request) -> Value {
        // Stage `sessions`: first look for the request's number in its client's session.
        todo!("stage operations: carry out the request")
    }
}
