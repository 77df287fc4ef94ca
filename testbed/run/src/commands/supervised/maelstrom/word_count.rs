//! The jobs of the workload `word-count`. Their input and their output lie in the service `slow-kv`.

use rand::Rng;
use serde_json::{Value, json};

use super::client::{Client, ReplyField};

const TEXTS: usize = 8;
const WORDS_PER_TEXT: usize = 200;
/// Words have three of these letters, so there are 512 of them.
const LETTERS: &[u8; 8] = b"aeiostnr";

fn text(rng: &mut impl Rng) -> String {
    let mut word =
        || String::from_iter([(); 3].map(|()| char::from(LETTERS[rng.random_range(0..LETTERS.len())])));
    Vec::from_iter((0..WORDS_PER_TEXT).map(|_| word())).join(" ")
}

/// Stores new texts, sends their keys, and reads the values of the keys in the reply.
pub(super) async fn run_job(client: &mut Client<'_>, rng: &mut impl Rng) {
    let maelstrom = client.run.maelstrom();
    let job = maelstrom.generator.borrow_mut().new_value();
    let texts = Vec::from_iter((0..TEXTS).map(|_| text(rng)));
    let keys = Vec::from_iter((1..=TEXTS).map(|number| format!("text-{job}-{number}")));
    for (key, text) in keys.iter().zip(&texts) {
        maelstrom.services.borrow_mut().slow.apply(&json!({ "type": "write", "key": key, "value": text }));
    }
    client.begin("count", Value::Null, texts.into());
    let field = ReplyField("value", "the list of the output's keys", &Value::is_array);
    let result = client.ask("count", json!({ "value": keys }), Some(field)).await;
    let read = |key: &Value| {
        maelstrom.services.borrow_mut().slow.apply(&json!({ "type": "read", "key": key }))["value"].take()
    };
    client.end(result.map(|keys| keys.as_array().into_iter().flatten().map(read).collect()), false);
}
