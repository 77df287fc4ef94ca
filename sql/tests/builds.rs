//! An index that is built beside running transactions agrees with its table.

use std::cell::Cell;
use std::time::Duration;

use fastrand::Rng;
use futures::future::{join, join_all};
use seedbed_sql::{Session, Settings, SqlState};
use transaction::Database;

use crate::node::{Node, execute, seeds, sorted_lines};

const ROWS: u32 = 40;

/// Writes until the build ends. A transaction may span any number of its states. Returns the number of commits.
async fn write(database: &Database, mut rng: Rng, values: u32, is_built: &Cell<bool>) -> usize {
    let (mut session, mut commits) = (Session::new(database.clone(), Settings::default()), 0);
    while !is_built.get() {
        let (id, value) = (rng.u32(..ROWS), rng.u32(..values));
        let write = match rng.u8(..4) {
            0 => format!("DELETE FROM t WHERE id = {id}"),
            1 => format!("INSERT INTO t VALUES ({id}, {value}) ON CONFLICT (id) DO NOTHING"),
            _ => format!("UPDATE t SET v = {value} WHERE id = {id}"),
        };
        execute(&mut session, "BEGIN ISOLATION LEVEL REPEATABLE READ").await;
        let written = session.execute(&write, &[]).await;
        database.sleep(Duration::from_micros(1 << rng.u8(5..16))).await;
        match written.and(session.execute("COMMIT", &[]).await).map_err(|error| error.state) {
            Ok(_) => commits += 1,
            Err(SqlState::SerializationFailure | SqlState::UniqueViolation) => {}
            Err(state) => panic!("{write}: {state:?}"),
        }
    }
    commits
}

/// Returns whether the index was built.
async fn build_beside_writers(database: Database, seed: u64, kind: &str, values: u32) -> bool {
    let (mut session, is_built) = (Session::new(database.clone(), Settings::default()), Cell::new(false));
    execute(&mut session, "CREATE TABLE t (id integer PRIMARY KEY, v integer)").await;
    let rows = Vec::from_iter((0..ROWS).map(|id| format!("({id}, {id})"))).join(", ");
    execute(&mut session, &format!("INSERT INTO t VALUES {rows}")).await;
    let writers =
        (0..6).map(|writer| write(&database, Rng::with_seed(seed << 8 | writer), values, &is_built));
    let build = async {
        database.sleep(Duration::from_millis(10)).await;
        let built = session.execute(&format!("CREATE {kind} by_v ON t (v)"), &[]).await;
        is_built.set(true);
        built
    };
    let (commits, built) = join(join_all(writers), build).await;
    assert!(commits.iter().sum::<usize>() > 0, "seed {seed}");

    let query = "SELECT id, v FROM t WHERE v >= 0";
    let plan = sorted_lines(&mut session, &format!("EXPLAIN {query}")).await.concat();
    assert_eq!(plan.contains("by_v"), built.is_ok(), "seed {seed}: {plan}");
    let by_index = sorted_lines(&mut session, query).await;
    assert_eq!(by_index, sorted_lines(&mut session, "SELECT id, v FROM t").await, "seed {seed}");
    assert!(
        built.as_ref().err().is_none_or(|it| it.state == SqlState::UniqueViolation),
        "seed {seed}: {built:?}"
    );
    built.is_ok()
}

#[test]
fn index_has_exactly_the_rows_of_its_table() {
    for seed in seeds(150) {
        let node = Node::new(seed);
        assert!(node.run(build_beside_writers(node.database.clone(), seed, "INDEX", ROWS)), "seed {seed}");
    }
}

/// An index with two equal values would lack one of the rows.
#[test]
fn unique_index_is_complete_or_is_dropped() {
    let is_built = |seed| {
        let node = Node::new(seed);
        node.run(build_beside_writers(node.database.clone(), seed, "UNIQUE INDEX", 15 * ROWS))
    };
    let results = Vec::from_iter(seeds(150).map(is_built));
    assert!(results.contains(&true) && results.contains(&false));
}
