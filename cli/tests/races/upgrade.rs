//! An append reads under the shared lock, and then writes under the exclusive one. The fix reads under that one too.

mod server;

use std::collections::BTreeMap;
use std::sync::RwLock;

static VALUES: RwLock<BTreeMap<String, String>> = RwLock::new(BTreeMap::new());

#[inline(never)]
fn append(key: &str, suffix: &str) {
    if server::is_fixed() {
        return VALUES.write().unwrap().entry(key.to_owned()).or_default().push_str(suffix);
    }
    let old = VALUES.read().unwrap().get(key).cloned().unwrap_or_default();
    VALUES.write().unwrap().insert(key.to_owned(), old + suffix);
}

fn handle(method: &str, key: &str, body: &str) -> Option<String> {
    match method {
        "GET" => return VALUES.read().unwrap().get(key).cloned(),
        "PUT" => _ = VALUES.write().unwrap().insert(key.to_owned(), body.to_owned()),
        _ => append(key, body),
    }
    Some(String::new())
}

fn main() -> std::io::Result<()> {
    server::listen(handle)
}
