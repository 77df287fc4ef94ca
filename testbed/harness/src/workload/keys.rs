//! Chooses the keys of one client's operations.

use contract::{Bytes, ClientId};
use rand::Rng;
use rand_chacha::ChaCha8Rng;

use crate::spec::plan::key_name;
use crate::spec::{KeyAccess, KeyDistribution, RunSpec};

/// YCSB's `ZIPFIAN_CONSTANT`.
const EXPONENT: f64 = 0.99;
/// A prime above any number of keys, so that multiplying by it permutes them.
const SCATTER: u64 = 2_654_435_761;

pub(super) struct KeyChooser {
    access: KeyAccess,
    keys: u32,
    /// The client's place among the clients of its workload, and their number.
    place: u32,
    clients: u32,
    /// How many keys this client preloads.
    pub(super) preloads: u64,
    inserted: u32,
    zipf: Option<Zipf>,
}

impl KeyChooser {
    pub(super) fn uniform(keys: u32) -> Self {
        Self {
            access: KeyAccess::default(),
            keys,
            place: 0,
            clients: 1,
            preloads: 0,
            inserted: 0,
            zipf: None,
        }
    }

    pub(super) fn of(spec: &RunSpec, me: ClientId) -> Self {
        let workload = spec.workload_of(me);
        let (access, keys) = (spec.key_access(workload), spec.workloads[workload].keys);
        Self {
            access,
            keys,
            place: (me.slot() / spec.workloads.len()) as u32,
            clients: spec.clients_of(workload) as u32,
            preloads: spec.preloads_of(me),
            inserted: 0,
            zipf: (access.distribution != KeyDistribution::Uniform).then(|| Zipf::new(keys)),
        }
    }

    /// Plain workloads keep their short names. The others need names that sort by number, for their scans.
    pub(super) fn name(&self, index: u32) -> Bytes {
        if (KeyAccess { tide: None, ..self.access }) == KeyAccess::default() {
            key_name(index)
        } else {
            format!("k{index:08}").into_bytes().into()
        }
    }

    /// Whether the data grows at a client's operation with this number. `None` without a tide.
    pub(super) fn is_growing(&self, number: u64) -> Option<bool> {
        let phase = number * u64::from(self.clients) / u64::from(self.access.tide?.get());
        Some(phase.is_multiple_of(2))
    }

    fn scatter(&self, rank: u64) -> u32 {
        (rank * SCATTER % u64::from(self.keys)) as u32
    }

    /// The key of one of the client's preloading writes. As in YCSB, they are not in order.
    pub(super) fn preloaded(&self, number: u64) -> u32 {
        self.scatter(number * u64::from(self.clients) + u64::from(self.place))
    }

    pub(super) fn choose(&self, draws: &mut ChaCha8Rng) -> u32 {
        let Some(zipf) = &self.zipf else { return draws.random_range(0..self.keys) };
        let rank = zipf.rank(draws.random());
        match self.access.distribution {
            // A client takes the others to have inserted as many keys as itself.
            KeyDistribution::Latest => self.end() - 1 - rank,
            _ => self.scatter(rank.into()),
        }
    }

    fn end(&self) -> u32 {
        self.keys.saturating_add(self.inserted.saturating_mul(self.clients))
    }

    /// The key of a `put`, for which `chosen` was drawn.
    pub(super) fn written(&mut self, chosen: u32) -> u32 {
        if !self.access.inserts {
            return chosen;
        }
        let new = self.end().saturating_add(self.place);
        self.inserted += 1;
        new
    }

    /// The bounds of a scan, from a chosen key and a uniform draw below the number of keys. `other` is the key of
    /// that draw.
    pub(super) fn scanned(&self, chosen: u32, uniform: u32, other: u32) -> (u32, u32) {
        let Some(most) = self.access.scan_length else {
            return (chosen.min(other), chosen.max(other) + 1);
        };
        let further = u64::from(uniform) * u64::from(most) / u64::from(self.keys);
        (chosen, chosen.saturating_add(1 + further as u32))
    }
}

/// Draws ranks as Gray and others do ("Quickly generating billion-record synthetic databases", SIGMOD 1994).
struct Zipf {
    items: u32,
    /// The sum of the weights of all ranks.
    zeta: f64,
    eta: f64,
}

impl Zipf {
    fn new(items: u32) -> Self {
        let zeta = sum_of_weights(items);
        let eta =
            (1.0 - libm::pow(2.0 / f64::from(items), 1.0 - EXPONENT)) / (1.0 - sum_of_weights(2) / zeta);
        Self { items, zeta, eta }
    }

    /// The rank of a draw between 0 and 1. Rank 0 is the most popular.
    fn rank(&self, uniform: f64) -> u32 {
        let rank = match uniform * self.zeta {
            weight if weight < 1.0 => 0,
            weight if weight < 1.0 + libm::pow(2.0, -EXPONENT) => 1,
            _ => {
                let share = libm::pow(self.eta * (uniform - 1.0) + 1.0, 1.0 / (1.0 - EXPONENT));
                (f64::from(self.items) * share) as u32
            }
        };
        rank.min(self.items - 1)
    }
}

/// Beyond the first terms an integral takes the place of the sum, so that a million keys cost no more than a hundred.
fn sum_of_weights(items: u32) -> f64 {
    let exact = items.min(100);
    let head: f64 = (1..=exact).map(|rank| libm::pow(rank.into(), -EXPONENT)).sum();
    let integral = |end: u32| libm::pow(f64::from(end) + 0.5, 1.0 - EXPONENT) / (1.0 - EXPONENT);
    head + integral(items) - integral(exact)
}
