//! Resolves the clients that a fault strikes.

use std::collections::BTreeMap;

use contract::{ClientId, Time};
use rand::seq::IndexedRandom;
use sim::rng::{Keys, Purpose};

use crate::spec::RunSpec;
use crate::spec::plan::{ClientGroups, ClientTarget, origin};

/// Returns the clients that hold a lock now.
pub(crate) type LockHolderQuery = Box<dyn Fn() -> Vec<ClientId>>;

pub(super) struct ClientResolver {
    pub(super) targets: BTreeMap<String, ClientGroups>,
    clients: u16,
    lock_holders: LockHolderQuery,
}

impl ClientResolver {
    pub(super) fn new(spec: &RunSpec, lock_holders: LockHolderQuery) -> Self {
        Self { targets: spec.client_targets.clone(), clients: spec.world.clients, lock_holders }
    }

    /// The clients of each group of the fault with this name. The list is empty if it names no client.
    ///
    /// A report does not record them. So the draws depend on the time and not on the fault's id, which changes when a
    /// hunt or a shrink schedules the strike again.
    pub(super) fn resolve(&self, name: &str, keys: &Keys, now: Time) -> Vec<Vec<ClientId>> {
        let Some(groups) = self.targets.get(origin(name)) else { return Vec::new() };
        let mut draws = keys.stream(Purpose::new("clients"), now.0);
        // Shrinking may have removed a named client. It is then never free.
        let mut free: Vec<ClientId> = (1..=self.clients).map(ClientId).collect();
        let mut resolved = vec![Vec::new(); groups.len()];
        let priority = |target: ClientTarget| match target {
            ClientTarget::Client(_) => 0,
            ClientTarget::LockHolder => 1,
            ClientTarget::Random => 2,
            ClientTarget::Rest => 3,
        };
        for turn in 0..4 {
            for (group, targets) in resolved.iter_mut().zip(groups) {
                for target in targets.iter().filter(|target| priority(**target) == turn) {
                    let mut chosen = match target {
                        ClientTarget::Client(client) => vec![*client],
                        ClientTarget::LockHolder => (self.lock_holders)(),
                        ClientTarget::Random | ClientTarget::Rest => free.clone(),
                    };
                    chosen.retain(|client| free.contains(client));
                    if *target != ClientTarget::Rest {
                        chosen = Vec::from_iter(chosen.choose(&mut draws).copied());
                    }
                    free.retain(|client| !chosen.contains(client));
                    group.extend(chosen);
                }
            }
        }
        resolved
    }
}
