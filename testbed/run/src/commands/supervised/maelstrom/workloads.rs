//! The life of a client, and the operations of each workload but `kafka` and `word-count`.

use std::time::Duration;

use contract::{ClientId, Time};
use program::time::sleep;
use rand::Rng;
use serde_json::{Value, json};
use sim::rng::{Keys, Purpose};

use super::client::{Client, KEY_MISSING, PRECONDITION_FAILED, ReplyField, RequestError};
use super::kafka::Consumer;
use super::word_count::run_job;
use crate::commands::supervised::CommandRun;
use crate::history::records::SharedRecords;
use crate::spec::arrivals::{Arrivals, arrivals_of_client, mean_gap};
use crate::spec::plan::WorkloadPlan;
use crate::spec::{MaelstromWorkload, RunSpec};

/// The time from the end of the load and the faults to the final reads.
const RECOVERY: Duration = Duration::from_secs(10);
/// How often a client looks whether all nodes have started.
const START_POLL: Duration = Duration::from_millis(5);
/// The arrival number of the final operations. No run goes without them.
const FINAL: u64 = u32::MAX as u64;

async fn sleep_until(run: &CommandRun, time: Time) {
    if time > run.now() {
        sleep(time.since(run.now())).await;
    }
}

/// Operations arrive on the client's own schedule, and queue while another is in flight.
pub(super) async fn run_client(run: &CommandRun, me: ClientId, spec: &RunSpec, records: &SharedRecords) {
    let (maelstrom, plan) = (run.maelstrom(), &spec.workloads[0]);
    let (mut client, mut consumer) = (Client::new(run, me, plan.timeout), Consumer::new(mean_gap(spec, 0)));
    let (mut arrivals, only) =
        (Arrivals::new(spec, me), spec.only.as_ref().map(|it| arrivals_of_client(it, me)));
    // A node that does not start ends the run within that time, unless a fault keeps it down.
    while maelstrom.started.borrow().len() < spec.world.nodes.into() && run.now() < spec.until + 2 * RECOVERY
    {
        sleep(START_POLL).await;
    }
    for arrival in 0.. {
        arrivals.next_gap();
        sleep_until(run, arrivals.latest().min(spec.until)).await;
        if run.now() >= spec.until {
            break;
        }
        if only.as_ref().is_some_and(|only| !only.contains(&arrival)) {
            continue;
        }
        records.borrow_mut().arrived(me, arrivals.latest());
        let rng = &mut Keys::new(spec.seed).stream(Purpose::new("maelstrom"), me.0.into());
        rng.set_stream(arrival);
        client.arrival = arrival;
        match maelstrom.workload() {
            MaelstromWorkload::Kafka => consumer.operate(&mut client, rng).await,
            MaelstromWorkload::LinKv => operate_on_register(&mut client, plan, rng).await,
            MaelstromWorkload::TxnListAppend => transact(&mut client, "append", plan, rng).await,
            MaelstromWorkload::TxnRwRegister => transact(&mut client, "w", plan, rng).await,
            MaelstromWorkload::Echo => echo(&mut client, rng).await,
            MaelstromWorkload::UniqueIds => generate(&mut client).await,
            MaelstromWorkload::WordCount => run_job(&mut client, rng).await,
            _ if rng.random_bool(plan.reads) => read(&mut client).await,
            _ => add(&mut client, rng).await,
        }
    }
    client.arrival = FINAL;
    finish(&mut client, consumer, spec.until + RECOVERY).await;
    maelstrom.busy_clients.update(|busy| busy - 1);
}

/// Makes the final reads, if the workload has some.
async fn finish(client: &mut Client<'_>, consumer: Consumer, at: Time) {
    use MaelstromWorkload::{Broadcast, GCounter, GSet, Kafka, PnCounter};
    let workload = client.run.maelstrom().workload();
    if matches!(workload, Broadcast | GSet | GCounter | PnCounter | Kafka) {
        sleep_until(client.run, at).await;
        if workload == Kafka { consumer.catch_up(client).await } else { read(client).await }
    }
}

fn any(name: &str) -> Option<ReplyField<'_>> {
    Some(ReplyField(name, "any value", &|_| true))
}

async fn echo(client: &mut Client<'_>, rng: &mut impl Rng) {
    let text = format!("Please echo {}", rng.random_range(0..128));
    client.begin("echo", Value::Null, text.as_str().into());
    let result = client.ask("echo", json!({ "echo": text }), any("echo")).await;
    client.end(result.map(|echo| json!({ "echo": echo })), false);
}

async fn generate(client: &mut Client<'_>) {
    client.begin("generate", Value::Null, Value::Null);
    let result = client.ask("generate", json!({}), any("id")).await;
    client.end(result, false);
}

/// Adds to a set or a counter.
async fn add(client: &mut Client<'_>, rng: &mut impl Rng) {
    let maelstrom = client.run.maelstrom();
    let element = || Value::from(maelstrom.generator.borrow_mut().new_value());
    let (f, field, value) = match maelstrom.workload() {
        MaelstromWorkload::Broadcast => ("broadcast", "message", element()),
        MaelstromWorkload::GSet => ("add", "element", element()),
        MaelstromWorkload::GCounter => ("add", "delta", rng.random_range(0..5).into()),
        _ => ("add", "delta", rng.random_range(-5..5).into()),
    };
    client.begin(f, Value::Null, value.clone());
    let result = client.ask(f, json!({ field: value }), None).await;
    client.end(result, false);
}

/// Reads a set or a counter.
async fn read(client: &mut Client<'_>) {
    // Go writes an empty list as null, and Maelstrom's schemas accept that.
    let is_list = &|value: &Value| value.is_array() || value.is_null();
    let field = match client.run.maelstrom().workload() {
        MaelstromWorkload::Broadcast => ReplyField("messages", "a list", is_list),
        MaelstromWorkload::GSet => ReplyField("value", "a list", is_list),
        _ => ReplyField("value", "a whole number", &Value::is_i64),
    };
    client.begin("read", Value::Null, Value::Null);
    let result = client.ask("read", json!({}), Some(field)).await;
    client.end(result.map(|value| if value.is_null() { json!([]) } else { value }), true);
}

/// Maelstrom writes the values 0 to 4, and learns nothing from errors. Here each value is new, and the errors 20 and 22
/// are answers. So more stale reads show.
async fn operate_on_register(client: &mut Client<'_>, plan: &WorkloadPlan, rng: &mut impl Rng) {
    let (generator, key) =
        (&client.run.maelstrom().generator, rng.random_range(0..u64::from(plan.keys.max(1))));
    let or_answer = |result: Result<Value, RequestError>, codes: &[i64], answer: Value| {
        result.or_else(
            |error| if error.code.is_some_and(|it| codes.contains(&it)) { Ok(answer) } else { Err(error) },
        )
    };
    let is_read = rng.random_bool(plan.reads);
    let (result, held) = if is_read {
        client.begin("read", key.into(), Value::Null);
        let result = client.ask("read", json!({ "key": key }), any("value")).await;
        let held = result.as_ref().ok().and_then(Value::as_u64);
        (or_answer(result, &[KEY_MISSING], Value::Null), held)
    } else if rng.random_ratio(1, 3) {
        let value = generator.borrow_mut().new_value();
        client.begin("write", key.into(), value.into());
        let result = client.ask("write", json!({ "key": key, "value": value }), None).await;
        let held = result.is_ok().then_some(value);
        (result, held)
    } else {
        let to = generator.borrow_mut().new_value();
        let latest = generator.borrow().latest.get(&key).copied().filter(|_| rng.random_ratio(3, 4));
        let from = latest.unwrap_or_else(|| rng.random_range(0..=to));
        client.begin("cas", key.into(), json!([from, to]));
        let result = client.ask("cas", json!({ "key": key, "from": from, "to": to }), None).await;
        let held = result.is_ok().then_some(to);
        (or_answer(result.map(|_| true.into()), &[KEY_MISSING, PRECONDITION_FAILED], false.into()), held)
    };
    generator.borrow_mut().latest.extend(held.map(|value| (key, value)));
    client.end(result, is_read);
}

/// `write` names the action that writes.
async fn transact(client: &mut Client<'_>, write: &str, plan: &WorkloadPlan, rng: &mut impl Rng) {
    let (generator, length) =
        (&client.run.maelstrom().generator, plan.actions.0.max(1)..=plan.actions.1.max(1));
    let actions = Vec::from_iter((0..rng.random_range(length)).map(|_| {
        if rng.random_bool(plan.reads) {
            return json!(["r", generator.borrow().key(rng), null]);
        }
        let (key, value) = generator.borrow_mut().write(rng);
        json!([write, key, value])
    }));
    let is_result = |value: &Value| match (write, value) {
        ("append", Value::Array(elements)) => elements.iter().all(Value::is_u64),
        _ => value.is_null() || (write == "w" && value.is_u64()),
    };
    let completes = |(asked, done): (&Value, &Value)| match done.as_array().map(Vec::as_slice) {
        Some([f, key, value]) if f == "r" => asked[0] == "r" && asked[1] == *key && is_result(value),
        _ => asked == done,
    };
    let fits = |done: &Value| {
        done.as_array()
            .is_some_and(|done| done.len() == actions.len() && actions.iter().zip(done).all(completes))
    };
    let field = ReplyField("txn", "the request's actions, with the results of its reads", &fits);
    client.begin("txn", Value::Null, actions.clone().into());
    let result = client.ask("txn", json!({ "txn": actions }), Some(field)).await;
    client.end(result, false);
}
