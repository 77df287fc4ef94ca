//! Transactions on one local engine, on a simulated disk.

use std::cell::Cell;
use std::cmp::Ordering;
use std::collections::BTreeMap;
use std::num::NonZeroUsize;
use std::ops::RangeInclusive;
use std::rc::Rc;
use std::time::Duration;

use contract::{Bug, Bugs, Bytes, Engine, Env, GroupId, NodeId, Seed, Time};
use protocols::percolator::{StoreOp, StoreRet};
use seedbed_transaction::{
    CommitMode, Database, Environment, Error, Field, Isolation, Link, LocalBoxFuture, LocalLink, Options,
    Order, RowFilter, Span, Transaction,
};
use sim::{SimEnv, World, WorldConfig};
use storage::{Lsm, LsmOptions};

const NODE: NodeId = NodeId(1);
const MODES: [CommitMode; 4] =
    [CommitMode::Optimistic, CommitMode::Pessimistic, CommitMode::AsyncCommit, CommitMode::OnePhase];

struct SimEnvironment(SimEnv<()>);

impl Environment for SimEnvironment {
    fn now(&self) -> Time {
        self.0.now()
    }

    fn sleep(&self, duration: Duration) -> LocalBoxFuture<'static, ()> {
        Box::pin(self.0.sleep(duration))
    }

    fn spawn(&self, task: LocalBoxFuture<'static, ()>) {
        self.0.spawn(task);
    }

    fn draw_pause_ms(&self, within: RangeInclusive<u64>) -> u64 {
        *within.end()
    }
}

fn new_world(seed: u64) -> World<()> {
    World::new(&WorldConfig { seed: Seed(seed), nodes: 1, ..WorldConfig::default() })
}

/// Opens the node's store and runs `work` on it. Background tasks may still run when this returns.
fn run(world: &World<()>, options: Options, work: impl AsyncFnOnce(Database) + 'static) {
    let (env, fs, is_done) = (world.env(NODE), world.fs(NODE), Rc::new(Cell::new(false)));
    let done = Rc::clone(&is_done);
    world.env(NODE).spawn(async move {
        let engine = Lsm::open(&fs, "store", &LsmOptions::default()).await.expect("the store should open");
        work(LocalLink::new(Rc::new(SimEnvironment(env)), engine).database(options)).await;
        done.set(true);
    });
    let deadline = world.now() + Duration::from_secs(60);
    while !is_done.get() {
        assert!(world.now() < deadline, "the transactions should end within a simulated minute");
        let until = world.now() + Duration::from_micros(200);
        while world.next(until).is_some() {}
        world.wait_until(until);
    }
}

fn options(change: impl FnOnce(&mut Options)) -> Options {
    let mut options = Options::default();
    change(&mut options);
    options
}

async fn begin(database: &Database) -> Transaction {
    database.begin(database.now() + Duration::from_secs(50)).await.expect("a transaction should begin")
}

async fn write(database: &Database, keys: impl IntoIterator<Item = Bytes>) {
    let mut transaction = begin(database).await;
    keys.into_iter().for_each(|key| transaction.put(key, "old".into()).expect("the pair is small"));
    assert_eq!(transaction.commit().await, Ok(()));
}

fn span(start: &str, end: &str) -> Span {
    Span { start: start.into(), end: Some(end.into()) }
}

async fn scan(transaction: &mut Transaction, span: &Span, order: Order, limit: usize) -> Vec<String> {
    let pairs = transaction.scan(span, order, limit).await.expect("the scan should be answered");
    let text = |bytes: &[u8]| String::from_utf8_lossy(bytes).into_owned();
    pairs.iter().map(|(key, value)| format!("{}={}", text(key), text(value))).collect()
}

#[test]
fn scans_in_both_directions_see_the_snapshot_and_own_writes() {
    let small_pages = options(|options| options.scan_page = 2.try_into().expect("2 is not zero"));
    run(&new_world(1), small_pages, async |database| {
        write(&database, ["a", "b", "c", "e", "f", "h"].map(Bytes::from)).await;
        let mut transaction = begin(&database).await;
        write(&database, ["bb".into()]).await;
        for key in ["c", "d", "g", "z"] {
            transaction.put(key.into(), "new".into()).expect("the pair is small");
        }
        transaction.delete("e".into()).expect("the key is small");
        let mut expected = ["b=old", "c=new", "d=new", "f=old", "g=new"];
        for order in [Order::Ascending, Order::Descending] {
            for limit in 0..=6 {
                let found = scan(&mut transaction, &span("b", "h"), order, limit).await;
                assert_eq!(found, expected[..limit.min(5)], "{order:?}, {limit} at most");
            }
            expected.reverse();
        }
    });
}

/// Two transactions find a span empty, and each inserts another key into it. Checks the second commit.
fn assert_second_insert(options: Options, expected: Result<(), Error>) {
    let mode = options.mode;
    run(&new_world(1), options, async move |database| {
        let (mut first, mut second) = (begin(&database).await, begin(&database).await);
        for (transaction, key) in [(&mut first, "b"), (&mut second, "c")] {
            assert_eq!(scan(transaction, &span("a", "d"), Order::Ascending, 10).await, [""; 0]);
            transaction.put(key.into(), "new".into()).expect("the pair is small");
        }
        assert_eq!(first.commit().await, Ok(()), "{mode:?}");
        assert_eq!(second.commit().await, expected, "{mode:?}");
    });
}

#[test]
fn phantom_aborts_a_serializable_transaction_in_every_commit_mode() {
    for mode in MODES {
        assert_second_insert(options(|options| options.mode = mode), Err(Error::Conflict));
    }
}

#[test]
fn phantom_commits_under_snapshot_isolation_or_without_validation() {
    assert_second_insert(options(|options| options.isolation = Isolation::Snapshot), Ok(()));
    assert_second_insert(options(|options| options.bugs = Bugs(Some(Bug::RangeNotValidated))), Ok(()));
}

#[test]
fn scan_that_reached_its_limit_conflicts_only_up_to_its_last_key() {
    let cases = [
        (Order::Ascending, "b", Err(Error::Conflict)),
        (Order::Ascending, "d", Ok(())),
        (Order::Descending, "b", Ok(())),
        (Order::Descending, "d", Err(Error::Conflict)),
    ];
    for (order, inserted, expected) in cases {
        run(&new_world(1), Options::default(), async move |database| {
            write(&database, ["c".into()]).await;
            let mut transaction = begin(&database).await;
            assert_eq!(scan(&mut transaction, &span("a", "e"), order, 1).await, ["c=old"]);
            write(&database, [inserted.into()]).await;
            transaction.put("z".into(), "new".into()).expect("the pair is small");
            assert_eq!(transaction.commit().await, expected, "{order:?} with {inserted} inserted");
        });
    }
}

fn numbered(number: usize) -> Bytes {
    format!("k{number:06}").into_bytes().into()
}

/// The middle keys have so many versions that one read of the values' range ends before the last key.
#[test]
fn long_scan_returns_the_values_of_its_snapshot() {
    run(&new_world(1), Options::default(), async |database| {
        let mut readers = Vec::new();
        for round in 0..30 {
            let mut transaction = begin(&database).await;
            for number in if round == 0 { 0..200 } else { 80..120 } {
                transaction
                    .put(numbered(number), round.to_string().as_str().into())
                    .expect("the pair is small");
            }
            assert_eq!(transaction.commit().await, Ok(()));
            readers.push(begin(&database).await);
        }
        for (round, mut reader) in readers.into_iter().enumerate() {
            let pair =
                |number| format!("k{number:06}={}", if (80..120).contains(&number) { round } else { 0 });
            let mut expected = Vec::from_iter((0..200).map(pair));
            for order in [Order::Ascending, Order::Descending] {
                assert_eq!(
                    scan(&mut reader, &Span::all(), order, 500).await,
                    expected,
                    "{order:?} in {round}"
                );
                expected.reverse();
            }
        }
    });
}

#[test]
fn reading_ahead_keeps_the_snapshot_and_conflicts_only_on_the_keys_read() {
    for (changed, expected) in [(3000, Ok(())), (3001, Err(Error::Conflict)), (3002, Err(Error::Conflict))] {
        run(&new_world(1), Options::default(), async move |database| {
            write(&database, (0..6000).step_by(2).map(numbered)).await;
            let mut transaction = begin(&database).await;
            write(&database, [numbered(changed)]).await;
            transaction.delete(numbered(4000)).expect("the key is small");
            for number in (0..6000).map(|step| step * 7919 % 6000).filter(|number| *number != 3000) {
                let value = transaction.get_and_read_ahead(&numbered(number), || numbered(5000)).await;
                assert_eq!(value, Ok((number % 2 == 0 && number != 4000).then(|| "old".into())), "{number}");
            }
            assert_eq!(transaction.commit().await, expected);
        });
    }
}

#[test]
fn watched_span_conflicts_at_snapshot_isolation_and_peeked_key_never_does() {
    for (isolation, watches) in [(Isolation::Snapshot, true), (Isolation::Serializable, false)] {
        run(&new_world(1), Options::default(), async move |database| {
            let mut transaction = begin(&database.with_isolation(isolation)).await;
            assert_eq!(transaction.peek(&"b".into()).await, Ok(None));
            if watches {
                transaction.watch(span("a", "c"));
            }
            write(&database, ["b".into()]).await;
            transaction.put("z".into(), "new".into()).expect("the pair is small");
            assert_eq!(transaction.commit().await, if watches { Err(Error::Conflict) } else { Ok(()) });
        });
    }
}

/// Commits `count` keys, loses power, and reads them back.
fn assert_commit_survives_power_loss(seed: u64, mode: CommitMode, count: usize) {
    let (world, options) = (new_world(seed), options(|options| options.mode = mode));
    let keys = move || (0..count).map(numbered);
    run(&world, options.clone(), async move |database| write(&database, keys()).await);
    world.crash(NODE);
    world.restart(NODE);
    run(&world, options, async move |database| {
        let pairs = begin(&database).await.scan(&Span::all(), Order::Ascending, usize::MAX).await;
        let found = pairs.expect("the scan should be answered").into_iter().map(|(key, _)| key);
        assert!(found.eq(keys()), "seed {seed}, {mode:?}: the keys differ from the committed ones");
    });
}

#[test]
fn commit_survives_a_power_loss_in_every_mode() {
    for (seed, mode) in (0..40).zip(MODES.into_iter().cycle()) {
        assert_commit_survives_power_loss(seed, mode, 3);
    }
}

#[test]
fn transaction_of_100_000_keys_survives_a_power_loss_whole() {
    assert_commit_survives_power_loss(1, CommitMode::Optimistic, 100_000);
}

#[test]
fn oversized_write_is_refused_and_leaves_the_transaction_unchanged() {
    run(&new_world(1), options(|options| options.write_bytes_max = 10), async |database| {
        let mut transaction = begin(&database).await;
        assert_eq!(transaction.put("a".into(), "12345".into()), Ok(()));
        assert_eq!(transaction.put("b".into(), "12345".into()), Err(Error::TooLarge));
        assert_eq!(transaction.commit().await, Ok(()));
        let found = scan(&mut begin(&database).await, &Span::all(), Order::Ascending, 10).await;
        assert_eq!(found, ["a=12345"]);
    });
}

fn row(number: i64) -> Bytes {
    Field::Integer(number).append_to(Field::Text("skipped").append_to(Vec::new())).into()
}

fn at_least(least: i64) -> RowFilter {
    let mut filter = RowFilter::default();
    filter.require(1, Ordering::is_ge, Field::Integer(least));
    filter
}

async fn passing(
    transaction: &mut Transaction,
    order: Order,
    limit: usize,
    filter: &RowFilter,
) -> Vec<(Bytes, Bytes)> {
    let (mut rest, mut pairs) = (Some(Span::all()), Vec::new());
    while let Some(span) = rest {
        let size = NonZeroUsize::new(limit).expect("the limit is positive");
        let page = transaction.scan_where(&span, order, size, filter).await.expect("the scan should end");
        assert!(page.pairs.len() <= 2 * limit + 1, "a page has {} pairs", page.pairs.len());
        pairs.extend(page.pairs);
        rest = page.rest;
    }
    pairs
}

#[test]
fn filtered_scan_gives_the_passing_rows_of_store_and_transaction() {
    run(&new_world(1), Options::default(), async |database| {
        let mut transaction = begin(&database).await;
        let mut rows = BTreeMap::from_iter((0..300).map(|number| (numbered(number), number as i64 % 7)));
        rows.iter()
            .for_each(|(key, value)| transaction.put(key.clone(), row(*value)).expect("the row is small"));
        assert_eq!(transaction.commit().await, Ok(()));
        let mut transaction = begin(&database).await;
        for number in (0..300).step_by(5).chain(300..400) {
            let (key, value) = (numbered(number), number as i64 % 6);
            rows.insert(key.clone(), value);
            let written = if value == 0 { transaction.delete(key) } else { transaction.put(key, row(value)) };
            written.expect("the row is small");
        }
        let mut expected =
            Vec::from_iter(rows.into_iter().filter(|it| it.1 >= 4).map(|(key, it)| (key, row(it))));
        for order in [Order::Ascending, Order::Descending] {
            for limit in [1, 7, 100, 1000] {
                assert_eq!(
                    passing(&mut transaction, order, limit, &at_least(4)).await,
                    expected,
                    "{order:?}, {limit}"
                );
            }
            expected.reverse();
        }
    });
}

/// Counts the requests to a store.
struct CountingLink(Database, Cell<u32>);

impl Link for CountingLink {
    fn ask(&self, group: GroupId, op: StoreOp, timeout: Duration) -> LocalBoxFuture<'_, Option<StoreRet>> {
        self.1.update(|count| count + 1);
        Box::pin(async move { self.0.ask_group(group, op, self.0.now() + timeout).await.ok() })
    }
}

#[test]
fn repeated_scan_sends_no_request_and_sees_own_writes() {
    let world = new_world(1);
    let env = Rc::new(SimEnvironment(world.env(NODE)));
    run(&world, Options::default(), async |store| {
        let mut transaction = begin(&store).await;
        (0..9).for_each(|it| transaction.put(numbered(it), row(it as i64)).expect("the row is small"));
        assert_eq!(transaction.commit().await, Ok(()));
        let link = Rc::new(CountingLink(store.clone(), Cell::new(0)));
        let database = Database::new(env, Rc::clone(&link) as _, store.regions(), Options::default());
        let (mut transaction, mut requests) = (begin(&database).await, Vec::new());
        for deleted in 0..4 {
            link.1.set(0);
            for (order, least) in [(Order::Ascending, 4), (Order::Descending, 4), (Order::Ascending, 5)] {
                let mut expected =
                    Vec::from_iter((least..9 - deleted).map(|it| (numbered(it), row(it as i64))));
                if order == Order::Descending {
                    expected.reverse();
                }
                assert_eq!(passing(&mut transaction, order, 5, &at_least(least as i64)).await, expected);
            }
            transaction.delete(numbered(8 - deleted)).expect("the key is small");
            requests.push(link.1.get());
        }
        assert_eq!(requests, [6, 6, 0, 0]);
    });
}

#[test]
fn row_that_comes_to_pass_a_filter_is_a_conflict() {
    for (bug, expected) in [(None, Err(Error::Conflict)), (Some(Bug::FilteredPhantom), Ok(()))] {
        let options =
            options(|options| (options.isolation, options.bugs) = (Isolation::Serializable, Bugs(bug)));
        run(&new_world(1), options, async move |database| {
            let [mut reader, mut writer] = [begin(&database).await, begin(&database).await];
            assert_eq!(passing(&mut reader, Order::Ascending, 10, &at_least(4)).await, []);
            writer.put("a".into(), row(4)).expect("the row is small");
            assert_eq!(writer.commit().await, Ok(()));
            reader.put("b".into(), row(0)).expect("the row is small");
            assert_eq!(reader.commit().await, expected);
        });
    }
}
