//! The messages that carry each call.

use serde_json::{Value, json};

use super::client::{CallClient, KEY_MISSING, PRECONDITION_FAILED, ReplyField, RequestError};
use harness::spec::MaelstromWorkload::{
    Broadcast, Echo, GCounter, GSet, Kafka, LinKv, PnCounter, TxnListAppend, TxnRwRegister, UniqueIds,
    WordCount,
};
use harness::workload::calls::Call;
use harness::workload::calls::kafka::highest_offsets;

type Reply = Result<Value, RequestError>;

/// Returns the call's answer in the form that its history has.
pub(super) async fn perform(client: &mut CallClient<'_>, call: &Call) -> Reply {
    let Call { f, key, value, .. } = call;
    let Some(workload) = client.maelstrom.workload else { return plain(client, call).await };
    match (workload, *f) {
        (Echo, _) => {
            let echo = client.ask(f, json!({ "echo": value }), any("echo")).await?;
            Ok(json!({ "echo": echo }))
        }
        (UniqueIds, _) => client.ask(f, json!({}), any("id")).await,
        (Broadcast, "read") => read_list(client, "messages").await,
        (Broadcast, _) => client.ask(f, json!({ "message": value }), None).await,
        (GSet, "read") => read_list(client, "value").await,
        (GSet, _) => client.ask(f, json!({ "element": value }), None).await,
        (GCounter | PnCounter, "read") => client.ask(f, json!({}), number("value")).await,
        (GCounter | PnCounter, _) => client.ask(f, json!({ "delta": value }), None).await,
        (LinKv, "read") => or_answer(plain(client, call).await, &[KEY_MISSING], Value::Null),
        (LinKv, "cas") => {
            let reply = client.ask(f, json!({ "key": key, "from": value[0], "to": value[1] }), None).await;
            or_answer(reply.map(|_| true.into()), &[KEY_MISSING, PRECONDITION_FAILED], false.into())
        }
        (LinKv, _) => plain(client, call).await,
        (TxnListAppend, _) => {
            transact(client, value, |list| list.is_array() && items(list).iter().all(Value::is_u64)).await
        }
        (TxnRwRegister, _) => transact(client, value, Value::is_u64).await,
        (Kafka, "send") => send(client, &value[0][1], &value[0][2]).await,
        (Kafka, "assign") => assign(client, call).await,
        (Kafka, _) => poll(client, call).await,
        (WordCount, _) => count_words(client, items(value)).await,
        (other, _) => unreachable!("the workload {} has no requests", other.name()),
    }
}

/// Sends the call's own fields. A call without a value gets one back.
async fn plain(client: &mut CallClient<'_>, call: &Call) -> Reply {
    let given = [("key", &call.key), ("value", &call.value)].into_iter().filter(|(_, it)| !it.is_null());
    let body = given.map(|(name, it)| (name, it.clone())).collect();
    let field = if call.value.is_null() { any("value") } else { None };
    client.ask(call.f, body, field).await
}

fn any(name: &str) -> Option<ReplyField<'_>> {
    Some(ReplyField(name, "any value", &|_| true))
}

fn number(name: &str) -> Option<ReplyField<'_>> {
    Some(ReplyField(name, "a whole number", &Value::is_i64))
}

/// Go writes an empty list as null, and Maelstrom's schemas accept that.
fn is_list(value: &Value) -> bool {
    value.is_array() || value.is_null()
}

/// The items of a list. Any other value has none.
fn items(list: &Value) -> &[Value] {
    list.as_array().map_or(&[], Vec::as_slice)
}

/// Tests the values of a map, which may be null if it is empty.
fn all_values(map: &Value, fits: impl Fn(&Value) -> bool) -> bool {
    map.is_null() || map.as_object().is_some_and(|map| map.values().all(fits))
}

/// Takes these errors as an answer. Maelstrom learns nothing from errors, and so misses some stale reads.
fn or_answer(reply: Reply, codes: &[i64], answer: Value) -> Reply {
    match reply {
        Err(RequestError { code: Some(code), .. }) if codes.contains(&code) => Ok(answer),
        other => other,
    }
}

async fn read_list(client: &mut CallClient<'_>, field: &str) -> Reply {
    let list = client.ask("read", json!({}), Some(ReplyField(field, "a list", &is_list))).await?;
    Ok(if list.is_null() { json!([]) } else { list })
}

/// `is_stored` tests the result of a read that has found its key.
async fn transact(client: &mut CallClient<'_>, actions: &Value, is_stored: fn(&Value) -> bool) -> Reply {
    let actions = items(actions);
    let completes = |(asked, done): (&Value, &Value)| match items(done) {
        [f, key, value] if f == "r" => {
            asked[0] == "r" && asked[1] == *key && (value.is_null() || is_stored(value))
        }
        _ => asked == done,
    };
    let fits =
        |done: &Value| items(done).len() == actions.len() && actions.iter().zip(items(done)).all(completes);
    let field = ReplyField("txn", "the request's actions, with the results of its reads", &fits);
    client.ask("txn", json!({ "txn": actions }), Some(field)).await
}

async fn send(client: &mut CallClient<'_>, key: &Value, message: &Value) -> Reply {
    let offset = client.ask("send", json!({ "key": key, "msg": message }), number("offset")).await?;
    Ok(json!([["send", key, [offset, message]]]))
}

async fn assign(client: &mut CallClient<'_>, call: &Call) -> Reply {
    // A client that seeks to given offsets does not need the committed ones.
    if call.offsets.is_none() {
        let field = ReplyField("offsets", "a map of whole numbers", &|map| all_values(map, Value::is_i64));
        client.ask("list_committed_offsets", json!({ "keys": call.value }), Some(field)).await?;
    }
    Ok(Value::Null)
}

/// Polls the logs, and commits the offsets that came back.
async fn poll(client: &mut CallClient<'_>, call: &Call) -> Reply {
    let is_pair = |pair: &Value| matches!(items(pair), [offset, _] if offset.is_i64());
    let is_log = |log: &Value| is_list(log) && items(log).iter().all(is_pair);
    let field = ReplyField("msgs", "a map of lists of [offset, message]", &|map| all_values(map, is_log));
    let logs = client.ask("poll", json!({ "offsets": call.offsets }), Some(field)).await?;
    let polled = highest_offsets(&logs);
    if !polled.is_empty() {
        client.ask("commit_offsets", json!({ "offsets": polled }), None).await?;
    }
    Ok(json!([["poll", logs]]))
}

/// Stores the texts in the service `slow-kv`, sends their keys, and reads the values of the keys in the reply.
async fn count_words(client: &mut CallClient<'_>, texts: &[Value]) -> Reply {
    let maelstrom = client.maelstrom;
    let store = |request: Value| maelstrom.services.borrow_mut().slow.apply(&request);
    let job = maelstrom.jobs.get();
    maelstrom.jobs.set(job + 1);
    let keys = Vec::from_iter((1..=texts.len()).map(|number| format!("text-{job}-{number}")));
    for (key, text) in keys.iter().zip(texts) {
        store(json!({ "type": "write", "key": key, "value": text }));
    }
    let field = ReplyField("value", "the list of the output's keys", &Value::is_array);
    let output = client.ask("count", json!({ "value": keys }), Some(field)).await?;
    Ok(items(&output)
        .iter()
        .map(|key| store(json!({ "type": "read", "key": key }))["value"].take())
        .collect())
}
