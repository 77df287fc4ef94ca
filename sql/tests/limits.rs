//! A statement beyond a limit is refused, and one within the limits fits a stack of 2 MiB.

use seedbed_sql::{STATEMENT_BYTES_MAX, Session, Settings, SqlState};

use crate::node::{Node, execute, lines};

/// Each has a start, a part to repeat, a middle, and a part to repeat as often.
const NESTINGS: [[&str; 4]; 13] = [
    ["SELECT ", "(", "1", ")"],
    ["SELECT ", "- ", "1", ""],
    ["SELECT ", "NOT ", "true", ""],
    ["SELECT ", "", "1", " + 1"],
    ["SELECT ", "", "1", "::integer"],
    ["SELECT ", "abs(", "1", ")"],
    ["SELECT ", "CASE WHEN true THEN ", "1", " END"],
    ["SELECT ", "(SELECT ", "1", ")"],
    ["SELECT 1 WHERE ", "EXISTS (SELECT 1 FROM t WHERE ", "true", ")"],
    ["", "SELECT * FROM (", "SELECT 1", ") x"],
    ["", "WITH w AS (", "SELECT 1", ") SELECT * FROM w"],
    ["", "", "SELECT 1", " UNION SELECT 1"],
    ["SELECT 1 FROM ", "(SELECT 1) AS x, ", "t", ""],
];

/// Rust gives the thread of a test 2 MiB.
#[test]
fn any_nesting_runs_or_is_refused() {
    let node = Node::new(0);
    let mut session = node.session();
    node.run(async move {
        execute(&mut session, "CREATE TABLE t (a integer)").await;
        execute(&mut session, "INSERT INTO t VALUES (1)").await;
        for [start, open, middle, close] in NESTINGS {
            for depth in (10..260).step_by(7).chain([100_000]) {
                let opens = String::from_iter((0..depth).map(|n| open.replace("AS x", &format!("AS x{n}"))));
                let text = format!("{start}{opens}{middle}{}", close.repeat(depth));
                match session.execute(&text, &[]).await {
                    Ok(outcome) => assert!(outcome.count == 1 && depth <= 260, "{open}{close} at {depth}"),
                    Err(error) => assert!(
                        error.state == SqlState::StatementTooComplex && depth > 50,
                        "{open}{close} at {depth}: {error:?}"
                    ),
                }
            }
        }
    });
}

#[test]
fn views_count_towards_the_limits() {
    let node = Node::new(0);
    let mut session = node.session();
    node.run(async move {
        for (name, copies) in [("deep", "a"), ("wide", "a, {} b")] {
            execute(&mut session, &format!("CREATE VIEW {name}0 AS SELECT 1 AS n")).await;
            let mut state = None;
            for n in 0..300 {
                let from = format!("{{}} {copies}").replace("{}", &format!("{name}{n}"));
                let view = format!("CREATE VIEW {name}{} AS SELECT a.n FROM {from}", n + 1);
                state = session.execute(&view, &[]).await.err().map(|error| error.state);
                if state.is_some() {
                    assert_eq!(
                        lines(&execute(&mut session, &format!("SELECT * FROM {name}{}", n - 1)).await),
                        ["1"]
                    );
                    break;
                }
            }
            assert_eq!(state, Some(SqlState::StatementTooComplex), "{name}");
        }
    });
}

#[test]
fn length_and_memory_are_limited() {
    let (node, mut settings) = (Node::new(0), Settings::default());
    settings.memory_bytes_max = 1 << 20;
    let mut session = Session::new(node.database.clone(), settings);
    node.run(async move {
        execute(&mut session, "CREATE TABLE t (a integer)").await;
        let rows = Vec::from_iter((0..500).map(|n| format!("({n})"))).join(", ");
        execute(&mut session, &format!("INSERT INTO t VALUES {rows}")).await;
        // Rows that pass through take no memory.
        assert_eq!(lines(&execute(&mut session, "SELECT count(*) FROM t x, t y").await), ["250000"]);
        for (text, state) in [
            ("SELECT * FROM t x, t y, t z", SqlState::OutOfMemory),
            ("SELECT count(DISTINCT x.a * 500 + y.a) FROM t x, t y", SqlState::OutOfMemory),
            ("SELECT count(*) FROM (SELECT 1 FROM t x, t y GROUP BY x.a, y.a) g", SqlState::OutOfMemory),
            ("INSERT INTO t SELECT x.a FROM t x, t y", SqlState::OutOfMemory),
            (&format!("SELECT 1{}", " ".repeat(STATEMENT_BYTES_MAX)), SqlState::ProgramLimitExceeded),
            (&format!("SELECT 1 AS {}", "a".repeat(64)), SqlState::NameTooLong),
        ] {
            assert_eq!(session.execute(text, &[]).await.err().map(|it| it.state), Some(state), "{text:.80}");
        }
    });
}
