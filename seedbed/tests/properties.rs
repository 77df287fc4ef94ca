//! Published states, their properties, weak consistency, and the names of messages.

use std::collections::BTreeSet;
use std::io;
use std::time::Duration;

use seedbed::contract::kv::{Op, Ret};
use seedbed::net::UdpSocket;
use seedbed::testbed::scenario::Scenario;
use seedbed::testbed::timeline::{Keep, What};
use seedbed::testbed::{Seed, registry, show};
use seedbed::time::{sleep, timeout};
use seedbed::{Node, States, Testbed, Trial};

use crate::failures::{assert_mentions, calm, failure_of};

type Members = BTreeSet<u8>;

/// Tells the others its members, for a number of rounds.
async fn gossip(node: Node, rounds: usize) -> io::Result<()> {
    let (socket, mut members) = (UdpSocket::bind("0.0.0.0:7").await?, Members::from([node.number() as u8]));
    for round in 0.. {
        node.publish(members.clone());
        for other in node.others().filter(|_| round < rounds) {
            socket.send_to(&Vec::from_iter(members.iter().copied()), (other, 7)).await?;
        }
        sleep(Duration::from_millis(200)).await;
        let mut buffer = [0; 9];
        while let Ok(received) = timeout(Duration::from_millis(1), socket.recv_from(&mut buffer)).await {
            members.extend(&buffer[..received?.0]);
        }
    }
    Ok(())
}

fn all_know_all(bed: &mut Testbed) {
    bed.eventually("all know all", |states: &States<Members>| {
        states.values().all(|it| states.keys().all(|node| it.contains(&(*node as u8))))
    });
}

#[seedbed::test(seeds = 0..30, set = "swarm.on=1", sometimes = ["crash", "message-cut"])]
fn gossip_converges_without_clients(bed: &mut Testbed) {
    bed.servers(|node| gossip(node, usize::MAX));
    bed.always("knows itself", |states: &States<Members>| {
        states.iter().all(|(node, it)| it.contains(&(*node as u8)))
    });
    all_know_all(bed);
}

#[test]
fn gossip_that_is_sent_once_does_not_converge_and_shrinks_to_one_fault() {
    let why =
        failure_of(Trial::new("properties::once").set("swarm.kinds=[\"kill\"]").set("swarm.on=1"), |bed| {
            bed.servers(|node| gossip(node, 1));
            all_know_all(bed);
        });
    assert_mentions(
        &why,
        &["`all know all` does not hold after the faults", "shrunk to 1 fault", "n1 since", "{1, 2, 3}"],
    );
}

#[test]
fn always_sees_a_state_that_lasts_no_time() {
    let why = failure_of(calm("properties::blip"), |bed| {
        bed.servers(async |node| {
            sleep(Duration::from_secs(node.number().into())).await;
            node.publish("another type");
            [1, 7, 1]
                .into_iter()
                .filter(|it| *it == 1 || node.number() == 2)
                .for_each(|state: u32| node.publish(state));
        });
        bed.always("small", |states: &States<u32>| match states.values().map(|it| **it).sum::<u32>() {
            ..5 => Ok(()),
            sum => Err(format!("the sum is {sum}")),
        });
    });
    assert_mentions(&why, &["`small` does not hold at 2.0", "the sum is 8", "s: 7\n", "n2 before that: 1"]);
    assert!(!why.contains("another type") && !why.contains("n3"), "{why}");
}

/// Publishes `true` only in one second of the run.
fn true_in_second(second: u64) -> impl Fn(&mut Testbed) + Send + Sync {
    move |bed| {
        bed.servers(move |node| async move {
            for now in 0.. {
                node.publish(now == second);
                sleep(Duration::from_secs(1)).await;
            }
        });
        bed.eventually("true", |states: &States<bool>| states.values().all(|it| **it));
    }
}

#[test]
fn eventually_must_hold_late_but_not_at_the_very_end() {
    calm("properties::late").run(true_in_second(8));
    assert_mentions(&failure_of(calm("properties::early"), true_in_second(6)), &["`true` does not hold"]);
}

#[seedbed::test(seeds = 0..10, set = "swarm.kinds=[\"kill\"]", set = "swarm.on=1", sometimes = ["fewer"])]
fn state_of_a_node_ends_with_it(bed: &mut Testbed) {
    bed.servers(|node| async move {
        for tick in 0_u32.. {
            node.publish(tick);
            sleep(Duration::from_millis(20)).await;
        }
    });
    bed.always("count", |states: &States<u32>| {
        if states.len() < 3 && states.values().any(|tick| **tick > 5) {
            seedbed::sometimes("fewer");
        }
        true
    });
}

#[test]
fn property_of_a_type_that_nobody_publishes_fails_the_test() {
    let why = failure_of(calm("properties::mistyped"), |bed| {
        bed.servers(async |node| node.publish(1_u32));
        bed.always("typed", |_: &States<u64>| true);
    });
    assert_mentions(&why, &["`typed` was never checked", "u64"]);
}

#[test]
fn timeline_has_each_change_of_a_state_and_the_names_of_messages() {
    registry::enlist(registry::program("properties::shown", "", |bed| {
        bed.servers(|node| gossip(node, 3));
        bed.name_messages(|bytes| (bytes.len() == 1).then(|| format!("hello from {}", bytes[0])));
    }));
    let text = "name = \"x\"\n[cluster]\nnodes = 2\nprogram = \"properties::shown\"\n[budget]\ntime = \"1s\"";
    let spec = Scenario::parse("x.toml", text, &[])
        .and_then(|it| it.spec(Seed(0), None))
        .expect("the scenario is valid");
    let (_, timeline) = show::record(&spec, Keep::default(), None);
    let of_first =
        timeline.events.iter().filter(|event| event.who.is_some_and(|who| who.to_string() == "n1"));
    let lines = Vec::from_iter(of_first.filter_map(|event| match &event.what {
        What::Log(text) | What::Send { text, .. } => Some(timeline.message(text)),
        _ => None,
    }));
    let bytes = "datagram :7 > :7 \"\\x01\\x02\"";
    assert_eq!(lines, ["publishes {1}", "hello from 1", "publishes {1, 2}", bytes, bytes]);
}

/// A store whose clients read a copy that is this much older.
fn lagging_store(lag: Duration) -> impl Fn(&mut Testbed) + Send + Sync {
    move |bed| {
        let versions = std::rc::Rc::new(std::cell::RefCell::new(Vec::new()));
        bed.servers(async |_| ());
        bed.requests(move |node, op| {
            let versions = std::rc::Rc::clone(&versions);
            async move {
                sleep(Duration::from_millis(1)).await;
                if let Op::Put { value, .. } = op {
                    versions.borrow_mut().push((node.clock() + lag, value));
                    return Ok(Ret::Done);
                }
                let visible = versions.borrow().iter().rfind(|(from, _)| *from <= node.clock()).cloned();
                Ok(Ret::Value(visible.map(|(_, value)| value)))
            }
        });
    }
}

#[test]
fn lagging_reads_keep_some_weak_models_and_break_others() {
    let trial =
        |name, model| calm(name).keys(1).time("2s").mix("{ get = 0.5, put = 0.5 }").consistency(model);
    let store = || lagging_store(Duration::from_millis(100));
    trial("properties::monotonic", "monotonic-reads").run(store());
    trial("properties::bounded", "stale-bounded").set("check.staleness=110ms").run(store());
    failure_of(trial("properties::tight", "stale-bounded").set("check.staleness=50ms"), store());
    assert_mentions(
        &failure_of(trial("properties::unbounded", "stale-bounded"), store()),
        &["needs its bound"],
    );
    let why = failure_of(trial("properties::own", "read-your-writes"), store());
    assert_mentions(&why, &["seed 0 fails"]);
}
