//! The scripts in `testscripts/`. A command is `> STATEMENT`, and a prefix such as `a:` names its session.
//! `UPDATE_GOLDENFILES=1` records the outputs.

use std::collections::BTreeMap;
use std::error::Error;

use goldenscript::{Command, Context, Runner};
use seedbed_sql::Session;

use crate::node::{Node, lines};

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

#[test]
fn scripts_give_their_recorded_output() {
    let folder = std::fs::read_dir(concat!(env!("CARGO_MANIFEST_DIR"), "/testscripts"));
    let files = folder.expect("the folder of scripts should be readable");
    let paths = Vec::from_iter(files.map(|file| file.expect("the folder should list its files").path()));
    assert!(!paths.is_empty());
    for path in paths {
        let mut sessions = Sessions { node: Node::new(0), by_prefix: BTreeMap::new() };
        goldenscript::run(&mut sessions, &path).unwrap_or_else(|error| panic!("{}: {error}", path.display()));
    }
}
