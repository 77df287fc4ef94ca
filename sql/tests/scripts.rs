//! The scripts in `testscripts/`. A command is `> STATEMENT`, and a prefix such as `a:` names its session.
//! `UPDATE_GOLDENFILES=1` records the outputs.

use std::collections::BTreeMap;
use std::error::Error;
use std::path::PathBuf;
use std::time::Duration;

use goldenscript::{Command, Context, Runner};
use seedbed_sql::{Session, audit_tables};
use transaction::{Order, Span};

use crate::node::{Node, lines, seeds};

struct Sessions {
    node: Node,
    by_prefix: BTreeMap<Option<String>, Session>,
}

impl Runner for Sessions {
    type Command = Command;

    fn run(&mut self, command: &Command, context: &Context) -> Result<String, Box<dyn Error>> {
        let mut session = self.by_prefix.remove(&context.prefix).unwrap_or_else(|| self.node.session());
        let text = command.name.clone();
        let (result, session) = self.node.run(async move { (session.execute(&text, &[]).await, session) });
        self.by_prefix.insert(context.prefix.clone(), session);
        Ok(match result {
            Ok(outcome) if outcome.rows.is_empty() => outcome.tag(),
            Ok(outcome) => Vec::from_iter(lines(&outcome).into_iter().filter(|it| !it.is_empty())).join("\n"),
            Err(error) => {
                format!("{} at `{:.16}`: {error}", error.state.code(), &command.name[error.offset..])
            }
        })
    }
}

fn paths() -> Vec<PathBuf> {
    let folder = std::fs::read_dir(concat!(env!("CARGO_MANIFEST_DIR"), "/testscripts"));
    let files = folder.expect("the folder of scripts should be readable");
    let mut paths = Vec::from_iter(files.map(|file| file.expect("the folder should list its files").path()));
    assert!(!paths.is_empty());
    paths.sort();
    paths
}

#[test]
fn scripts_give_their_recorded_output() {
    for path in paths() {
        let mut sessions = Sessions { node: Node::new(0), by_prefix: BTreeMap::new() };
        goldenscript::run(&mut sessions, &path).unwrap_or_else(|error| panic!("{}: {error}", path.display()));
    }
}

/// Some statements get another word of their script, and some come out of order. The store must stay valid.
#[test]
fn tables_survive_damaged_scripts() {
    for (seed, path) in seeds(200).zip(paths().iter().cycle()) {
        let script = std::fs::read_to_string(path).expect("the script should be readable");
        let node = Node::new(seed);
        let mut session = node.session();
        let database = node.database.clone();
        node.run(async move {
            for statement in damaged(&script, seed) {
                println!("seed {seed}: {statement}");
                let _ = session.execute(&statement, &[]).await;
                let mut reader =
                    database.begin(database.now() + Duration::from_secs(9)).await.expect("the store is up");
                let pairs =
                    reader.scan(&Span::all(), Order::Ascending, usize::MAX).await.expect("the store is up");
                assert_eq!(audit_tables(&pairs.into_iter().collect()), Ok(()));
            }
        });
    }
}

fn damaged(script: &str, seed: u64) -> Vec<String> {
    let words_of = |line| Vec::from_iter(str::split_inclusive(line, [' ', '(', ')', ',']));
    let commands =
        script.lines().filter_map(|line| line.split_once("> ").filter(|(prefix, _)| prefix.len() <= 3));
    let statements = Vec::from_iter(commands.map(|(_, statement)| words_of(statement)));
    let all_words = statements.concat();
    let mut rng = fastrand::Rng::with_seed(seed);
    let mut damaged = Vec::new();
    for statement in &statements {
        let mut other = statements[rng.usize(..statements.len())].clone();
        if rng.u8(..4) > 0 {
            let at = rng.usize(..other.len());
            other[at] = all_words[rng.usize(..all_words.len())];
        }
        damaged.extend([statement.concat(), other.concat()]);
    }
    damaged
}
