//! A write takes a value out of the map, and puts the new one back. Writers take turns, but a reader may find the key
//! missing. The fix leaves the old value in the map.

mod server;

use std::collections::BTreeMap;
use std::sync::Mutex;

static WRITER: Mutex<()> = Mutex::new(());
static VALUES: Mutex<BTreeMap<String, String>> = Mutex::new(BTreeMap::new());

#[inline(never)]
fn update(key: &str, body: &str, appends: bool) {
    let _turn = WRITER.lock().unwrap();
    let old = match server::is_fixed() {
        true => VALUES.lock().unwrap().get(key).cloned(),
        false => VALUES.lock().unwrap().remove(key),
    };
    let new = old.filter(|_| appends).unwrap_or_default() + body;
    VALUES.lock().unwrap().insert(key.to_owned(), new);
}

fn handle(method: &str, key: &str, body: &str) -> Option<String> {
    if method == "GET" {
        return VALUES.lock().unwrap().get(key).cloned();
    }
    update(key, body, method == "POST");
    Some(String::new())
}

fn main() -> std::io::Result<()> {
    server::listen(handle)
}
