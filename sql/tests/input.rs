//! The text of parameters and scripts stays text.

use seedbed_sql::{Script, Value};

use crate::node::{Node, lines};

#[test]
fn parameters_stay_values() {
    let node = Node::new(0);
    let mut session = node.session();
    let parameters = [Value::from("'); DROP TABLE t; --"), Value::from("41"), Value::Null];
    let outcome = node.run(async move { session.execute("SELECT $1, $2 + 1, $3", &parameters).await });
    assert_eq!(outcome.map(|it| lines(&it)), Ok(vec!["'); DROP TABLE t; --|42|NULL".to_owned()]));
}

#[test]
fn script_ends_a_statement_only_at_a_bare_semicolon() {
    let (mut script, mut statements) = (Script::default(), Vec::new());
    for line in ["a ';", ";' \";\" /* ;", "; */ -- ;", "; b; c"] {
        script.push_line(line);
        statements.extend(std::iter::from_fn(|| script.next_statement().map(str::to_owned)));
    }
    assert_eq!(statements, ["a ';\n;' \";\" /* ;\n; */ -- ;\n;", " b;"]);
    assert_eq!(script.rest(), " c\n");
}
