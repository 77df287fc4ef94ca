//! Each monitor reports violations of its invariant, and nothing else.

use contract::{
    Command, Effect, Entry, Epoch, Index, Mark, Membership, NodeId, Payload, Role, Time, Token, View,
};
use protocols::raft::{Raft, Record, Start};
use protocols::{MultiPaxos, multi_paxos};
use seedbed_testbed::monitor::{Monitor, by_name};

const N1: NodeId = NodeId(1);
const N2: NodeId = NodeId(2);

fn monitor(name: &str) -> Box<dyn Monitor<Raft>> {
    by_name(name, 3).expect("the monitor should be registered")
}

fn view(role: Role, epoch: u64, commit: u64) -> View {
    View { role, epoch: Epoch(epoch), leader: None, last: Mark::ZERO, commit: Index(commit), broken: None }
}

fn entry(epoch: u64, index: u64, data: &str) -> Entry {
    let command = Command { proposed_at: Time::ZERO, data: data.into() };
    Entry { mark: Mark { epoch: Epoch(epoch), index: Index(index) }, payload: Payload::Command(command) }
}

fn wrote(entries: &[Entry]) -> [Effect<Raft>; 1] {
    [Effect::Persist { token: Token(1), records: entries.iter().cloned().map(Record::Entry).collect() }]
}

#[test]
fn two_leaders_in_one_term_are_reported() {
    let mut monitor = monitor("one-leader-per-term");
    let (candidate, leader) = (view(Role::Candidate, 3, 0), view(Role::Leader, 3, 0));
    assert_eq!(monitor.stepped(N1, &candidate, &leader, &[]), Ok(()));
    assert_eq!(monitor.stepped(N1, &leader, &leader, &[]), Ok(()));
    assert_eq!(monitor.stepped(N2, &candidate, &view(Role::Leader, 4, 0), &[]), Ok(()));
    let broken = monitor.stepped(N2, &candidate, &leader, &[]);
    assert_eq!(broken, Err("n2 became leader of e3, which n1 already led".to_owned()));
}

#[test]
fn decreasing_commit_index_is_reported() {
    let mut monitor = monitor("commit-monotonic");
    let (at_5, at_4) = (view(Role::Follower, 1, 5), view(Role::Follower, 1, 4));
    assert_eq!(monitor.stepped(N1, &at_4, &at_5, &[]), Ok(()));
    assert_eq!(
        monitor.stepped(N1, &at_5, &at_4, &[]),
        Err("the commit index of n1 went back from 5 to 4".to_owned())
    );
}

#[test]
fn violation_seen_by_a_replica_is_reported() {
    let mut monitor = monitor("protocol-laws");
    let fine = view(Role::Follower, 1, 0);
    assert_eq!(monitor.stepped(N1, &fine, &fine, &[]), Ok(()));
    let saw = View { broken: Some("leader completeness"), ..fine };
    assert_eq!(
        monitor.stepped(N1, &fine, &saw, &[]),
        Err("n1 received input that violates leader completeness".to_owned())
    );
}

#[test]
fn different_entries_applied_at_one_index_are_reported() {
    let mut monitor = monitor("state-machine-safety");
    assert_eq!(monitor.applied(N1, &entry(1, 1, "a")), Ok(()));
    assert_eq!(monitor.applied(N2, &entry(1, 1, "a")), Ok(()));
    assert!(
        monitor.applied(N2, &entry(1, 1, "b")).is_err(),
        "a different command at index 1 should be reported"
    );
    assert!(
        monitor.applied(N2, &entry(2, 1, "a")).is_err(),
        "a different term at index 1 should be reported"
    );
    assert!(
        monitor.installed(N2, Mark { epoch: Epoch(2), index: Index(1) }).is_err(),
        "a snapshot with a different term should be reported"
    );
}

#[test]
fn log_matching_violations_are_reported() {
    let mut monitor = monitor("log-matching");
    let still = view(Role::Follower, 1, 0);
    let mut step = |node, entries: &[Entry]| monitor.stepped(node, &still, &still, &wrote(entries));
    assert_eq!(step(N1, &[entry(1, 1, "a"), entry(2, 2, "b")]), Ok(()));
    assert_eq!(
        step(N2, &[entry(1, 1, "a"), entry(1, 2, "c")]),
        Ok(()),
        "different entries at one index should be allowed if their terms differ"
    );
    assert_eq!(step(N2, &[entry(2, 2, "b")]), Ok(()), "overwriting a conflicting entry should be allowed");
    assert!(
        step(N2, &[entry(2, 2, "x")]).is_err(),
        "different commands with the same index and term should be reported"
    );
    assert!(
        step(NodeId(3), &[entry(3, 1, "z"), entry(2, 2, "b")]).is_err(),
        "logs that share an entry but differ before it should be reported"
    );
    assert!(step(NodeId(3), &[entry(3, 9, "z")]).is_err(), "a gap in a log should be reported");
}

#[test]
fn log_matching_rebuilds_the_log_after_a_restart() {
    let mut monitor = monitor("log-matching");
    let still = view(Role::Follower, 1, 0);
    let first = [entry(1, 1, "a"), entry(1, 2, "b")];
    assert_eq!(monitor.stepped(N1, &still, &still, &wrote(&first)), Ok(()));
    // The node restarts with only entry 1, because entry 2 was not durable. Its next write must be at index 2.
    let kept = [Record::Entry(first[0].clone())];
    assert_eq!(monitor.started(N1, &still, &kept), Ok(()));
    assert_eq!(monitor.stepped(N1, &still, &still, &wrote(&[entry(2, 2, "c")])), Ok(()));
    assert!(monitor.stepped(N1, &still, &still, &wrote(&[entry(2, 4, "d")])).is_err());
    // A recovered log can start after index 1 if old segments were deleted.
    let later = [Record::Entry(entry(2, 2, "c"))];
    assert_eq!(monitor.started(N2, &still, &later), Ok(()));
    assert_eq!(monitor.stepped(N2, &still, &still, &wrote(&[entry(2, 3, "d")])), Ok(()));
    // The recovered log starts at index 7. A compaction record comes after entry 7 and gives the term of entry 6.
    let told = [
        Record::Entry(entry(4, 7, "x")),
        Record::Compacted(Start {
            mark: Mark { epoch: Epoch(1), index: Index(6) },
            membership: Membership::of([1, 2, 3].map(NodeId)),
            served: true,
        }),
        Record::Entry(entry(4, 8, "y")),
    ];
    assert_eq!(monitor.started(NodeId(3), &still, &told), Ok(()));
    // The recovered journal holds entry 9 and then entry 7. Writing entry 7 removed all higher entries, so the log ends
    // at index 7.
    let replaced = [Record::Entry(entry(1, 9, "x")), Record::Entry(entry(2, 7, "y"))];
    assert_eq!(monitor.started(N1, &still, &replaced), Ok(()));
    assert_eq!(monitor.stepped(N1, &still, &still, &wrote(&[entry(2, 8, "z")])), Ok(()));
    assert!(monitor.stepped(N1, &still, &still, &wrote(&[entry(2, 10, "w")])).is_err());
}

#[test]
fn acceptor_breaking_its_promise_is_reported() {
    use multi_paxos::Record;
    let mut monitor = by_name::<MultiPaxos>("promises-kept", 3).expect("the monitor should be registered");
    let still = view(Role::Follower, 1, 0);
    let promise = |ballot| Record::Promise { ballot: Epoch(ballot) };
    let accepted = |ballot, slot, data| Record::Accepted(entry(ballot, slot, data));
    let mut wrote = |node, records: &[Record]| {
        let effect = Effect::Persist { token: Token(1), records: records.to_vec() };
        monitor.stepped(node, &still, &still, &[effect])
    };
    assert_eq!(wrote(N1, &[promise(5), accepted(5, 1, "a"), accepted(7, 2, "b")]), Ok(()));
    let broken = wrote(N1, &[accepted(6, 3, "c")]);
    assert_eq!(
        broken,
        Err("n1 accepted 3@e6, below its promise of e7".to_owned()),
        "accepting at a ballot should count as promising it"
    );
    let broken = wrote(N1, &[promise(6)]);
    assert_eq!(broken, Err("n1 took its promise of e7 back for e6".to_owned()));

    assert_eq!(
        wrote(N2, &[accepted(5, 1, "a"), accepted(6, 1, "x")]),
        Ok(()),
        "different ballots may propose different values"
    );
    let broken = wrote(NodeId(3), &[accepted(5, 1, "z")]);
    assert_eq!(broken, Err("n3 and n1 accepted different values at 1@e5".to_owned()));
}

#[test]
fn restarted_acceptor_is_bound_only_by_its_durable_promises() {
    use multi_paxos::Record;
    let mut monitor = by_name::<MultiPaxos>("promises-kept", 3).expect("the monitor should be registered");
    let still = view(Role::Follower, 1, 0);
    let accepts = |ballot| {
        let records = vec![Record::Accepted(entry(ballot, 9, "v"))];
        [Effect::Persist { token: Token(1), records }]
    };
    let durable = [Record::Promise { ballot: Epoch(5) }];
    assert_eq!(monitor.stepped(N1, &still, &still, &accepts(8)), Ok(()));
    assert_eq!(
        monitor.started(N1, &still, &durable),
        Ok(()),
        "losing a promise that was never durable should be allowed"
    );
    assert_eq!(monitor.stepped(N1, &still, &still, &accepts(6)), Ok(()));
    assert_eq!(monitor.started(N1, &still, &durable), Ok(()));
    assert!(monitor.stepped(N1, &still, &still, &accepts(4)).is_err());
}

#[test]
fn monitor_is_unavailable_for_a_protocol_it_does_not_apply_to() {
    assert!(by_name::<Raft>("promises-kept", 3).is_none());
    assert!(by_name::<MultiPaxos>("log-matching", 3).is_none());
}

#[test]
fn leader_missing_a_committed_entry_is_reported() {
    let mut monitor = monitor("primary-integrity");
    let still = view(Role::Follower, 1, 0);
    let first = [entry(1, 1, "a"), entry(1, 2, "b")];
    for node in [N1, N2] {
        assert_eq!(monitor.stepped(node, &still, &still, &wrote(&first[..1])), Ok(()));
    }
    assert_eq!(monitor.stepped(N1, &still, &still, &wrote(&first[1..])), Ok(()));
    assert_eq!(monitor.stepped(N1, &still, &still, &[Effect::Commit(first.to_vec())]), Ok(()));
    let leads = |epoch| view(Role::Leader, epoch, 0);
    assert_eq!(
        monitor.stepped(N1, &still, &leads(2), &wrote(&[entry(2, 3, "c")])),
        Ok(()),
        "a leader with both committed entries should pass"
    );
    let broken = monitor.stepped(N2, &still, &leads(3), &wrote(&[entry(3, 2, "d")]));
    assert_eq!(broken, Err("n2 leads e3 and lacks the entry 2@e1, which is committed".to_owned()));
    // Now reverse the order. Node 3 becomes leader first. The monitor then sees a commit of entries that node 3 lacks.
    let mut monitor = self::monitor("primary-integrity");
    assert_eq!(monitor.stepped(NodeId(3), &still, &leads(3), &wrote(&[entry(3, 1, "x")])), Ok(()));
    let later = view(Role::Follower, 4, 0);
    assert_eq!(
        monitor.stepped(N2, &still, &later, &[Effect::Commit(first.to_vec())]),
        Ok(()),
        "a leader may lack entries that are committed in a later term"
    );
    assert!(monitor.stepped(N1, &still, &still, &[Effect::Commit(first.to_vec())]).is_err());
}
