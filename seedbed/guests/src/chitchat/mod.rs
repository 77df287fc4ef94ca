//! The crate `chitchat` (Quickwit), unchanged: node 1 sets and deletes keys, and gossip spreads them.
//!
//! The crate uses `HashSet`, `rand` and the standard clock, which follow the seed here. Only its transport is ours.

mod transport;

use std::cell::RefCell;
use std::collections::BTreeSet;
use std::net::SocketAddr;
use std::time::Duration;

use chitchat::{
    ChitchatConfig, ChitchatId, FailureDetectorConfig, NodeState, ProtocolVersion, spawn_chitchat,
};
use seedbed::{Node, States, Testbed};
use serde::{Deserialize, Serialize};

use transport::MessageTable;

const PORT: u16 = 7000;
const OWNER: u16 = 1;
const TICK: Duration = Duration::from_millis(50);

/// The owner's keys that a node knows. No key is set twice.
type Keys = BTreeSet<u32>;

#[derive(Clone, Copy, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
struct Options {
    /// How long a tombstone lasts.
    grace_millis: u64,
    /// How many keys the owner sets, one for each tick.
    keys: u32,
    /// The size of each value. The bug needs a state that does not fit into one datagram.
    value_bytes: usize,
}

impl Default for Options {
    fn default() -> Self {
        Self { grace_millis: 3_600_000, keys: 150, value_bytes: 6000 }
    }
}

/// The nodes and their properties.
pub fn cluster(bed: &mut Testbed) {
    let (options, messages) = (bed.options(), MessageTable::default());
    bed.on_tokio();
    bed.strict();
    bed.servers(move |node| serve(node, options, messages.clone()));
    bed.eventually("all know the owner's keys", |states: &States<Keys>| {
        states.values().all(|keys| Some(keys) == states.get(&OWNER))
    });
    // Each node's deleted keys that it has had, and those that it has dropped since.
    let (held, dropped) = <(RefCell<BTreeSet<_>>, RefCell<BTreeSet<_>>)>::default();
    bed.always("no deleted key returns", move |states: &States<Keys>| {
        let now =
            BTreeSet::from_iter(states.iter().flat_map(|(node, keys)| keys.iter().map(|key| (*node, *key))));
        let before = held.replace(now.clone());
        dropped
            .borrow_mut()
            .extend(before.difference(&now).filter(|(_, key)| !now.contains(&(OWNER, *key))).copied());
        now.intersection(&dropped.borrow())
            .next()
            .map_or(Ok(()), |(node, key)| Err(format!("n{node} has key {key} again")))
    });
}

fn id_of(number: u16) -> ChitchatId {
    ChitchatId::new(format!("n{number}"), 0, SocketAddr::from(([10, 0, 0, number as u8], PORT)))
}

async fn serve(node: Node, options: Options, messages: MessageTable) -> anyhow::Result<()> {
    let config = ChitchatConfig {
        chitchat_id: id_of(node.number()),
        cluster_id: "seedbed".to_owned(),
        gossip_interval: 2 * TICK,
        listen_addr: (node.ip(), PORT).into(),
        seed_nodes: node.others().map(|ip| format!("{ip}:{PORT}")).collect(),
        failure_detector_config: FailureDetectorConfig::default(),
        marked_for_deletion_grace_period: Duration::from_millis(options.grace_millis),
        catchup_callback: None,
        extra_liveness_predicate: None,
        protocol_version: ProtocolVersion::V0,
    };
    let handle = spawn_chitchat(config, Vec::new(), &messages).await?;
    for tick in 0.. {
        let known = handle.with_chitchat(|chitchat| {
            if node.number() == OWNER && tick < options.keys {
                change(&node, chitchat.self_node_state(), tick, options.value_bytes);
            }
            let pairs = chitchat.node_state(&id_of(OWNER)).into_iter().flat_map(NodeState::key_values);
            Keys::from_iter(pairs.filter_map(|(key, _)| key.parse().ok()))
        });
        node.publish(known.await);
        tokio::time::sleep(TICK).await;
    }
    Ok(())
}

/// Sets a new key, and perhaps deletes an older one. Values are random, because chitchat compresses its messages.
fn change(node: &Node, state: &mut NodeState, key: u32, value_bytes: usize) {
    let mut rng = <rand::rngs::StdRng as rand::SeedableRng>::seed_from_u64(node.random());
    let value = String::from_iter((0..value_bytes).map(|_| rand::RngExt::random_range(&mut rng, ' '..='~')));
    state.set(key, value);
    let victim = (node.random() % (u64::from(key) + 1)).to_string();
    if state.contains_key(&victim) {
        state.delete(&victim);
    }
}
