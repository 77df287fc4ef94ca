//! Tests of the adapter: snapshots over an unreliable network, and the order of writes, messages, commits and reads.

use std::collections::{BTreeSet, VecDeque};
use std::ops::RangeInclusive;
use std::time::Duration;

use contract::{
    Bytes, Cluster, Command, Effect, Effects, Entry, Epoch, Index, JournalRecord, Log, Mark, NodeId, Payload,
    Recovered, Rejection, Replica, RequestId, Role, Time, Token,
};

use super::{Adapted, Message, Out, Protocol, Record, Text, Timer};
use crate::{Action, Host, Outgoing, Work, Write};

/// A fixed primary that commits without a quorum. It sends snapshots to its one backup while that lacks compacted
/// entries.
#[derive(Clone, Debug)]
struct FixedPrimaryProtocol {
    leads: bool,
    /// The last index that the backup is known to hold.
    arrived: Index,
    /// The log start that the adapter last reported.
    start: Mark,
}

const PRIMARY: NodeId = NodeId(1);
const BACKUP: NodeId = NodeId(2);
const EPOCH: Epoch = Epoch(1);

impl Protocol for FixedPrimaryProtocol {
    const NAME: &'static str = "primary";
    type Options = ();
    type Message = Vec<Entry>;
    type Timer = ();
    type State = u8;

    fn start(cluster: &Cluster<()>, _: u8, out: &mut Out<Self>) -> Self {
        out.set_timer((), Duration::ZERO..=Duration::ZERO);
        Self { leads: cluster.me == PRIMARY, arrived: Index::ZERO, start: out.log().start() }
    }

    fn on_message(&mut self, from: NodeId, entries: Vec<Entry>, out: &mut Out<Self>) {
        out.append(entries);
        out.send(from, Vec::new());
    }

    fn on_timer(&mut self, (): (), out: &mut Out<Self>) {
        if self.leads && self.arrived < out.log().start().index {
            out.send_snapshot(BACKUP);
        }
        out.set_timer((), Duration::ZERO..=Duration::ZERO);
    }

    fn propose(&mut self, payload: Payload, out: &mut Out<Self>) -> Result<Mark, Rejection> {
        let place = out.add(EPOCH, payload);
        out.commit(place.index);
        Ok(place)
    }

    fn role(&self) -> Role {
        if self.leads { Role::Leader } else { Role::Follower }
    }

    fn epoch(&self) -> Epoch {
        EPOCH
    }

    fn on_log_start(&mut self, start: Mark, out: &mut Out<Self>) {
        assert_eq!(start, out.log().start());
        self.start = start;
    }

    fn on_snapshot_arrived(&mut self, peer: NodeId, upto: Index, _: &mut Out<Self>) {
        assert_eq!(peer, BACKUP);
        self.arrived = self.arrived.max(upto);
    }

    fn keeps(_: &()) -> RangeInclusive<u64> {
        2..=5
    }
}

type FixedPrimaryReplica = Adapted<FixedPrimaryProtocol>;

fn command(byte: u8) -> Command {
    Command { proposed_at: Time::ZERO, data: Bytes::from(vec![byte]) }
}

fn entry(index: u64, epoch: u64) -> Entry {
    let mark = Mark { epoch: Epoch(epoch), index: Index(index) };
    Entry { mark, payload: Payload::Command(command(index as u8)) }
}

fn started(
    me: NodeId,
    records: Vec<Record<Text<u8>>>,
) -> (FixedPrimaryReplica, Effects<FixedPrimaryReplica>) {
    let mut fx = Effects::default();
    let replica = FixedPrimaryReplica::start(
        &Cluster::new(me, 2, ()),
        Recovered { records, applied: Mark::ZERO },
        &mut fx,
    );
    fx.clear();
    (replica, fx)
}

/// A seeded random number generator (Vigna's SplitMix64).
struct SplitMix64(u64);

impl SplitMix64 {
    fn below(&mut self, end: usize) -> usize {
        self.0 = self.0.wrapping_add(0x9e37_79b9_7f4a_7c15);
        let mixed = (self.0 ^ (self.0 >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
        let mixed = (mixed ^ (mixed >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
        ((mixed ^ (mixed >> 31)) % end as u64) as usize
    }
}

/// A server whose service concatenates all commands.
struct TestServer {
    me: NodeId,
    host: Host<FixedPrimaryReplica, ()>,
    journal: Vec<Record<Text<u8>>>,
    state: Vec<u8>,
    timers: BTreeSet<Timer<()>>,
    todo: VecDeque<Action<FixedPrimaryReplica, ()>>,
    outgoing: Outgoing,
    sent: Vec<(NodeId, Message<Text<Vec<Entry>>>)>,
}

impl TestServer {
    fn on(me: NodeId, journal: Vec<Record<Text<u8>>>, state: Vec<u8>, applied: Mark) -> Self {
        let found = Recovered { records: journal.clone(), applied };
        let host = Host::recover(&Cluster::new(me, 2, ()), found);
        let (timers, todo, outgoing, sent) = Default::default();
        let mut server = Self { me, host, journal, state, timers, todo, outgoing, sent };
        server.with_host(|host, actions| host.start(actions));
        server
    }

    fn with_host(
        &mut self,
        event: impl FnOnce(&mut Host<FixedPrimaryReplica, ()>, &mut Vec<Action<FixedPrimaryReplica, ()>>),
    ) {
        let mut actions = Vec::new();
        event(&mut self.host, &mut actions);
        for action in actions {
            match action {
                Action::Send { to, message } => self.sent.push((to, message)),
                Action::SetTimer { timer, .. } => drop(self.timers.insert(timer)),
                Action::Write(_) | Action::Work(_) => self.todo.push_back(action),
                Action::Disconnect { .. } | Action::CancelTimer(_) | Action::Answer { .. } => {}
            }
        }
    }

    /// Runs the oldest queued job of the journal or the service.
    fn work(&mut self) {
        match self.todo.pop_front() {
            Some(Action::Write(Write::Records { token, records })) => {
                self.journal.extend(records);
                self.with_host(|host, actions| host.durable(token, actions));
            }
            Some(Action::Work(Work::Apply(entries))) => {
                for entry in entries {
                    self.host.check_turn(&entry);
                    self.state.extend(entry.command().into_iter().flat_map(|command| command.data.to_vec()));
                    self.with_host(|host, actions| {
                        assert!(
                            host.applied(entry.mark, Ok(()), actions)
                                .is_none_or(|(.., answer)| answer.is_ok())
                        )
                    });
                }
                let (applied, _) = self.host.marks();
                self.with_host(|host, actions| host.flushed(applied, actions));
            }
            Some(Action::Work(Work::ReadChunk { to, snapshot, offset })) => {
                let (applied, _) = self.host.marks();
                let (offset, is_due) = self.outgoing.plan(snapshot, offset, applied);
                if is_due {
                    self.outgoing.take(applied, self.state.as_slice().into());
                }
                let chunk = self.outgoing.part(offset, 3);
                self.with_host(|host, actions| host.chunk_read(to, chunk, actions));
            }
            Some(Action::Work(Work::Install { token, snapshot, state })) => {
                self.state = state.to_vec();
                self.with_host(|host, actions| {
                    host.replaced(snapshot, actions);
                    host.durable(token, actions);
                    host.tell_applied(actions);
                });
            }
            _ => {}
        }
    }

    fn restart(&mut self) {
        let (_, durable) = self.host.marks();
        *self =
            Self::on(self.me, std::mem::take(&mut self.journal), std::mem::take(&mut self.state), durable);
    }

    fn protocol(&self) -> &FixedPrimaryProtocol {
        self.host.replica().protocol()
    }

    fn log(&self) -> &Log {
        self.host.replica().out.log()
    }
}

/// Sends snapshots to a lagging backup while the log grows. Returns how many chunks were sent.
fn transfer(seed: u64) -> usize {
    let mut random = SplitMix64(seed);
    let mut servers = [PRIMARY, BACKUP].map(|me| TestServer::on(me, Vec::new(), Vec::new(), Mark::ZERO));
    let mut network: Vec<(NodeId, NodeId, Message<_>)> = Vec::new();
    let (mut proposed, mut parts) = (0, 0);
    for _ in 0..20_000 {
        let slot = random.below(2);
        match random.below(100) {
            0..40 => servers[slot].work(),
            // Each message may be lost, may come twice, and may overtake others.
            40..90 if !network.is_empty() => {
                let place = random.below(network.len());
                let (from, to, message) = match random.below(10) {
                    0..2 => network[place].clone(),
                    _ => network.swap_remove(place),
                };
                if random.below(10) >= 3 {
                    servers[to.slot()].with_host(|host, actions| host.message(from, message, actions));
                }
            }
            90..98 => {
                let timers = &mut servers[slot].timers;
                let due = timers.iter().nth(random.below(timers.len().max(1))).copied();
                if let Some(timer) = due.and_then(|timer| timers.take(&timer)) {
                    servers[slot].with_host(|host, actions| host.timer(timer, actions));
                }
            }
            98 if proposed < 60 => {
                proposed += 1;
                let request = RequestId(proposed);
                servers[0]
                    .with_host(|host, actions| host.propose(request, (), command(proposed as u8), actions));
            }
            99 if random.below(20) == 0 => servers[1].restart(),
            _ => {}
        }
        for server in &mut servers {
            let from = server.me;
            parts +=
                server.sent.iter().filter(|(_, message)| matches!(message, Message::Part { .. })).count();
            network.extend(server.sent.drain(..).map(|(to, message)| (from, to, message)));
        }
        let [primary, backup] = &servers;
        assert!(
            primary.state.starts_with(&backup.state),
            "seed {seed}: the backup's state is not a prefix of the primary's"
        );
        let start = primary.log().start().index;
        if proposed == 60 && primary.state.len() == 60 && primary.protocol().arrived >= start {
            assert!(
                backup.state.len() as u64 >= start.0,
                "seed {seed}: the snapshot was acknowledged but not installed"
            );
            assert_eq!(backup.log().start(), backup.protocol().start);
            return parts;
        }
    }
    panic!("seed {seed}: the backup did not catch up");
}

#[test]
fn snapshots_survive_loss_duplication_and_reordering() {
    for seed in 0..200 {
        let parts = transfer(seed);
        // The whole state is 60 bytes in chunks of 3, so at least 20 chunks are sent.
        assert!((20..2000).contains(&parts), "seed {seed}: expected 20 to 1999 snapshot chunks, got {parts}");
    }
}

fn sends(fx: &Effects<FixedPrimaryReplica>) -> Vec<Option<Token>> {
    let after = |effect: &Effect<FixedPrimaryReplica>| match effect {
        Effect::Send { after, .. } => Some(*after),
        _ => None,
    };
    fx.list().iter().filter_map(after).collect()
}

fn written(fx: &Effects<FixedPrimaryReplica>) -> Vec<u64> {
    let records = fx.list().iter().filter_map(|effect| match effect {
        Effect::Persist { records, .. } => Some(records),
        _ => None,
    });
    records.flatten().filter_map(JournalRecord::entry).map(|entry| entry.mark.index.0).collect()
}

fn said(entries: Vec<Entry>) -> Message<Text<Vec<Entry>>> {
    Message::Said { message: Text(entries), size: 0 }
}

#[test]
fn message_is_sent_only_after_earlier_writes_are_durable() {
    let (mut backup, mut fx) = started(BACKUP, Vec::new());
    backup.on_message(PRIMARY, said(vec![entry(1, 1)]), &mut fx);
    assert_eq!(sends(&fx), [Some(Token(1))]);
    fx.clear();
    backup.on_durable(Token(1), &mut fx);
    backup.on_message(PRIMARY, said(Vec::new()), &mut fx);
    assert_eq!(sends(&fx), [None]);
}

#[test]
fn commit_is_delivered_only_after_earlier_writes_are_durable() {
    let (mut primary, mut fx) = started(PRIMARY, Vec::new());
    let is_commit = |effect: &Effect<FixedPrimaryReplica>| matches!(effect, Effect::Commit(_));
    primary.propose(RequestId(1), command(1), &mut fx);
    assert!(!fx.list().iter().any(is_commit));
    assert_eq!(primary.view().commit, Index::ZERO);
    primary.on_durable(Token(1), &mut fx);
    assert!(fx.list().iter().any(is_commit));
    assert_eq!(primary.view().commit, Index(1));
}

#[test]
fn existing_entries_are_not_written_again() {
    let (mut backup, mut fx) = started(BACKUP, vec![Record::Entry(entry(1, 1)), Record::Entry(entry(2, 1))]);
    backup.on_message(PRIMARY, said(vec![entry(1, 1)]), &mut fx);
    assert_eq!((written(&fx), backup.view().last), (vec![], entry(2, 1).mark));
    backup.on_message(PRIMARY, said(vec![entry(1, 1), entry(2, 2), entry(3, 2)]), &mut fx);
    assert_eq!((written(&fx), backup.view().last), (vec![2, 3], entry(3, 2).mark));
}

#[test]
fn read_waits_for_its_log_entry_to_commit() {
    let (mut primary, mut fx) = started(PRIMARY, Vec::new());
    let served = |fx: &Effects<FixedPrimaryReplica>| {
        let at = |effect: &Effect<FixedPrimaryReplica>| match effect {
            Effect::ReadAt { index, .. } => Some(index.0),
            _ => None,
        };
        fx.list().iter().find_map(at)
    };
    primary.read(RequestId(1), &mut fx);
    assert_eq!(served(&fx), None);
    primary.on_durable(Token(1), &mut fx);
    assert_eq!(served(&fx), Some(1));
}

#[test]
fn proposals_are_rejected_after_journal_failure() {
    let (mut primary, mut fx) = started(PRIMARY, Vec::new());
    primary.on_failed(Token(1), &mut fx);
    primary.propose(RequestId(1), command(1), &mut fx);
    assert!(matches!(fx.list(), [Effect::Reject { reason: Rejection::Stopped, .. }]));
}

#[test]
fn identical_replicas_compare_equal_until_one_appends_an_entry() {
    let ((one, _), (mut other, mut fx)) = (started(BACKUP, Vec::new()), started(BACKUP, Vec::new()));
    assert_eq!(one, other);
    other.on_message(PRIMARY, said(vec![entry(1, 1)]), &mut fx);
    assert_ne!(one, other);
}

#[test]
fn read_waits_until_a_quorum_confirms_the_leader() {
    let (mut primary, mut fx) = started(PRIMARY, Vec::new());
    (1..=2).for_each(|request| primary.out.confirm_read(RequestId(request), EPOCH));
    assert!(primary.out.fx.drain().all(|effect| matches!(effect, Effect::Send { to: BACKUP, .. })));
    primary.on_message(BACKUP, Message::Confirmed { epoch: Epoch::ZERO, round: 9 }, &mut fx);
    assert_eq!(
        fx.list(),
        [],
        "a leadership confirmation from another epoch must not allow a read to be served"
    );
    primary.on_message(BACKUP, Message::Confirmed { epoch: EPOCH, round: 1 }, &mut fx);
    assert_eq!(fx.list(), [Effect::ReadAt { request: RequestId(1), index: Index::ZERO }]);

    let (mut backup, mut fx) = started(BACKUP, Vec::new());
    backup.on_message(PRIMARY, Message::Confirm { epoch: Epoch::ZERO, round: 1 }, &mut fx);
    assert_eq!(fx.list(), [], "a backup must not confirm the leadership of an older epoch");
    backup.on_message(PRIMARY, Message::Confirm { epoch: EPOCH, round: 1 }, &mut fx);
    assert!(matches!(fx.list(), [Effect::Send { message: Message::Confirmed { round: 1, .. }, .. }]));
}

#[test]
fn default_read_proposes_nothing_on_a_follower() {
    let (mut backup, _) = started(BACKUP, Vec::new());
    // The adapter makes this call if the protocol sets `READS_AT_FOLLOWERS`.
    backup.protocol().clone().read(RequestId(1), &mut backup.out);
    let reason = Rejection::NotLeader { leader: None };
    assert_eq!(backup.out.fx.list(), [Effect::Reject { request: RequestId(1), reason }]);
}
