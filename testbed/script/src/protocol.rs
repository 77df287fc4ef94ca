//! The protocols that scripts can drive, with their timer names and log output.

use contract::Entry;
use protocols::multi_paxos::Half;
use protocols::{Abd, MultiPaxos, Paxos, Raft, Solo, Vr, Zab, abd, multi_paxos, paxos, raft, vr, zab};
use runner::replica::{AnyOptions, AnyReplica, AnyTimer, BuiltIn};

use crate::output::Shown;

/// The command that fires a timer, the timer, and its text in the output.
type Timers = &'static [(&'static str, AnyTimer, &'static str)];

/// A protocol as scripts see it.
#[derive(Debug)]
pub struct Protocol {
    /// Its name.
    pub name: &'static str,
    /// The options whose defaults differ in scripts.
    pub(crate) options: &'static [(&'static str, &'static str)],
    pub(crate) tuned: fn(serde_json::Value) -> serde_json::Result<AnyOptions>,
    timers: Timers,
}

/// The protocols that scripts can drive.
pub const PROTOCOLS: &[Protocol] = &[
    // Elections as in the paper: where pre-votes matter a script has them.
    Protocol {
        options: &[("pre-vote", "false")],
        ..of::<Raft>(&[
            ("campaign", AnyTimer::Raft(raft::Timer::Election), "election timeout"),
            ("check-quorum", AnyTimer::Raft(raft::Timer::Election), "election timeout"),
            ("lapse", AnyTimer::Raft(raft::Timer::Election), "is loyal no more"),
            ("heartbeat", AnyTimer::Raft(raft::Timer::Heartbeat), "heartbeat timer"),
            ("lease-0", AnyTimer::Raft(raft::Timer::Lease(0)), "lease timer 0"),
            ("lease-1", AnyTimer::Raft(raft::Timer::Lease(1)), "lease timer 1"),
            ("handover", AnyTimer::Raft(raft::Timer::Handover), "handover timer"),
        ])
    },
    of::<MultiPaxos>(&[
        ("campaign", AnyTimer::MultiPaxos(multi_paxos::Timer::Election), "election timeout"),
        ("check-quorum", AnyTimer::MultiPaxos(multi_paxos::Timer::Election), "election timeout"),
        ("doubt", AnyTimer::MultiPaxos(multi_paxos::Timer::Trust), "trust is over"),
        ("heartbeat", AnyTimer::MultiPaxos(multi_paxos::Timer::Heartbeat), "heartbeat timer"),
        ("ask-again", AnyTimer::MultiPaxos(multi_paxos::Timer::Ask), "no answer"),
        ("lease-end-a", AnyTimer::MultiPaxos(multi_paxos::Timer::Lease(Half::A)), "lease a ends"),
        ("lease-end-b", AnyTimer::MultiPaxos(multi_paxos::Timer::Lease(Half::B)), "lease b ends"),
    ]),
    of::<Zab>(&[
        ("notify", AnyTimer::Zab(zab::Timer::Notify), "notification timer"),
        ("finalize", AnyTimer::Zab(zab::Timer::Finalize), "finalize timer"),
        ("tick", AnyTimer::Zab(zab::Timer::Tick), "tick"),
        ("limit", AnyTimer::Zab(zab::Timer::Limit), "limit"),
    ]),
    of::<Vr>(&[
        ("view-change", AnyTimer::Vr(vr::Timer::ViewChange), "view change timeout"),
        ("heartbeat", AnyTimer::Vr(vr::Timer::Heartbeat), "heartbeat timer"),
    ]),
    of::<Paxos>(&[("retry", AnyTimer::Paxos(paxos::Timer::Retry), "retry timer")]),
    of::<Abd>(&[("resend", AnyTimer::Abd(abd::Timer::Resend), "resend timer")]),
    of::<Solo>(&[]),
];

const fn of<R: BuiltIn>(timers: Timers) -> Protocol {
    Protocol {
        name: R::NAME,
        options: &[],
        tuned: |options| serde_json::from_value(options).map(R::any_options),
        timers,
    }
}

impl Protocol {
    /// Looks up a protocol by name.
    pub fn named(name: &str) -> Option<&'static Self> {
        PROTOCOLS.iter().find(|protocol| protocol.name == name)
    }

    pub(crate) fn timer(&self, command: &str) -> Result<(AnyTimer, &'static str), String> {
        let found = self.timers.iter().find(|(name, ..)| *name == command);
        found.map(|(_, timer, what)| (*timer, *what)).ok_or_else(|| {
            let names: Vec<&str> = self.timers.iter().map(|(name, ..)| *name).collect();
            format!("there is no such command, nor such a timer of {} ({})", self.name, names.join(", "))
        })
    }
}

/// A replica's log, if it has one to show: where it begins and what it holds.
pub(crate) fn log(replica: &AnyReplica) -> Option<(String, Vec<String>)> {
    fn shown<'a>(
        (start, entries): (impl ToString, impl Iterator<Item = &'a Entry>),
    ) -> (String, Vec<String>) {
        (start.to_string(), entries.map(|entry| Shown(entry).to_string()).collect())
    }
    match replica {
        AnyReplica::Raft(it) => Some(shown(it.as_ref().entries())),
        AnyReplica::MultiPaxos(it) => Some(shown(it.as_ref().entries())),
        AnyReplica::Zab(it) => Some(shown(it.as_ref().entries())),
        AnyReplica::Vr(it) => Some(shown(it.as_ref().entries())),
        _ => None,
    }
}
