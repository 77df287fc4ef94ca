//! One fault at a time, mostly against the leader. The next begins once the cluster has recovered.

use std::collections::BTreeMap;
use std::time::Duration;

use contract::NodeId;
use tokio::time::sleep;

use super::{RECOVERY, Torture, Untested};
use crate::cluster::{Cluster, Launch};
use crate::proxy::{LinkState, Proxy};
use crate::{RigError, until};

/// The least time between a recovery and the next fault.
pub(super) const REST: Duration = Duration::from_millis(200);
/// How long a fault lasts, in milliseconds. Most outlast an election.
const LASTS_MS: std::ops::Range<u64> = 100..1200;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Fault {
    KillLeader,
    KillFollower,
    KillAll,
    PauseLeader,
    IsolateLeader,
    CutLink,
    SlowLinks,
}

/// Faults are dealt from this deck, shuffled, so that even a short run has most kinds.
const DECK: [Fault; 12] = {
    use Fault::*;
    [
        KillLeader,
        KillLeader,
        KillLeader,
        KillLeader,
        KillFollower,
        KillAll,
        PauseLeader,
        PauseLeader,
        IsolateLeader,
        IsolateLeader,
        CutLink,
        SlowLinks,
    ]
};

impl Fault {
    fn name(self) -> &'static str {
        match self {
            Self::KillLeader => "kill-leader",
            Self::KillFollower => "kill-follower",
            Self::KillAll => "kill-all",
            Self::PauseLeader => "pause-leader",
            Self::IsolateLeader => "isolate-leader",
            Self::CutLink => "cut-link",
            Self::SlowLinks => "slow-links",
        }
    }

    /// Why this fault cannot strike in a run.
    fn obstacle(self, torture: &Torture) -> Option<&'static str> {
        match self {
            Self::PauseLeader if cfg!(not(unix)) => Some("this system cannot pause a process"),
            Self::KillLeader | Self::PauseLeader => None,
            _ if torture.nodes == 1 => Some("there is only one node"),
            Self::KillAll if !torture.is_durable => Some("the protocol does not survive it"),
            Self::KillFollower | Self::KillAll => None,
            _ if !torture.has_argument("{peers}") => Some("the command has no {peers}"),
            Self::IsolateLeader | Self::CutLink | Self::SlowLinks => None,
        }
    }
}

/// The kinds of fault that never struck, grouped by the reason.
pub(super) fn spared(torture: &Torture, struck: &BTreeMap<&'static str, u32>) -> Vec<Untested> {
    let (mut kinds, mut spared) = (DECK.to_vec(), Vec::<Untested>::new());
    kinds.dedup();
    for fault in kinds.into_iter().filter(|fault| !struck.contains_key(fault.name())) {
        let why = fault.obstacle(torture).unwrap_or("the run was too short");
        match spared.iter_mut().find(|group| group.why == why) {
            Some(group) => group.what.push(fault.name()),
            None => spared.push(Untested { what: vec![fault.name()], why }),
        }
    }
    spared
}

pub(super) struct Nemesis<'a> {
    torture: &'a Torture,
    cluster: Cluster,
    /// By the node that connects, and the node that it connects to.
    proxies: BTreeMap<(NodeId, NodeId), Proxy>,
    /// The nodes up to this number run the new build.
    upgraded: u16,
    random: fastrand::Rng,
    deck: Vec<Fault>,
    fault_counts: BTreeMap<&'static str, u32>,
}

impl<'a> Nemesis<'a> {
    /// Starts the servers behind their proxies.
    pub(super) async fn start(torture: &'a Torture, mut cluster: Cluster) -> Result<Self, RigError> {
        let mut proxies = BTreeMap::new();
        if torture.has_argument("{peers}") {
            for from in cluster.nodes() {
                for to in cluster.nodes().filter(|to| *to != from) {
                    let proxy =
                        Proxy::start(cluster.address(to)).await.map_err(RigError::io("start a proxy"))?;
                    cluster.route(from, to, proxy.address);
                    proxies.insert((from, to), proxy);
                }
            }
        }
        let (upgraded, random) = (0, fastrand::Rng::with_seed(torture.seed));
        let mut nemesis = Self {
            torture,
            cluster,
            proxies,
            upgraded,
            random,
            deck: Vec::new(),
            fault_counts: BTreeMap::new(),
        };
        nemesis.heal().await?;
        Ok(nemesis)
    }

    fn launch(&self, node: NodeId) -> &'a Launch {
        self.torture.old.as_ref().filter(|_| node.0 > self.upgraded).unwrap_or(&self.torture.launch)
    }

    fn deal(&mut self) -> Fault {
        if self.deck.is_empty() {
            self.deck = DECK.into_iter().filter(|fault| fault.obstacle(self.torture).is_none()).collect();
            self.random.shuffle(&mut self.deck);
        }
        self.deck.pop().expect("the refilled fault list cannot be empty: KillLeader is always possible")
    }

    /// Lets the cluster work a while, injects a fault, heals it, and waits for the recovery. Once `is_stopped`
    /// holds, it goes straight to the recovery.
    pub(super) async fn inject_fault(
        &mut self,
        now: Duration,
        is_stopped: impl Fn() -> bool,
        on_fault: impl Fn(&str),
    ) -> Result<(), RigError> {
        if until(&is_stopped, sleep(REST.mul_f64(1.0 + self.random.f64()))).await.is_none() {
            return Ok(());
        }
        let leader = self.cluster.settle(RECOVERY).await?;
        let nodes = u32::from(self.torture.nodes);
        // Spread the upgrades over the run, so that every mix of old and new builds gets some faults.
        let next_upgrade = self.torture.time * (u32::from(self.upgraded) + 1) / (nodes + 1);
        if self.torture.old.is_some() && u32::from(self.upgraded) < nodes && now >= next_upgrade {
            self.upgraded += 1;
            let node = NodeId::new(self.upgraded);
            on_fault(&format!("upgrade {node}"));
            *self.fault_counts.entry("upgrade").or_default() += 1;
            self.cluster.stop(&[node]).await;
            return self.heal().await;
        }
        let all: Vec<_> = self.cluster.nodes().collect();
        let others: Vec<_> = all.iter().copied().filter(|node| *node != leader).collect();
        let (fault, follower) = (self.deal(), self.random.choice(others).unwrap_or(leader));
        let cut = if self.random.bool() { LinkState::Silent } else { LinkState::Broken };
        let slow = LinkState::Slow(Duration::from_millis(self.random.u64(5..100)));
        let lasts = Duration::from_millis(self.random.u64(LASTS_MS));
        let targets = match fault {
            Fault::KillAll | Fault::SlowLinks => String::new(),
            Fault::KillFollower => format!(" {follower}"),
            Fault::CutLink => format!(" {leader} {follower}"),
            Fault::KillLeader | Fault::PauseLeader | Fault::IsolateLeader => format!(" {leader}"),
        };
        on_fault(&format!("{}{targets} for {lasts:?}", fault.name()));
        *self.fault_counts.entry(fault.name()).or_default() += 1;
        match fault {
            Fault::KillLeader => self.cluster.kill(&[leader]),
            Fault::KillFollower => self.cluster.kill(&[follower]),
            Fault::KillAll => self.cluster.kill(&all),
            Fault::PauseLeader => self.cluster.pause(leader, true),
            Fault::IsolateLeader => self.set_links(cut, &[leader]),
            Fault::CutLink => self.set_links(cut, &[leader, follower]),
            Fault::SlowLinks => self.set_links(slow, &[]),
        }
        until(&is_stopped, sleep(lasts)).await;
        if fault == Fault::PauseLeader {
            self.cluster.pause(leader, false);
        }
        self.heal().await
    }

    /// Sets the links that have all of `ends` among their ends.
    fn set_links(&self, state: LinkState, ends: &[NodeId]) {
        for ((from, to), proxy) in &self.proxies {
            if ends.iter().all(|end| [from, to].contains(&end)) {
                proxy.set(state);
            }
        }
    }

    async fn heal(&mut self) -> Result<(), RigError> {
        self.set_links(LinkState::Open, &[]);
        for node in self.cluster.nodes() {
            if self.cluster.process(node).is_none() {
                self.cluster.start(node, self.launch(node))?;
            }
        }
        self.cluster.settle(RECOVERY).await.map(drop)
    }

    /// Fails if a server has ended by itself.
    pub(super) fn check(&mut self) -> Result<(), RigError> {
        self.cluster.check()
    }

    pub(super) async fn stop_servers(&mut self) {
        self.cluster.stop(&Vec::from_iter(self.cluster.nodes())).await;
    }

    /// Kills the servers that still run, and returns the faults by kind.
    pub(super) fn finish(self) -> BTreeMap<&'static str, u32> {
        self.fault_counts
    }
}
