//! PostgreSQL's protocol, message by message. `cli/tests/real/sql.rs` has real clients.

use bytes::BytesMut;
use fastrand::Rng;
use pgwire::messages::copy::{CopyData, CopyDone};
use pgwire::messages::extendedquery::{Bind, Describe, Execute, Parse, Sync};
use pgwire::messages::simplequery::Query;
use pgwire::messages::startup::Startup;
use pgwire::messages::{DecodeContext, Message, PgWireBackendMessage as Reply};
use seedbed_sql::{Connection, Next};

use crate::node::{Node, seeds};

fn bytes(message: impl Message) -> Vec<u8> {
    let mut bytes = BytesMut::new();
    message.encode(&mut bytes).expect("the message is small");
    bytes.into()
}

fn startup() -> Vec<u8> {
    let mut startup = Startup::new();
    startup.parameters.insert("user".to_owned(), "test".to_owned());
    bytes(startup)
}

fn query(text: &str) -> Vec<u8> {
    bytes(Query::new(text.to_owned()))
}

fn parse(text: &str) -> Vec<u8> {
    bytes(Parse::new(None, text.to_owned(), Vec::new()))
}

/// Parameters and results are binary.
fn bind(parameters: &[&[u8]]) -> Vec<u8> {
    bytes(Bind::new(
        None,
        None,
        vec![1],
        parameters.iter().map(|it| Some(it.to_vec().into())).collect(),
        vec![1],
    ))
}

fn execute(rows_max: i32) -> Vec<u8> {
    bytes(Execute::new(None, rows_max))
}

fn data(text: &[u8]) -> Vec<u8> {
    bytes(CopyData::new(text.to_vec().into()))
}

fn summary(reply: Reply) -> Option<String> {
    Some(match reply {
        Reply::CommandComplete(complete) => complete.tag,
        Reply::DataRow(row) => row.data[4..].escape_ascii().to_string(),
        Reply::ParameterDescription(description) => format!("{:?}", description.types),
        Reply::ReadyForQuery(ready) => format!("{:?}", ready.status),
        Reply::ErrorResponse(error) => {
            let fields = error.fields.into_iter().filter(|field| b"CP".contains(&field.0));
            Vec::from_iter(fields.map(|field| field.1)).join("@")
        }
        Reply::PortalSuspended(_) => "suspended".to_owned(),
        Reply::EmptyQueryResponse(_) => "empty".to_owned(),
        _ => return None,
    })
}

/// Sends the bytes in pieces, and lists the replies. The first value of a row lacks its length.
async fn exchange(connection: &mut Connection, messages: &[Vec<u8>]) -> String {
    let (input, mut output, mut next) = (messages.concat(), BytesMut::new(), Next::Read);
    let mut pieces = input.chunks(7);
    while next != Next::Close {
        if next == Next::Read {
            let Some(piece) = pieces.next() else { break };
            connection.receive(piece);
        }
        let bytes;
        (bytes, next) = connection.advance().await;
        output.extend(bytes);
    }
    let context = DecodeContext::default();
    let replies =
        std::iter::from_fn(|| Reply::decode(&mut output, &context).expect("each reply should decode"));
    let closed = (next == Next::Close).then(|| "closed".to_owned());
    Vec::from_iter(replies.filter_map(summary).chain(closed)).join(", ")
}

/// Runs the steps on one connection, and compares the replies to each.
fn assert_replies(steps: Vec<(Vec<Vec<u8>>, &'static str)>) {
    let node = Node::new(0);
    let mut connection = Connection::new(node.session());
    node.run(async move {
        let first = [startup(), query("CREATE TABLE t (id integer PRIMARY KEY, word text)")];
        assert_eq!(exchange(&mut connection, &first).await, "Idle, CREATE TABLE, Idle");
        for (messages, expected) in steps {
            assert_eq!(exchange(&mut connection, &messages).await, expected);
        }
    });
}

#[test]
fn statements_of_a_query_form_one_transaction() {
    assert_replies(vec![
        (vec![query("INSERT INTO t VALUES (1, 'é');; SELECT x; SELECT 1")], "INSERT 0 1, 42703@40, Idle"),
        (
            vec![query("INSERT INTO t VALUES (1); COMMIT; INSERT INTO t VALUES (1)")],
            "INSERT 0 1, COMMIT, 23505@47, Idle",
        ),
        (vec![query("SELECT count(*) FROM t; -- end"), query(" ; ")], "1, SELECT 1, Idle, empty, Idle"),
        (
            vec![query("BEGIN"), query("'"), query("COMMIT")],
            "BEGIN, Transaction, 42601@1, Error, ROLLBACK, Idle",
        ),
        (vec![b"Q\0\0\0\x06\xff\0".to_vec()], "22021, closed"),
    ]);
    assert_replies(vec![(vec![b"Q\x01\0\0\0".to_vec()], "54000, closed")]);
}

#[test]
fn extended_protocol_infers_types_and_pages_rows() {
    let (sync, describe) = (|| bytes(Sync::new()), || bytes(Describe::new(b'S', None)));
    let insert = |id: u8| [bind(&[&[0, id], b"w"]), execute(0)].concat();
    let select = "SELECT word || id FROM t WHERE id > $1 AND $3 AND now() >= $4 ORDER BY id LIMIT $2";
    assert_replies(vec![
        (vec![parse("INSERT INTO t VALUES ($1, $2)"), describe(), sync()], "[20, 25], Idle"),
        // An error undoes all since the last `Sync`, and discards all before the next.
        (vec![insert(9), insert(9), insert(8), sync()], "INSERT 0 1, 23505@13, Idle"),
        (vec![insert(9), bind(&[b"odd", b""]), sync()], "INSERT 0 1, 22P03, Idle"),
        (vec![insert(1), insert(2), sync()], "INSERT 0 1, INSERT 0 1, Idle"),
        (vec![parse(select), describe()], "[20, 20, 16, 1114]"),
        (
            vec![
                bind(&[&[0; 8], &[0, 5], &[1], &(-10_i64.pow(15)).to_be_bytes()]),
                execute(1),
                execute(1),
                sync(),
            ],
            "w1, suspended, w2, SELECT 2, Idle",
        ),
        (vec![execute(0), sync()], "34000, Idle"),
        (vec![parse("SELECT * FROM t"), sync()], "Idle"),
        (vec![query("DROP TABLE t; CREATE TABLE t (id real)")], "DROP TABLE, CREATE TABLE, Idle"),
        (vec![bind(&[]), execute(0), sync()], "0A000@1, Idle"),
    ]);
}

#[test]
fn copy_reads_escapes_and_is_atomic() {
    let (copy, done) = (|| query("COPY t FROM STDIN"), || bytes(CopyDone::new()));
    assert_replies(vec![
        (vec![copy(), data(b"9\tx\n"), data(b"8\n"), data(b"7\ty\n"), done()], "22P04, Idle"),
        (vec![copy(), data(b"1\ta\\t\\\\\\101\\x"), data(b"42\r\n2\t\\N\n3\t\\\\N"), done()], "COPY 3, Idle"),
        (vec![copy(), data(b"4\t\n\\.\nignored\n"), done()], "COPY 1, Idle"),
        (vec![query("SELECT coalesce(word, 'none') FROM t")], r"a\t\\AB, none, \\N, , SELECT 4, Idle"),
    ]);
}

#[test]
fn copy_checks_foreign_keys_at_its_end() {
    let (copy, done) = (|| query("COPY tree FROM STDIN"), || bytes(CopyDone::new()));
    let create =
        "CREATE TABLE tree (id integer GENERATED ALWAYS AS IDENTITY PRIMARY KEY, up integer REFERENCES tree)";
    assert_replies(vec![
        (vec![query(create)], "CREATE TABLE, Idle"),
        (vec![copy(), data(b"1\t2\n"), done()], "23503, Idle"),
        (vec![copy(), data(b"1\t2\n"), data(b"2\t1\n"), done()], "COPY 2, Idle"),
    ]);
}

#[test]
fn connections_survive_damaged_messages() {
    let (sync, describe) = (|| bytes(Sync::new()), bytes(Describe::new(b'P', None)));
    let valid = [
        query("CREATE TABLE IF NOT EXISTS t (id integer, word text); BEGIN"),
        query("DELETE FROM t; COMMIT; DEALLOCATE ALL"),
        [parse("SELECT $1 + 1, $2::timestamp"), bind(&[&[0, 1], &[0; 8]]), describe, execute(1), sync()]
            .concat(),
        [parse("COPY t FROM STDIN"), bind(&[]), execute(0), data(b"1\t\\x41\n"), bytes(CopyDone::new())]
            .concat(),
        execute(1),
        sync(),
    ];
    let mut replies = String::new();
    for seed in seeds(20) {
        let (node, valid) = (Node::new(seed), valid.clone());
        let connections = Vec::from_iter((0..500).map(|_| Connection::new(node.session())));
        replies = node.run(async move {
            let (mut rng, mut replies) = (Rng::with_seed(seed), String::new());
            for mut connection in connections {
                let mut input = startup();
                (0..8).for_each(|_| input.extend(&valid[rng.usize(..valid.len())]));
                for _ in 0..rng.u8(..4) {
                    let (at, any) = (rng.usize(..input.len()), rng.u8(..));
                    input[at] = [0, 1, 255, any][rng.usize(..4)];
                }
                replies += &exchange(&mut connection, &[input]).await;
            }
            replies
        });
    }
    assert!(["08P01, closed", "COPY 1", "SELECT 1"].iter().all(|reply| replies.contains(reply)));
}
