//! Transactions under random schedules. Each key holds a list. Clients read lists and append their transaction's
//! number. A request may be lost before or after it takes effect, and may be duplicated at any later time. Clients
//! crash between any two requests, leaders' clocks jump and processes restart. Regions move, and any request of a move
//! may be repeated or late. Garbage is collected.
//!
//! Invariants (snapshot isolation and durability):
//! - A transaction's number appears once in every list that it wrote, or in none.
//! - The number appears if its client saw a commit, and does not if its client saw a rollback.
//! - No list ever loses a number, as it would by a lost update.
//! - A read at a timestamp always returns the same list.
//! - Once all moves have ended, the groups' regions match the scheduler's map.

mod client;

use std::collections::{BTreeMap, BTreeSet};

use contract::{Bug, Bugs, Bytes, GroupId, Time};
use seedbed_protocols::percolator::{
    Content, Op, Region, Ret, SCHEDULER, SchedulerOp, ShardOp, Span, Timestamp,
};

use super::store::TestGroup;
use crate::random::splitmix::Random;
use client::{Transaction, decode};

const GROUPS: u32 = 3;
const KEYS: [&str; 6] = ["a", "c", "h", "n", "s", "x"];
const CLIENTS: usize = 4;
const TURNS: usize = 3000;
/// How long locks are respected, in microseconds.
const TTL: u64 = 300;

/// The description of a broken invariant.
type Violation = String;
type ListsByKey = BTreeMap<Bytes, Vec<u64>>;

struct TestCluster {
    random: Random,
    groups: BTreeMap<GroupId, TestGroup>,
    /// The map as clients know it.
    map: Vec<Region>,
    clock: u64,
    clients: Vec<Option<Transaction>>,
    begun: u64,
    /// Requests that may come again.
    in_flight: Vec<(GroupId, Op)>,
    /// Faults are off.
    faults_off: bool,
    frozen: Vec<(Region, Content)>,
    installed: BTreeSet<(Bytes, u64)>,
    wrote: BTreeMap<u64, BTreeSet<Bytes>>,
    committed: BTreeMap<u64, Timestamp>,
    rolled_back: BTreeSet<u64>,
    seen: BTreeMap<(Bytes, Timestamp), Vec<u64>>,
    audited: ListsByKey,
    // These counters show whether the run exercised region moves, load balancing and garbage collection.
    moves: u64,
    balances: u64,
    collections: u64,
}

impl TestCluster {
    fn new(seed: u64, bug: Option<Bug>) -> Self {
        let span = |start: &str, end: Option<&str>| Span { start: start.into(), end: end.map(Bytes::from) };
        let region = |span, group| Region { span, version: 1, group: GroupId(group), moving_from: None };
        let founding = vec![region(span("", Some("k")), 1), region(span("k", None), 2)];
        let group = |id| (GroupId(id), TestGroup::new(Bugs(bug), GroupId(id), &founding));
        Self {
            random: Random(seed),
            groups: (0..=GROUPS).map(group).collect(),
            map: founding.clone(),
            clock: 0,
            clients: (0..CLIENTS).map(|_| None).collect(),
            begun: 0,
            in_flight: Vec::new(),
            faults_off: false,
            frozen: Vec::new(),
            installed: BTreeSet::new(),
            wrote: BTreeMap::new(),
            committed: BTreeMap::new(),
            rolled_back: BTreeSet::new(),
            seen: BTreeMap::new(),
            audited: KEYS.iter().map(|key| ((*key).into(), Vec::new())).collect(),
            moves: 0,
            balances: 0,
            collections: 0,
        }
    }

    fn key(&mut self) -> Bytes {
        KEYS[self.random.below(KEYS.len())].into()
    }

    /// A request arrives. Its leader's clock may be behind.
    fn arrive(&mut self, group: GroupId, op: &Op) -> Ret {
        let behind = if self.random.percent(10) { self.random.below(400) as u64 } else { 0 };
        let now = Time(self.clock.saturating_sub(behind) * 1000);
        self.groups.get_mut(&group).expect("the group should exist in the test cluster").ask(op, now)
    }

    /// Sends a request; `None`: no answer comes.
    fn send(&mut self, group: GroupId, op: Op) -> Option<Ret> {
        let (lost, unheard) = (self.random.percent(5), self.random.percent(5));
        if !self.faults_off && (lost || unheard || self.random.percent(20)) {
            self.in_flight.push((group, op.clone()));
        }
        if !self.faults_off && lost {
            return None;
        }
        let answer = self.arrive(group, &op);
        (self.faults_off || !unheard).then_some(answer)
    }

    fn timestamp(&mut self) -> Option<Timestamp> {
        match self.send(SCHEDULER, Op::Scheduler(SchedulerOp::Timestamps { count: 1 }))? {
            Ret::Timestamp(timestamp) => Some(timestamp),
            other => panic!("expected a timestamp, got {other}"),
        }
    }

    /// Sends a request to the key's group in the cached map. Returns `None` if no answer comes or the map is stale.
    fn ask(&mut self, key: &[u8], op: ShardOp) -> Option<Ret> {
        let region = self
            .map
            .iter()
            .find(|region| region.span.contains(key))
            .expect("the region map must cover every key");
        let (group, version) = (region.group, region.version);
        let answer = self.send(group, Op::Shard { version, op })?;
        if answer != Ret::NotHere {
            return Some(answer);
        }
        if let Ret::Regions(map) = self.arrive(SCHEDULER, &Op::Scheduler(SchedulerOp::Regions)) {
            self.map = map;
        }
        None
    }

    /// Checks that a read at a timestamp always returns the same list.
    fn check_read(&mut self, key: &Bytes, at: Timestamp, list: Vec<u64>) -> Result<(), Violation> {
        let before = self.seen.entry((key.clone(), at)).or_insert_with(|| list.clone());
        if *before == list { Ok(()) } else { Err(format!("{key} at {at} was {before:?} and is {list:?}")) }
    }

    fn read_again(&mut self) -> Result<(), Violation> {
        if self.seen.is_empty() {
            return Ok(());
        }
        let which = self.random.below(self.seen.len());
        let (key, at) = self
            .seen
            .keys()
            .nth(which)
            .cloned()
            .expect("the random index must be below the number of recorded reads");
        match self.ask(&key, ShardOp::Get { key: key.clone(), at, noted: false }) {
            Some(Ret::Value(value)) => self.check_read(&key, at, decode(value.as_ref())),
            _ => Ok(()),
        }
    }

    /// Sends one request that starts or advances a move, or reports a group's sizes.
    fn advance_moves(&mut self) {
        let due: Vec<Region> =
            self.map_now().into_iter().filter(|region| region.moving_from.is_some()).collect();
        let shard = |version, op| Op::Shard { version, op };
        match (self.random.below(6), due.first().cloned()) {
            (0, _) if !self.faults_off => {
                let (at, to) = (self.key(), GroupId(1 + self.random.below(GROUPS as usize) as u32));
                self.send(SCHEDULER, Op::Scheduler(SchedulerOp::Split { at, to }));
            }
            (1, Some(region)) => {
                let op = ShardOp::Freeze { span: region.span.clone(), version: region.version };
                let from = region.moving_from.expect("a region that is being moved must have a source group");
                if let Some(Ret::Content(content)) = self.send(from, shard(region.version, op)) {
                    self.frozen.push((region, content));
                }
            }
            (2, _) if !self.frozen.is_empty() => {
                // Usually install the most recently frozen region. Sometimes install an older one, to simulate a
                // delayed request.
                let last = self.random.percent(70);
                let which = if last { self.frozen.len() - 1 } else { self.random.below(self.frozen.len()) };
                let (region, content) = self.frozen[which].clone();
                let Region { span, version, group, .. } = region;
                let start = span.start.clone();
                if self.send(group, shard(version, ShardOp::Install { span, version, content }))
                    == Some(Ret::Done)
                {
                    self.installed.insert((start, version));
                }
            }
            (3, Some(region)) if self.installed.contains(&(region.span.start.clone(), region.version)) => {
                let (start, version) = (region.span.start.clone(), region.version);
                let from = region.moving_from.expect("a region that is being moved must have a source group");
                if self.send(SCHEDULER, Op::Scheduler(SchedulerOp::Moved { start, version })).is_some() {
                    self.moves += 1;
                    self.send(from, shard(version, ShardOp::Release { span: region.span, version }));
                }
            }
            (4, _) => {
                let group = GroupId(1 + self.random.below(GROUPS as usize) as u32);
                if let Some(Ret::Held(regions)) = self.send(group, shard(0, ShardOp::Sizes)) {
                    self.send(SCHEDULER, Op::Scheduler(SchedulerOp::Heartbeat { group, regions }));
                }
            }
            (5, _) if !self.faults_off => {
                let tolerance = self.random.below(3) as u64;
                let before = self.map_now();
                self.send(SCHEDULER, Op::Scheduler(SchedulerOp::Balance { tolerance }));
                self.balances += u64::from(self.map_now() != before);
            }
            _ => {}
        }
    }

    /// The map as the scheduler has it.
    fn map_now(&mut self) -> Vec<Region> {
        match self.arrive(SCHEDULER, &Op::Scheduler(SchedulerOp::Regions)) {
            Ret::Regions(regions) => regions,
            other => panic!("expected regions, got {other}"),
        }
    }

    /// Asserts that the groups hold exactly the regions in the map. No move may be in progress.
    fn all_report(&mut self) {
        let mut held = 0;
        for group in (1..=GROUPS).map(GroupId) {
            let sizes = self.arrive(group, &Op::Shard { version: 0, op: ShardOp::Sizes });
            let Ret::Held(regions) = sizes else { panic!("expected region sizes, got {sizes}") };
            held += regions.len();
            let answer = self.arrive(SCHEDULER, &Op::Scheduler(SchedulerOp::Heartbeat { group, regions }));
            assert_eq!(
                answer,
                Ret::Stale(Vec::new()),
                "{group} holds a region that does not match the scheduler's region map"
            );
        }
        assert_eq!(
            held,
            self.map_now().len(),
            "each region in the scheduler's map should be held by exactly one group"
        );
    }

    /// Stops faults and completes all pending moves.
    fn settle(&mut self) {
        self.faults_off = true;
        for _ in 0..1000 {
            if self.map_now().iter().all(|region| region.moving_from.is_none()) {
                self.all_report();
                return;
            }
            self.advance_moves();
        }
        panic!("region moves did not finish within 1000 attempts");
    }

    /// Reads all lists as of a timestamp, resolving any locks.
    fn lists(&mut self, at: Timestamp) -> Result<ListsByKey, Violation> {
        let mut lists = ListsByKey::new();
        for key in KEYS.map(Bytes::from) {
            let list = (0..100).find_map(|_| {
                self.clock += TTL;
                match self.ask(&key, ShardOp::Get { key: key.clone(), at, noted: true })? {
                    Ret::Value(value) => Some(decode(value.as_ref())),
                    Ret::Locked(lock) => {
                        self.resolve_lock(&lock);
                        None
                    }
                    other => panic!("expected a value or a lock, got {other}"),
                }
            });
            lists.insert(key.clone(), list.ok_or_else(|| format!("{key} cannot be read"))?);
        }
        Ok(lists)
    }

    /// Checks the invariants against a fresh snapshot of all lists.
    fn audit(&mut self) -> Result<(), Violation> {
        self.settle();
        let at = self.timestamp().expect("no request is lost while faults are off");
        let lists = self.lists(at)?;
        for (key, list) in &lists {
            self.check_read(key, at, list.clone())?;
            if !list.starts_with(&self.audited[key]) {
                return Err(format!("{key} was {:?} and is {list:?}", self.audited[key]));
            }
            if list.iter().collect::<BTreeSet<_>>().len() != list.len() {
                return Err(format!("{key} holds a number twice: {list:?}"));
            }
        }
        let mut keys_by_number: BTreeMap<u64, BTreeSet<Bytes>> = BTreeMap::new();
        for (key, list) in &lists {
            for number in list {
                keys_by_number.entry(*number).or_default().insert(key.clone());
            }
        }
        for (number, keys) in &keys_by_number {
            if self.wrote[number] != *keys {
                return Err(format!(
                    "transaction {number} appears in {keys:?}, but wrote {:?}",
                    self.wrote[number]
                ));
            }
            if self.rolled_back.contains(number) {
                return Err(format!("transaction {number} was rolled back, but appears in {keys:?}"));
            }
        }
        if let Some((number, commit)) =
            self.committed.iter().find(|(number, _)| !keys_by_number.contains_key(number))
        {
            return Err(format!("transaction {number} committed at {commit}, but appears in no list"));
        }
        self.audited = lists;
        self.faults_off = false;
        Ok(())
    }

    /// Resolves all locks below the safepoint, then collects garbage.
    fn collect(&mut self) -> Result<(), Violation> {
        self.settle();
        let begun = self.clients.iter().flatten().map(|transaction| transaction.start).min();
        let safepoint = match begun {
            Some(start) => start,
            None => self.timestamp().expect("no request is lost while faults are off"),
        };
        for key in KEYS.map(Bytes::from) {
            for _ in 0..100 {
                self.clock += TTL;
                let get = ShardOp::Get { key: key.clone(), at: Timestamp::MAX, noted: false };
                match self.ask(&key, get) {
                    Some(Ret::Locked(lock)) if lock.start < safepoint => {
                        self.resolve_lock(&lock);
                    }
                    Some(_) => break,
                    None => {}
                }
            }
        }
        for group in 1..=GROUPS {
            for _ in 0..20 {
                let collect = Op::Shard { version: 0, op: ShardOp::Collect { safepoint } };
                match self.arrive(GroupId(group), &collect) {
                    Ret::Locked(lock) => {
                        self.resolve_lock(&lock);
                    }
                    _ => {
                        self.collections += 1;
                        break;
                    }
                }
            }
        }
        self.seen.retain(|(_, at), _| *at >= safepoint);
        self.faults_off = false;
        Ok(())
    }

    fn turn(&mut self) -> Result<(), Violation> {
        self.clock += self.random.below(20) as u64;
        match self.random.below(100) {
            0 => return self.audit(),
            1 if self.random.percent(20) => return self.collect(),
            2 => {
                let group = GroupId(self.random.below(GROUPS as usize + 1) as u32);
                self.groups.get_mut(&group).expect("the group should exist in the test cluster").restart();
            }
            3..13 if !self.in_flight.is_empty() => {
                let which = self.random.below(self.in_flight.len());
                let again = self.random.percent(30);
                let (group, op) =
                    if again { self.in_flight[which].clone() } else { self.in_flight.swap_remove(which) };
                self.arrive(group, &op);
            }
            13..20 => self.advance_moves(),
            20..30 => return self.read_again(),
            _ => {
                let client = self.random.below(CLIENTS);
                let Some(mut transaction) = self.clients[client].take().or_else(|| self.begin()) else {
                    return Ok(());
                };
                let over = self.advance(&mut transaction)? == Some(false);
                // Crash the client 1 % of the time, which leaves its transaction unfinished.
                if !over && !self.random.percent(1) {
                    self.clients[client] = Some(transaction);
                }
            }
        }
        Ok(())
    }
}

fn run(seed: u64, bug: Option<Bug>) -> Result<TestCluster, Violation> {
    let mut world = TestCluster::new(seed, bug);
    for _ in 0..TURNS {
        world.turn()?;
    }
    world.audit()?;
    Ok(world)
}

#[test]
fn snapshot_isolation_holds_under_random_schedules() {
    let (mut committed, mut rolled_back, mut moves, mut balances, mut collections) = (0, 0, 0, 0, 0);
    for seed in 0..100 {
        let world = run(seed, None).unwrap_or_else(|violation| panic!("seed {seed}: {violation}"));
        committed += world.committed.len();
        rolled_back += world.rolled_back.len();
        moves += world.moves;
        balances += world.balances;
        collections += world.collections;
    }
    let summary = format!(
        "{committed} committed, {rolled_back} rolled back, {moves} moves, {balances} balances, {collections} collections"
    );
    println!("{summary}");
    assert!(
        committed > 5000 && rolled_back > 1000 && moves > 1000 && balances > 100 && collections > 500,
        "the random runs exercised too little of the protocol: {summary}"
    );
}

/// The first seed with which a planted bug breaks an invariant, and the violation.
fn first_violation(bug: Bug) -> Option<(u64, Violation)> {
    (0..100).find_map(|seed| match std::panic::catch_unwind(|| run(seed, Some(bug))) {
        Ok(Ok(_)) => None,
        Ok(Err(violation)) => Some((seed, violation)),
        Err(_) => Some((seed, "a panic".to_owned())),
    })
}

#[test]
fn planted_bugs_are_found_by_random_schedules() {
    for bug in [
        Bug::LatePrewriteAccepted,
        Bug::RollbackCollapsed,
        Bug::TimestampFallsBack,
        Bug::ReadSkipsLock,
        Bug::EpochNotChecked,
        Bug::OldOwnerWrites,
        Bug::MaxTsNotReplicated,
        Bug::CommitWithoutLock,
        Bug::ConflictIgnored,
        Bug::BalanceIgnoresMoves,
        Bug::SplitKeepsVersion,
        Bug::GivenAwayReported,
        Bug::HeartbeatMustBeNewer,
        Bug::CommitKeepsLock,
        Bug::CommitAtReadMissed,
        Bug::NewestRead,
        Bug::RecordAtStart,
        Bug::OlderLockOverwritten,
        Bug::SecondaryNotLocked,
        Bug::RepeatedCommitRefused,
        Bug::CommitNotLookedFor,
        Bug::ResolveTakesAnyLock,
    ] {
        let (seed, violation) =
            first_violation(bug).unwrap_or_else(|| panic!("no seed exposed the planted bug {bug}"));
        println!("{bug}, seed {seed}: {violation}");
    }
}
