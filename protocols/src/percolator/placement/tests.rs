//! The scheduler's decisions, after TinyKV's tests of `balance-region` and of region heartbeats (project 3C).

use contract::Control;

use super::*;

/// Servers that carry out each order at once. The lowest live voter of a group leads it, until a transfer.
struct Servers {
    layout: Layout,
    groups: Vec<ReplicaReport>,
    up: BTreeSet<NodeId>,
    /// The changes of membership so far.
    changes: Vec<String>,
}

impl Servers {
    fn new(servers: u16, bytes: &[u64]) -> Self {
        let layout = Layout::new(servers, bytes.len() as u32, 3);
        let group = |((group, members, _), bytes): ((GroupId, &Membership, u64), &u64)| {
            let mut report = ReplicaReport::default();
            (report.group, report.bytes, report.leads) = (group, Some(*bytes), Some(Epoch(1)));
            report.replica = *members.voters.first().expect("a group has voters");
            report.applied.members = members.clone();
            report
        };
        let groups = layout.groups().zip(bytes).map(group).collect();
        Self { layout, groups, up: (1..=servers).map(NodeId).collect(), changes: Vec::new() }
    }

    fn heartbeat(&self, server: NodeId) -> Heartbeat {
        let report = |assignment: &Assignment| {
            let mut report = self.groups[assignment.group.0 as usize].clone();
            report.leads = report.leads.filter(|_| report.replica == assignment.replica);
            (report.replica, report.durable) = (assignment.replica, report.applied.since);
            report
        };
        Heartbeat::new(server, self.layout.roster(server).replicas.iter().map(report).collect())
    }

    fn run(&mut self, rounds: usize) {
        for server in Vec::from_iter(self.up.iter().copied()).repeat(rounds) {
            for step in self.layout.on_heartbeat(&self.heartbeat(server), Bugs::NONE).steps {
                let group = &mut self.groups[step.group.0 as usize];
                match step.control {
                    Control::Transfer { to } => {
                        (group.replica, group.leads) = (to, group.leads.map(Epoch::next))
                    }
                    Control::Reconfigure { to } => {
                        self.changes.push(format!("{} {to}", step.group));
                        group.applied = AppliedMembership::new(step.since.next(), to);
                    }
                    other => panic!("unexpected step {other}"),
                }
            }
        }
    }

    fn replicas(&self) -> Vec<usize> {
        self.up.iter().map(|server| self.layout.roster(*server).replicas.len()).collect()
    }
}

#[test]
fn dead_voter_is_replaced_through_a_learner() {
    let mut servers = Servers::new(4, &[0]);
    servers.run(1);
    servers.up.remove(&NodeId(3));
    servers.run(3);
    assert_eq!(servers.changes, [""; 0], "a short silence moves nothing");
    servers.run(9);
    assert_eq!(servers.changes, ["g0 n1,n2,n3 learners n4", "g0 n1,n2,n3,n4", "g0 n1,n2,n4"]);
    assert_eq!(servers.layout.roster(NodeId(3)).replicas, []);
}

#[test]
fn server_joins_a_group_again_under_a_new_id() {
    let mut servers = Servers::new(4, &[0]);
    servers.up.remove(&NodeId(3));
    servers.run(12);
    servers.up = [1, 3, 4].map(NodeId).into();
    servers.run(12);
    assert_eq!(servers.changes.last().map(String::as_str), Some("g0 n1,n4,n103"));
}

#[test]
fn group_keeps_a_dead_voter_while_no_other_server_is_free() {
    let mut servers = Servers::new(3, &[0]);
    servers.up.remove(&NodeId(3));
    servers.run(20);
    assert_eq!(servers.changes, [""; 0]);
}

#[test]
fn new_servers_take_an_even_share_of_replicas_and_leaders() {
    let mut servers = Servers::new(3, &[1000; 12]);
    servers.up.extend([4, 5, 6].map(NodeId));
    servers.run(200);
    assert_eq!(servers.replicas(), [6; 6]);
    let led = |server: &NodeId| servers.groups.iter().filter(|it| server_of(it.replica) == *server).count();
    assert!(servers.up.iter().map(led).all(|led| (1..=3).contains(&led)));
    let before = servers.changes.len();
    servers.run(50);
    assert_eq!(servers.changes.len(), before, "an even layout stays");
}

#[test]
fn balance_weighs_bytes_and_makes_no_move_that_only_shifts_the_gap() {
    let mut servers = Servers::new(6, &[0, 1 << 20, 0, 0]);
    servers.run(200);
    assert_eq!(servers.replicas(), [3, 3, 3, 1, 1, 1]);
    assert!(servers.changes.iter().all(|change| !change.starts_with("g1")), "{:?}", servers.changes);
}

#[test]
fn scheduler_is_not_moved_for_balance() {
    let mut servers = Servers::new(6, &[0, 0, 1 << 20]);
    servers.run(50);
    assert_eq!(servers.changes, [""; 0]);
}

#[test]
fn drained_server_hands_over_and_ends_empty() {
    let mut servers = Servers::new(4, &[0; 4]);
    servers.layout.drain(NodeId(1));
    servers.run(40);
    assert_eq!(servers.replicas(), [0, 4, 4, 4]);
}

#[test]
fn delayed_heartbeat_brings_no_old_membership_back() {
    let mut servers = Servers::new(4, &[0]);
    let old = servers.heartbeat(NodeId(1));
    servers.layout.drain(NodeId(1));
    servers.run(12);
    let before = servers.layout.groups.clone();
    assert_eq!(servers.layout.on_heartbeat(&old, Bugs::NONE).steps, []);
    assert_eq!(servers.layout.groups, before);
}

/// Founds a spare group on n4, n5 and n6, of which `dead` have just died.
fn with_spare(dead: &[u16]) -> Servers {
    let mut servers = Servers::new(7, &[0]);
    servers.run(1);
    dead.iter().for_each(|server| _ = servers.up.remove(&NodeId(*server)));
    assert_eq!(servers.layout.ready_spare(), None);
    let mut report = ReplicaReport::default();
    (report.group, report.replica, report.leads) = (GroupId(1), NodeId(4), Some(Epoch(1)));
    report.applied.members = Membership::of([4, 5, 6].map(NodeId));
    servers.groups.push(report);
    servers
}

#[test]
fn spare_takes_no_region_until_its_dead_founder_is_replaced() {
    let mut servers = with_spare(&[6]);
    servers.run(2);
    assert_eq!(servers.layout.ready_spare(), None);
    servers.run(12);
    assert_eq!(servers.layout.ready_spare(), Some(GroupId(1)));
}

#[test]
fn spare_without_a_quorum_is_abandoned_for_another() {
    let mut servers = with_spare(&[5, 6]);
    servers.run(8);
    assert_eq!(servers.layout.roster(NodeId(4)).replicas, []);
    servers.layout.ready_spare();
    assert_eq!(servers.layout.spare, Some(GroupId(2)));
}
