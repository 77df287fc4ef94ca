//! Redis's commands, each as one atomic list of operations. Replies and errors follow Redis 7, and `IFEQ` follows
//! Valkey 8.1.
//!
//! | Requests | Notes |
//! |---|---|
//! | `GET`, `MGET`, `EXISTS`, `STRLEN` | |
//! | `SET`, `MSET`, `SETNX`, `GETSET`, `APPEND`, `DEL` | `SET` takes `NX` and `GET`, but not `XX` |
//! | `SET key new IFEQ old` | compare-and-set; replies nil unless the value was `old` |
//! | `SCAN` | takes `MATCH`, `COUNT` and `TYPE`; keys come in order, and each page is atomic |
//! | `CLUSTER ADD address` | adds a member; a further argument names the member that it replaces |
//! | `CLUSTER REMOVE node` | removes a member |
//! | `CLUSTER MEMBERS` | lists the members as JSON |
//! | `CLUSTER REGIONS` | lists each region as JSON: its first key, group, bytes and servers |
//! | `PING`, `ECHO`, `INFO`, `HELLO`, `SELECT 0`, `QUIT` | `HELLO 3` selects RESP3 |
//!
//! A `SCAN` cursor works only on the node that issued it. `MULTI` is not supported.

mod cluster;
mod glob;
mod info;
pub(crate) mod resp;
mod scan;

use std::collections::BTreeSet;

use contract::kv::{Op, Ret};
use contract::{Bytes, Service};
use protocols::MultiService;
use protocols::multi::{ANSWER_BYTES_MAX, Multi, Outcome, Step, Stepped};
use tokio::time::Instant;

use self::resp::{Reply, RespVersion};
pub(crate) use self::scan::ScanCursors;
use crate::clients::ClientFrontend;
use crate::local_node::COMMAND_TIMEOUT;

pub(crate) const KEY_BYTES_MAX: usize = 4000;
/// The commands whose number of arguments can be wrong.
const KNOWN: &str = "get set setnx getset append strlen del exists mget mset scan ping echo select client";

/// `Err` is an error reply.
type CommandResult = Result<Reply, Reply>;

/// The state of one connection.
#[derive(Default)]
pub(crate) struct ClientState {
    pub(crate) version: RespVersion,
    pub(crate) should_close: bool,
    /// After `MULTI`, a client expects its commands to wait for `EXEC`. So they must not run.
    in_transaction: bool,
}

impl ClientState {
    pub(crate) async fn run(&mut self, frontend: &ClientFrontend, words: &[&[u8]]) -> Reply {
        let name = String::from_utf8_lossy(&words[0][..words[0].len().min(64)]).to_ascii_lowercase();
        let answer = match self.connection_command(&name, &words[1..]) {
            Some(answer) => answer,
            None => command(frontend, &name, &words[1..]).await,
        };
        answer.unwrap_or_else(|error| error)
    }

    /// The commands that concern only the connection.
    fn connection_command(&mut self, name: &str, arguments: &[&[u8]]) -> Option<CommandResult> {
        let refuse = |text| Err(Reply::error(text));
        let is = |word: &[u8], any: &[&str]| any.iter().any(|it| word.eq_ignore_ascii_case(it.as_bytes()));
        Some(match (name, arguments) {
            // A malicious web page can make a browser send an HTTP request to this port. Close the connection on `POST`
            // or `Host:`, so that the HTTP body is never run as Redis commands.
            ("quit" | "post" | "host:", _) => {
                self.should_close = true;
                if name == "quit" { Ok(Reply::OK) } else { refuse("ERR this is not an HTTP server") }
            }
            ("exec" | "discard", _) if self.in_transaction => {
                self.in_transaction = false;
                refuse("EXECABORT transactions are not supported; no command was run")
            }
            _ if name == "multi" || self.in_transaction => {
                self.in_transaction = true;
                refuse("ERR transactions are not supported; send DISCARD, and use MSET or SET with IFEQ")
            }
            ("ping", []) => Ok(Reply::Status("PONG")),
            ("ping" | "echo", [text]) => Ok(Reply::Bulk((*text).into())),
            ("select", [b"0"]) => Ok(Reply::OK),
            ("select", [_]) => refuse("ERR DB index is out of range"),
            ("client", [what, _, ..]) if is(what, &["setname", "setinfo"]) => Ok(Reply::OK),
            ("client", [_, ..]) => refuse("ERR only CLIENT SETNAME and CLIENT SETINFO are supported"),
            ("auth", _) => refuse(NO_PASSWORDS),
            ("hello", _) => self.hello(arguments),
            // `redis-benchmark` reads the settings `save` and `appendonly` at startup.
            ("config", [get, name]) if is(get, &["get"]) => Ok(Reply::Map(match *name {
                b"save" => vec![("save", Reply::Bulk(Bytes::empty()))],
                b"appendonly" => vec![("appendonly", Reply::Bulk("yes".into()))],
                _ => Vec::new(),
            })),
            _ => return None,
        })
    }

    /// `HELLO [version [AUTH user password] [SETNAME name]]`, with the options in any order. An error changes nothing.
    fn hello(&mut self, arguments: &[&[u8]]) -> CommandResult {
        let version = match arguments.first().copied() {
            None => self.version,
            Some(b"2") => RespVersion::Two,
            Some(b"3") => RespVersion::Three,
            Some(_) => return Err(Reply::error("NOPROTO unsupported protocol version")),
        };
        for option in arguments.get(1..).unwrap_or_default().chunks(2) {
            match (&option[0].to_ascii_uppercase()[..], option.len()) {
                (b"AUTH", _) => return Err(Reply::error(NO_PASSWORDS)),
                (b"SETNAME", 2) => {}
                _ => return Err(syntax()),
            }
        }
        self.version = version;
        let text = |text: &str| Reply::Bulk(text.into());
        Ok(Reply::Map(vec![
            ("server", text("seedbed")),
            ("version", text(info::REDIS_VERSION)),
            ("proto", Reply::Integer(if self.version == RespVersion::Two { 2 } else { 3 })),
            ("id", Reply::Integer(0)),
            ("mode", text("standalone")),
            // Every node accepts writes and forwards them to the leader, so each reports itself as master.
            ("role", text("master")),
            ("modules", Reply::Array(Vec::new())),
        ]))
    }
}

const NO_PASSWORDS: &str = "ERR this server has no passwords; connect without one";

async fn command(frontend: &ClientFrontend, name: &str, arguments: &[&[u8]]) -> CommandResult {
    let each = |keys: &[&[u8]], step: fn(Bytes) -> Step| -> Result<Vec<_>, Reply> {
        keys.iter().map(|name| key(name).map(step)).collect()
    };
    let value = |word: &[u8]| value(frontend, word);
    let get = |key| Step::Kv(Op::Get { key });
    let first = async |steps| run(frontend, steps).await.map(|mut results| reply(results.swap_remove(0)));
    let present = async |steps| {
        let results = run(frontend, steps).await?;
        Ok(Reply::Integer(results.iter().filter(|it| matches!(it, Stepped::Length(Some(_)))).count() as u64))
    };
    match (name, arguments) {
        ("get", [name]) => first(vec![get(key(name)?)]).await,
        ("strlen", [name]) => first(vec![Step::Length(key(name)?)]).await,
        ("set", [name, new, options @ ..]) => set(frontend, key(name)?, value(new)?, options).await,
        ("getset", [name, new]) => set(frontend, key(name)?, value(new)?, &[b"GET"]).await,
        ("setnx", [name, new]) => {
            first(vec![Step::Kv(Op::Cas { key: key(name)?, expected: None, value: value(new)? })]).await
        }
        ("append", [name, more]) => {
            let (key, value) = (key(name)?, value(more)?);
            let steps = vec![Step::Kv(Op::Append { key: key.clone(), value }), Step::Length(key)];
            run(frontend, steps).await.map(|mut results| reply(results.swap_remove(1)))
        }
        ("exists", [_, ..]) => present(each(arguments, Step::Length)?).await,
        ("del", [_, ..]) => {
            let keys: Vec<_> = BTreeSet::from_iter(arguments.iter().copied()).into_iter().collect();
            let deletes = each(&keys, |key| Step::Kv(Op::Delete { key }))?;
            present([each(&keys, Step::Length)?, deletes].concat()).await
        }
        ("mget", [_, ..]) => {
            Ok(Reply::Array(run(frontend, each(arguments, get)?).await?.into_iter().map(reply).collect()))
        }
        ("mset", [_, _, ..]) if arguments.len().is_multiple_of(2) => {
            let put = |pair: &[&[u8]]| Ok(Step::Kv(Op::Put { key: key(pair[0])?, value: value(pair[1])? }));
            first(arguments.chunks(2).map(put).collect::<Result<_, Reply>>()?).await
        }
        ("scan", [cursor, options @ ..]) => Box::pin(scan::scan(frontend, cursor, options)).await,
        ("cluster", _) => Box::pin(cluster::cluster(&frontend.node, arguments)).await,
        ("info", _) => Ok(Reply::Text(Box::pin(info::info(frontend, arguments)).await)),
        _ if KNOWN.split(' ').any(|known| known == name) => {
            Err(Reply::error(format!("ERR wrong number of arguments for '{name}' command")))
        }
        _ => Err(Reply::error(format!("ERR unknown command '{name}'"))),
    }
}

/// `SET key value [NX | IFEQ old] [GET]`.
async fn set(frontend: &ClientFrontend, key: Bytes, new: Bytes, mut options: &[&[u8]]) -> CommandResult {
    let (mut expected, mut steps) = (None, Vec::with_capacity(2));
    while let [option, rest @ ..] = options {
        options = rest;
        match (&option.to_ascii_uppercase()[..], rest) {
            (b"NX", _) if expected.is_none() => expected = Some(None),
            (b"IFEQ", [old, rest @ ..]) if expected.is_none() => {
                (expected, options) = (Some(Some(value(frontend, old)?)), rest);
            }
            (b"GET", _) if steps.is_empty() => steps.push(Step::Kv(Op::Get { key: key.clone() })),
            (b"EX" | b"PX" | b"EXAT" | b"PXAT" | b"KEEPTTL", _) => {
                return Err(Reply::error("ERR keys do not expire, and SET takes only NX, IFEQ and GET"));
            }
            (b"XX", _) => {
                return Err(Reply::error("ERR XX is not supported; SET takes only NX, IFEQ and GET"));
            }
            _ => return Err(syntax()),
        }
    }
    steps.push(Step::Kv(match expected {
        Some(expected) => Op::Cas { key, expected, value: new },
        None => Op::Put { key, value: new },
    }));
    Ok(match run(frontend, steps).await?.swap_remove(0) {
        Stepped::Kv(Ret::Swapped(true)) => Reply::OK,
        Stepped::Kv(Ret::Swapped(false)) => Reply::Null,
        result => reply(result),
    })
}

async fn run(frontend: &ClientFrontend, steps: Vec<Step>) -> Result<Vec<Stepped>, Reply> {
    let (multi, began, metrics) = (Multi(steps), Instant::now(), &frontend.metrics);
    if let Some(why) = frontend.node.refusal.get() {
        return Err(Reply::error(format!("REFUSED this node does not serve: {why}")));
    }
    if frontend.node.sql_store().is_some() {
        return Err(Reply::error("ERR this cluster holds SQL tables; connect with psql or `seedbed sql`"));
    }
    let is_read = MultiService::is_read(&multi);
    let times = if is_read { &metrics.reads } else { &metrics.writes };
    let outcome = frontend.node.call(multi).await;
    times.observe(began.elapsed().as_secs_f64());
    match outcome {
        Some(Outcome::Done(results)) => Ok(results),
        Some(Outcome::ValueTooLarge) => Err(too_large("a value", frontend.node.value_bytes_max())),
        Some(Outcome::AnswerTooLarge) => Err(too_large("a reply", ANSWER_BYTES_MAX)),
        None => {
            metrics.timeouts.inc();
            let doubt = if is_read { "" } else { "; a write may still take effect" };
            Err(Reply::error(format!("TIMEOUT no majority answered within {COMMAND_TIMEOUT:?}{doubt}")))
        }
    }
}

fn reply(result: Stepped) -> Reply {
    match result {
        Stepped::Kv(Ret::Done) => Reply::OK,
        Stepped::Kv(Ret::Value(value)) => value.map_or(Reply::Null, Reply::Bulk),
        Stepped::Kv(Ret::Swapped(is_swapped)) => Reply::Integer(is_swapped.into()),
        Stepped::Length(length) => Reply::Integer(length.unwrap_or(0)),
        Stepped::Kv(Ret::Pairs(_)) | Stepped::Keys(_) => {
            unreachable!("only SCAN returns a list of keys or pairs, and SCAN does not call this function")
        }
    }
}

fn key(word: &[u8]) -> Result<Bytes, Reply> {
    if word.len() > KEY_BYTES_MAX { Err(too_large("a key", KEY_BYTES_MAX)) } else { Ok(word.into()) }
}

fn value(frontend: &ClientFrontend, word: &[u8]) -> Result<Bytes, Reply> {
    let most = frontend.node.value_bytes_max();
    if word.len() > most { Err(too_large("a value", most)) } else { Ok(word.into()) }
}

fn too_large(what: &str, most: usize) -> Reply {
    Reply::error(format!("ERR {what} may have {most} bytes at most"))
}

fn syntax() -> Reply {
    Reply::error("ERR syntax error")
}
