//! The state machine that the log replicates. You need not change this file.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use crate::net::Request;

#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct Service {
    pairs: BTreeMap<String, String>,
}

impl Service {
    /// Applies a committed request, and returns the result for its client.
    pub fn apply(&mut self, request: &Request) -> Value {
        let (key, value) = (request.key.clone(), request.value.as_str().unwrap_or_default());
        match request.kind.as_str() {
            "put" => _ = self.pairs.insert(key, value.to_owned()),
            "append" => *self.pairs.entry(key).or_default() += value,
            _ => return json!(self.pairs.get(&key)),
        }
        Value::Null
    }
}
