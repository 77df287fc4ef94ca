//! Reads and writes of a few keys, with unique values.
//!
//! Every operation takes the same number of draws from its client's own stream, so it does not depend on earlier
//! outcomes. The exception is a compare-and-set, which expects the value that its client last saw.

use contract::kv::{Op, Ret};
use contract::{Bytes, ClientId, Outcome, Seed};
use rand::Rng;
use rand_chacha::ChaCha8Rng;
use sim::rng::{Keys, Purpose};

use super::keys::KeyChooser;
use super::retirement::Retirement;
use super::{Arrival, Workload};
use crate::history::records::SharedRecords;
use crate::history::written::WrittenKey;
use crate::spec::RunSpec;
use crate::spec::plan::{KvMix, WorkloadPlan};

/// One client's operations.
pub struct KvClient {
    client: ClientId,
    draws: ChaCha8Rng,
    mix: KvMix,
    keys: u32,
    chooser: KeyChooser,
    value_size: usize,
    made: u64,
    /// The last value that this client saw for each key.
    seen: Vec<Option<Bytes>>,
}

impl KvClient {
    /// The operations of one client under a workload.
    pub fn new(seed: Seed, client: ClientId, plan: &WorkloadPlan) -> Self {
        Self {
            client,
            draws: Keys::new(seed).stream(Purpose::new("workload"), u64::from(client.0)),
            mix: plan.mix,
            keys: plan.keys,
            chooser: KeyChooser::uniform(plan.keys),
            value_size: plan.value_size,
            made: 0,
            seen: vec![None; plan.keys as usize],
        }
    }

    pub(super) fn of(spec: &RunSpec, me: ClientId) -> Self {
        Self { chooser: KeyChooser::of(spec, me), ..Self::new(spec.seed, me, spec.plan_of(me)) }
    }

    /// Returns the operation of an arrival, numbered from 0. Calls must be in ascending order. Skipped arrivals still
    /// consume their draws.
    pub fn op(&mut self, arrival: u64) -> Op {
        self.live_op(arrival, None)
    }

    fn live_op(&mut self, arrival: u64, retirement: Option<&Retirement>) -> Op {
        assert!(arrival >= self.made, "operations must be generated in ascending order of arrival number");
        while self.made < arrival {
            self.draw(None);
        }
        self.draw(retirement)
    }

    fn draw(&mut self, retirement: Option<&Retirement>) -> Op {
        if self.made < self.chooser.preloads {
            let key = self.chooser.name(self.chooser.preloaded(self.made));
            self.made += 1;
            return Op::Put { key, value: self.value() };
        }
        let kind: f64 = self.draws.random();
        let first = self.chooser.choose(&mut self.draws);
        let second = self.draws.random_range(0..self.keys);
        self.made += 1;
        let mix = self.mix;
        let shares = mix.shares();
        let mut sum = 0.0;
        let choice = shares.iter().position(|share| {
            sum += share;
            kind < sum
        });
        // Rounding may leave the sum of the probabilities below 1. If the draw falls in that gap, pick the last
        // operation with a non-zero probability.
        let last = || {
            shares
                .iter()
                .rposition(|share| *share > 0.0)
                .expect("at least one operation type must have a non-zero probability")
        };
        let name = match (Op::NAMES[choice.unwrap_or_else(last)], self.chooser.is_growing(self.made)) {
            ("delete", Some(true)) => "put",
            ("put" | "append" | "cas" | "decide", Some(false)) => "delete",
            (name, _) => name,
        };
        let live = |slot| retirement.map_or(slot, |it| it.key(slot, !matches!(name, "get" | "scan")));
        let first = live(first);
        let (first, end) = match name {
            "put" => (self.chooser.written(first), 0),
            "scan" => self.chooser.scanned(first, second, live(second)),
            _ => (first, 0),
        };
        let key = self.chooser.name(first);
        match name {
            "get" => Op::Get { key },
            "put" => Op::Put { key, value: self.value() },
            "append" => Op::Append { key, value: self.value() },
            "cas" => Op::Cas {
                key,
                expected: self.seen.get(first as usize).cloned().flatten(),
                value: self.value(),
            },
            "delete" => Op::Delete { key },
            "scan" => Op::Scan { from: key, to: self.chooser.name(end) },
            "decide" => Op::Decide { key, value: self.value() },
            other => unreachable!("unknown operation {other}"),
        }
    }

    /// Remembers the value of a key that an answer reveals.
    pub fn learn(&mut self, op: &Op, ret: &Ret) {
        match (op, ret) {
            (Op::Get { key } | Op::Decide { key, .. }, Ret::Value(value)) => {
                self.remember(key, value.clone())
            }
            (Op::Put { key, value }, Ret::Done) | (Op::Cas { key, value, .. }, Ret::Swapped(true)) => {
                self.remember(key, Some(value.clone()));
            }
            (Op::Delete { key }, Ret::Done) => self.remember(key, None),
            _ => {}
        }
    }

    fn remember(&mut self, key: &Bytes, value: Option<Bytes>) {
        let index = key_index(key).expect("the key should belong to the workload") as usize;
        // An inserted key lies beyond the workload's.
        self.seen.resize(self.seen.len().max(index + 1), None);
        self.seen[index] = value;
    }

    fn value(&self) -> Bytes {
        unique_value("", self.client, self.made, self.value_size)
    }
}

struct KvWorkload {
    client: KvClient,
    retirement: Option<Retirement>,
    /// Whether any mix of the run has the operation. One workload may write what another reads.
    has_get: bool,
    has_scan: bool,
}

pub(super) fn workload(spec: &RunSpec, me: ClientId, records: &SharedRecords) -> Box<dyn Workload<Op>> {
    Box::new(KvWorkload {
        client: KvClient::of(spec, me),
        retirement: Retirement::of(spec, me, records),
        has_get: spec.workloads.iter().any(|workload| workload.mix.get > 0.0),
        has_scan: spec.workloads.iter().any(|workload| workload.mix.scan > 0.0),
    })
}

impl Workload<Op> for KvWorkload {
    fn generate(&mut self, arrival: Arrival) -> Option<Op> {
        Some(self.client.live_op(arrival.number, self.retirement.as_ref()))
    }

    fn learn(&mut self, op: &Op, outcome: &Outcome<Ret>) {
        if let Outcome::Ok(ret) = outcome {
            self.client.learn(op, ret);
        }
    }

    fn written_keys(&self, op: &Op) -> Vec<WrittenKey> {
        match op {
            Op::Get { .. } | Op::Scan { .. } => Vec::new(),
            // It returns the key's value, so it is the read of a mix that has no other.
            Op::Decide { .. } if !self.has_get => Vec::new(),
            Op::Put { key, .. }
            | Op::Append { key, .. }
            | Op::Cas { key, .. }
            | Op::Delete { key }
            | Op::Decide { key, .. } => vec![WrittenKey::Name(key.clone())],
        }
    }

    fn read_of(&self, key: &WrittenKey) -> Option<Op> {
        let WrittenKey::Name(key) = key else { return None };
        if self.has_get {
            return Some(Op::Get { key: key.clone() });
        }
        // A longer key continues with a digit, and the scan's end is exclusive.
        self.has_scan.then(|| Op::Scan { from: key.clone(), to: [&key[..], b"0"].concat().into() })
    }
}

/// A value that is unique in the run: the client and the operation's number, padded with dots.
pub(super) fn unique_value(prefix: &str, client: ClientId, made: u64, size: usize) -> Bytes {
    let [mut of_client, mut of_made] = [itoa::Buffer::new(); 2];
    let mut value =
        [prefix, "c", of_client.format(client.0), ".", of_made.format(made), " "].concat().into_bytes();
    value.resize(value.len().max(size), b'.');
    value.into()
}

/// Finds the labels with which `unique_value` begins a value, such as `c3.17 `, each with its offset.
pub fn value_labels(bytes: &[u8]) -> impl Iterator<Item = (usize, &[u8])> {
    let after_number = |at: usize, end: u8| {
        let digits = bytes[at..].iter().take_while(|byte| byte.is_ascii_digit()).count();
        (digits > 0 && bytes.get(at + digits) == Some(&end)).then_some(at + digits + 1)
    };
    let starts = (0..bytes.len()).filter(|at| bytes[*at] == b'c');
    starts.filter_map(move |at| Some((at, &bytes[at..after_number(after_number(at + 1, b'.')?, b' ')?])))
}

/// The number of a key.
fn key_index(key: &Bytes) -> Option<u32> {
    std::str::from_utf8(key.strip_prefix(b"k")?).ok()?.parse().ok()
}
