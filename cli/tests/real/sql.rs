//! PostgreSQL's clients on a real cluster.

#[path = "../../../sql/tests/generator.rs"]
mod generator;

use std::process::{Command, Stdio};

use contract::NodeId;

use self::generator::{Generator, Query};
use super::{N1, TestCluster, eventually};
use crate::command::CommandOutput;
use crate::tools;

impl TestCluster {
    fn postgres(&self, node: NodeId, program: &str, arguments: &[&str]) -> Command {
        let (mut command, port) = (Command::new(program), self.cluster.address(node).port());
        command
            .args(arguments)
            .env("PGHOST", "127.0.0.1")
            .env("PGPORT", port.to_string())
            .env("PGUSER", "test");
        command.stdout(Stdio::piped()).stderr(Stdio::piped());
        command
    }

    fn shell(&self, node: NodeId, statements: &str) -> CommandOutput {
        self.place.run(&[
            "sql",
            "--json",
            "--addr",
            &self.cluster.address(node).to_string(),
            "-c",
            statements,
        ])
    }
}

fn output(mut command: Command) -> String {
    CommandOutput::from(command.output().expect("the client should start")).exits(0).out
}

#[test]
fn shell_works_on_any_node_and_keys_are_refused() {
    let mut servers = TestCluster::start("sql-shell", 3, "--sql");
    servers.shell(N1, "CREATE TABLE t (a real, b timestamp); INSERT INTO t VALUES (1.5, now())").exits(0);
    assert!(servers.client(N1).call("SET key value").contains("holds SQL tables"));
    servers.cluster.kill(&Vec::from_iter(servers.cluster.nodes()));
    // The folders remember that they hold SQL.
    servers.restart("");
    let found = servers.shell(NodeId(2), "SELECT a, b > '2020-01-01', NULL FROM t").exits(0).json();
    assert_eq!(found["rows"], serde_json::json!([[1.5, true, null]]));
    let error = servers.shell(NodeId(3), "SELECT 'é',\nnope").exits(2).json();
    assert_eq!((&error["error"]["sqlstate"], &error["error"]["line"]), (&"42703".into(), &2.into()));
}

/// `SEEDBED_FUZZ_SECONDS` adds further seeds.
#[test]
#[expect(clippy::disallowed_types, reason = "the clock only ends a long search")]
fn random_statements_give_the_same_answers_in_a_folder_and_on_shards() {
    let seconds = std::env::var("SEEDBED_FUZZ_SECONDS").map_or(Ok(0), |text| text.parse());
    let (seconds, start) =
        (seconds.expect("SEEDBED_FUZZ_SECONDS should be a whole number"), std::time::Instant::now());
    for seed in (0..).take_while(|seed| *seed < 2 || start.elapsed().as_secs() < seconds) {
        let (servers, mut generator) =
            (TestCluster::start("sql-random", 3, "--sql --region-size 2KiB"), Generator::new(seed));
        compare_stores(&servers, &generator.schema(), seed);
        // The last round runs on several regions. A seed with few rows needs more rounds to get there.
        let ends_split = (0..50).any(|_| {
            let is_split = servers.client(N1).call("CLUSTER REGIONS") != "*1";
            compare_stores(&servers, &changes_and_queries(&mut generator), seed);
            is_split
        });
        assert!(ends_split, "seed {seed}");
    }
}

fn changes_and_queries(generator: &mut Generator) -> Vec<String> {
    let mut statements = Vec::new();
    for _ in 0..60 {
        statements.extend([generator.change(), generator.change()]);
        let Query { outputs, from, condition } = generator.query();
        let order = Vec::from_iter((1..=outputs.len()).map(|position| position.to_string())).join(", ");
        let list = outputs.join(", ");
        statements.push(format!("SELECT {list} FROM {from} WHERE {condition} ORDER BY {order} LIMIT 50"));
    }
    statements
}

fn compare_stores(servers: &TestCluster, statements: &[String], seed: u64) {
    let (script, address) = (statements.join(";\n"), servers.cluster.address(N1).to_string());
    let [local, sharded] = [["--data", "local"], ["--addr", &address]].map(|[flag, place]| {
        servers.place.run(&["sql", "--json", "--keep-going", flag, place, "-c", &script]).out
    });
    assert_eq!([&local, &sharded].map(|it| it.lines().count()), [statements.len(); 2], "seed {seed}");
    for ((local, sharded), statement) in local.lines().zip(sharded.lines()).zip(statements) {
        assert_eq!(local, sharded, "seed {seed}: {statement}");
    }
}

#[test]
fn balances_of_pgbench_agree_after_the_leader_is_killed() {
    if !tools::has_postgres() {
        return;
    }
    let mut servers = TestCluster::start("sql-pgbench", 3, "--sql");
    output(servers.postgres(N1, "pgbench", &["--initialize"]));
    // The timestamps come from this leader. The clients use another node, so they keep their connections.
    let leader = servers.leader();
    let other = NodeId(leader.0 % 3 + 1);
    let arguments = ["--client=3", "--transactions=100", "--max-tries=1000", "--protocol=prepared"];
    let bench = servers.postgres(other, "pgbench", &arguments).spawn().expect("pgbench should start");
    let ask = |servers: &TestCluster, query| output(servers.postgres(other, "psql", &["-XAtc", query]));
    let history = "SELECT count(*) FROM pgbench_history";
    eventually("some transactions have committed", || ask(&servers, history).len() > 2);
    servers.cluster.kill(&[leader]);
    CommandOutput::from(bench.wait_with_output().expect("pgbench should end")).exits(0);
    assert_eq!(ask(&servers, history), "300\n");
    let sums = "SELECT sum(abalance) FROM pgbench_accounts UNION SELECT sum(tbalance) FROM pgbench_tellers \
                UNION SELECT sum(bbalance) FROM pgbench_branches UNION SELECT sum(delta) FROM pgbench_history";
    assert_eq!(ask(&servers, sums).lines().count(), 1);
}

#[test]
fn psycopg_passes_values_of_each_type() {
    if !tools::has_psycopg() {
        return;
    }
    let servers = TestCluster::start("sql-psycopg", 3, "--sql");
    let script = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/real/psycopg_session.py");
    assert_eq!(output(servers.postgres(N1, "/usr/bin/python3", &[script])), "ok\n");
}
