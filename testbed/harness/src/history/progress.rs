//! Follows each kind of operation after the faults, so that answered reads cannot hide refused writes.

use std::collections::BTreeMap;

use contract::{ClientId, Time};

#[derive(Debug, Default)]
struct KindProgress {
    /// Whether an operation has succeeded in the quiet tail.
    has_recovered: bool,
    /// The operations since the latest success that have not succeeded.
    owed: u32,
}

#[derive(Debug)]
pub(crate) struct OperationProgress {
    quiet_from: Time,
    deadline: Time,
    kinds: BTreeMap<&'static str, KindProgress>,
    /// The kind of each client's latest operation.
    latest: BTreeMap<ClientId, &'static str>,
    /// The first kind that failed after the deadline without having recovered, and when.
    pub(crate) overdue: Option<(&'static str, Time)>,
}

impl OperationProgress {
    pub(crate) fn new(quiet_from: Time, deadline: Time) -> Self {
        Self { quiet_from, deadline, kinds: BTreeMap::new(), latest: BTreeMap::new(), overdue: None }
    }

    pub(crate) fn invoked(&mut self, client: ClientId, kind: &'static str) {
        self.latest.insert(client, kind);
        self.kinds.entry(kind).or_default().owed += 1;
    }

    pub(crate) fn ended(&mut self, client: ClientId, (since, now): (Time, Time), is_success: bool) {
        let Some(kind) = self.latest.get(&client).copied() else { return };
        let progress = self.kinds.entry(kind).or_default();
        if is_success {
            progress.owed = 0;
            progress.has_recovered |= now >= self.quiet_from;
        } else if since >= self.quiet_from && now > self.deadline && !progress.has_recovered {
            self.overdue.get_or_insert((kind, now));
        }
    }

    /// Whether each kind has recovered, or was served when it was last tried.
    pub(crate) fn is_settled(&self) -> bool {
        self.kinds.values().all(|kind| kind.has_recovered || kind.owed == 0)
    }
}
