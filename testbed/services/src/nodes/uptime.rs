//! Tells whether a service stays up after the faults. A restart policy hides each single exit.

use std::net::Ipv4Addr;
use std::time::Duration;

use contract::{NodeId, Time};
use harness::spec::ExitPolicy;
use process::Exit;

use super::lifecycle::{Health, Lifecycle};

/// The time after the faults for a node whose exits are no findings.
/// Docker takes the same time for a successful start (`ShouldRestart` in Moby's `restartmanager.go`).
pub(super) const UPTIME_MIN: Duration = Duration::from_secs(10);
/// Any other failure is a finding at once. So this only covers a process that a fault has just restarted.
const AGE_MIN: Duration = Duration::from_secs(1);

/// Who can connect to a process.
#[derive(Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
enum Reach {
    #[default]
    Nobody,
    Loopback,
    Network,
}

/// The starts and the ends of one node's main process.
#[derive(Default)]
pub(crate) struct Lives {
    /// The start of the process that runs now.
    started: Option<Time>,
    longest: Duration,
    latest: Duration,
    /// The exit after which the node's policy last started the process again, unless the node has gone down since.
    pub(super) last_exit: Option<Exit>,
    /// The error of the first such failure after the start-up, for which the node's disk gave no reason.
    pub(crate) first_failure: Option<String>,
    /// The number of such exits with the status 0, after the start-up.
    pub(super) successes: u32,
    /// Whether its process has exited with status 0 during the start-up, as it may.
    pub(crate) has_completed_start_up: bool,
    widest_reach: Reach,
    /// That of the process that runs now.
    reach: Reach,
    /// Whether the node is damaged, and has had its time to recover.
    pub(super) is_given_up: bool,
}

impl Lives {
    pub(super) fn begin(&mut self, now: Time) {
        self.started = Some(now);
    }

    pub(crate) fn started(&self) -> Option<Time> {
        self.started
    }

    pub(super) fn listen(&mut self, address: Ipv4Addr) {
        let reach = if address.is_loopback() { Reach::Loopback } else { Reach::Network };
        self.reach = self.reach.max(reach);
        self.widest_reach = self.widest_reach.max(reach);
    }

    pub(crate) fn has_ever_listened(&self) -> bool {
        self.widest_reach > Reach::Nobody
    }

    /// Whether an earlier process has listened to callers that the present one shuts out.
    pub(crate) fn has_stopped_listening(&self) -> bool {
        self.reach < self.widest_reach
    }

    pub(super) fn end(&mut self, now: Time) {
        self.reach = Reach::Nobody;
        if let Some(started) = self.started.take() {
            self.latest = now.since(started);
            self.longest = self.longest.max(self.latest);
        }
    }

    /// Whether its process is down, or has not been up for long.
    pub(super) fn is_young(&self, now: Time) -> bool {
        self.started.is_none_or(|started| now.since(started) < UPTIME_MIN)
    }

    /// Whether it exits with status 0 again and again.
    pub(crate) fn is_cycling(&self) -> bool {
        self.successes > 1
    }

    /// Whether an earlier process got clearly beyond the point at which the latest one failed.
    pub(super) fn has_done_better(&self) -> bool {
        self.longest > 2 * self.latest
    }
}

impl Lifecycle {
    /// Whether a node is healthy, and has been up for long enough. Before the recovery, none is.
    pub(crate) fn stays_up(&self, node: NodeId, now: Time) -> bool {
        let Some(healed) = self.recovery_start.get() else { return false };
        if self.expander.commands.test_on(node).is_some() {
            return true;
        }
        let status = self.status(node);
        if status.health != Health::Healthy {
            return false;
        }
        // A worker may exit with status 0 after each batch, and rely on its restart.
        if status.has_completed
            || status.lives.is_cycling() && status.lives.last_exit == Some(Exit::Status(0))
        {
            return true;
        }
        let Some(started) = status.lives.started else { return false };
        let policy = self.expander.service(node).rules.on_exit;
        let hides_exits = matches!(policy, ExitPolicy::RestartOnFailure | ExitPolicy::RestartAlways)
            || self.damaged.borrow().contains(&node);
        // Without a probe, a server that is slow to listen again counts as healthy.
        if hides_exits || status.lives.has_stopped_listening() {
            now.since(started.max(healed)) >= UPTIME_MIN
        } else {
            started <= self.load_start.get() || now.since(started) >= AGE_MIN
        }
    }

    /// Whether the run must go on to see if a node stays up.
    pub(crate) fn awaits_uptime(&self, node: NodeId, now: Time) -> bool {
        !self.stays_up(node, now) && !self.status(node).lives.is_given_up
    }
}
