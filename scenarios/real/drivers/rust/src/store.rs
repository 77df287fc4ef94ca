//! Answers Seedbed's lines of JSON from an embedded store. `docs/results/shelf.md` gives the rules of such a driver.

use std::io;

use anyhow::{Result, bail};
use serde_json::{Value, json};

const ERRORS_MAX: u32 = 3;
const TWIN_BYTES: usize = 16;
/// The first byte of each twin's key.
pub const TWIN_MARK: u8 = b'~';

/// A key and its new value. A change without a value deletes its key.
pub type Change<'a> = (&'a [u8], Option<&'a [u8]>);
pub type Pair = (Vec<u8>, Vec<u8>);

pub trait Store {
    /// Commits the changes atomically and durably.
    fn write(&self, changes: &[Change<'_>]) -> Result<()>;
    fn get(&self, key: &[u8]) -> Result<Option<Vec<u8>>>;
    fn scan(&self, start: &[u8], end: &[u8]) -> Result<Vec<Pair>>;
}

/// Serves until the store has failed too often, and then drops it.
pub fn serve(store: impl Store) -> Result<()> {
    store.write(&[(b"~opened", Some(b"yes"))])?;
    let mut errors = 0;
    for line in io::stdin().lines() {
        let answer = match perform(&store, &serde_json::from_str(&line?)?) {
            Ok(value) => json!({ "type": "ok", "value": value }),
            Err(error) => {
                errors += 1;
                eprintln!("{error}");
                json!({ "type": "info", "error": error.to_string() })
            }
        };
        let answer = answer.to_string();
        println!("{answer}");
        if errors == ERRORS_MAX {
            bail!("the store has failed {errors} times");
        }
    }
    Ok(())
}

fn perform(store: &impl Store, request: &Value) -> Result<Value> {
    let (key, argument) = (bytes(&request["key"]).unwrap_or_default(), &request["value"]);
    let twin_key = [&[TWIN_MARK], key].concat();
    Ok(match request["f"].as_str() {
        Some("get") => {
            let value = store.get(key)?;
            if store.get(&twin_key)?.as_deref() != value.as_deref().map(twin) {
                eprintln!("half a commit: {} differs from its twin", text(key));
            }
            json!(value.as_deref().map(text))
        }
        Some("scan") => {
            let [start, end] = [0, 1].map(|at| bytes(&argument[at]).unwrap_or_default());
            store.scan(start, end)?.iter().map(|(key, value)| json!([text(key), text(value)])).collect()
        }
        _ => {
            store.write(&[(key, bytes(argument)), (&twin_key, bytes(argument).map(twin))])?;
            Value::Null
        }
    })
}

fn twin(value: &[u8]) -> &[u8] {
    &value[..value.len().min(TWIN_BYTES)]
}

fn bytes(value: &Value) -> Option<&[u8]> {
    value.as_str().map(str::as_bytes)
}

fn text(bytes: &[u8]) -> String {
    String::from_utf8_lossy(bytes).into_owned()
}
