//! Random queries have the same answer by every plan, and agree with their partition into true, false and null
//! (Rigger and Su, "Finding Bugs in Database Systems via Query Partitioning").

use seedbed_sql::{Session, SqlState};

use crate::generator::{Generator, Query};
use crate::node::{Node, execute, lines, seeds, sorted_lines};

const CHANGES: usize = 60;
const QUERIES: usize = 25;

/// One session with all optimisations, one without indexes, and one without the planner.
async fn sessions(mut all: [Session; 3]) -> [Session; 3] {
    execute(&mut all[1], "SET enable_indexscan = off").await;
    execute(&mut all[2], "SET enable_planner = off").await;
    all
}

async fn fill(session: &mut Session, generator: &mut Generator) {
    for table in generator.schema() {
        execute(session, &table).await;
    }
    for _ in 0..CHANGES {
        let change = generator.change();
        if let Err(error) = session.execute(&change, &[]).await {
            let is_expected = matches!(error.state, SqlState::UniqueViolation | SqlState::NotNullViolation);
            assert!(is_expected, "{change}\n{error:?}");
        }
    }
}

/// Returns whether the query has rows.
async fn check(sessions: &mut [Session; 3], generator: &mut Generator) -> bool {
    let Query { outputs, from, condition } = generator.query();
    let list = outputs.join(", ");
    let select = |condition: &str| format!("SELECT {list} FROM {from} WHERE {condition}");
    let parts = [condition.clone(), format!("NOT ({condition})"), format!("({condition}) IS NULL")];
    let union = parts.map(|part| select(&part)).join(" UNION ALL ");
    let whole = sorted_lines(&mut sessions[0], &select("true")).await;
    assert_eq!(sorted_lines(&mut sessions[0], &union).await, whole, "{union}");

    // Each of these sorts by every output, so its order is fixed.
    let direction = generator.pick(&["", " DESC", " NULLS FIRST"]);
    let order =
        Vec::from_iter((1..=outputs.len()).map(|position| format!("{position}{direction}"))).join(", ");
    let (filtered, key) = (select(&condition), &outputs[0]);
    let queries = [
        format!("{filtered} ORDER BY {order}"),
        format!("{filtered} ORDER BY {order} LIMIT 3 OFFSET 1"),
        format!(
            "SELECT k, count(*) FROM (SELECT {key} AS k FROM {from} WHERE {condition}) g GROUP BY k ORDER BY k"
        ),
    ];
    let mut has_rows = false;
    for query in queries {
        let planned = lines(&execute(&mut sessions[0], &query).await);
        for session in &mut sessions[1..] {
            assert_eq!(lines(&execute(session, &query).await), planned, "{query}");
        }
        has_rows |= !planned.is_empty();
    }
    has_rows
}

#[test]
fn random_queries_agree_by_every_plan_and_with_their_partition() {
    let (mut queries, mut with_rows) = (0, 0);
    for seed in seeds(60) {
        println!("seed {seed}");
        let node = Node::new(seed);
        let opened = sessions([(); 3].map(|()| node.session()));
        queries += QUERIES;
        with_rows += node.run(async move {
            let (mut sessions, mut generator, mut with_rows) = (opened.await, Generator::new(seed), 0);
            fill(&mut sessions[0], &mut generator).await;
            for _ in 0..QUERIES {
                with_rows += usize::from(check(&mut sessions, &mut generator).await);
            }
            with_rows
        });
    }
    assert!(with_rows > queries / 3, "only {with_rows} of {queries} queries have rows");
}

/// The words of valid statements are replaced, repeated and dropped.
#[test]
fn sessions_survive_damaged_statements() {
    const WORDS: [&str; 24] = [
        "(",
        ")",
        ",",
        "'",
        "\"",
        "/*",
        "--",
        ";",
        "*",
        ".",
        "::",
        "$1",
        "$0",
        "1e999",
        "NULL",
        "é",
        "\0",
        "SELECT",
        "9223372036854775807",
        "count(*)",
        "DEFAULT",
        "GROUP BY",
        "RETURNING",
        "ON CONFLICT DO NOTHING",
    ];
    let (mut accepted, mut refused) = (0, 0);
    for seed in seeds(20) {
        let node = Node::new(seed);
        let mut session = node.session();
        let results = node.run(async move {
            let (mut generator, mut results) = (Generator::new(seed), Vec::new());
            fill(&mut session, &mut generator).await;
            for _ in 0..500 {
                let Query { outputs, from, condition } = generator.query();
                let query = format!("SELECT {} FROM {from} WHERE {condition}", outputs.join(" , "));
                let valid = if generator.rng.bool() { query } else { generator.change() };
                let mut words = Vec::from_iter(valid.split(' '));
                for _ in 0..generator.rng.u8(1..3) {
                    let (at, own, foreign) =
                        (generator.rng.usize(..words.len()), generator.pick(&words), generator.pick(&WORDS));
                    words[at] = generator.pick(&[own, foreign, ""]);
                }
                let text = words.join(" ");
                println!("seed {seed}: {text}");
                let result = session.execute(&text, &["1".into()]).await;
                assert!(
                    result.as_ref().err().is_none_or(|error| text.is_char_boundary(error.offset)),
                    "{text}"
                );
                results.push(result.is_ok());
            }
            results
        });
        accepted += results.iter().filter(|is_ok| **is_ok).count();
        refused += results.iter().filter(|is_ok| !**is_ok).count();
    }
    assert!(accepted > refused / 50 && refused > accepted, "{accepted} are accepted, and {refused} refused");
}
