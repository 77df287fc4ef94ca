//! Redis's commands, each as one atomic list of steps. Replies and errors follow Redis 7, and `IFEQ` follows Valkey 8.1.

mod glob;
mod info;
pub(crate) mod resp;
mod scan;

use std::collections::BTreeSet;

use contract::kv::{Op, Ret};
use contract::{Bytes, Service};
use protocols::MultiService;
use protocols::multi::{ANSWER_BYTES_MAX, Multi, Outcome, Step, Stepped, VALUE_BYTES_MAX};
use tokio::time::Instant;

use self::resp::{Reply, Version};
pub(crate) use self::scan::Cursors;
use crate::clients::Front;
use crate::station::PATIENCE;

const KEY_BYTES_MAX: usize = 4000;
/// The commands whose number of arguments can be wrong.
const KNOWN: &str = "get set setnx getset append strlen del exists mget mset scan ping echo select client";

/// `Err` is an error reply.
type Answer = Result<Reply, Reply>;

/// The state of one connection.
#[derive(Default)]
pub(crate) struct Client {
    pub(crate) version: Version,
    pub(crate) is_leaving: bool,
    /// After `MULTI`, a client expects its commands to wait for `EXEC`. So they must not run.
    in_transaction: bool,
}

impl Client {
    pub(crate) async fn run(&mut self, front: &Front, words: &[&[u8]]) -> Reply {
        let name = String::from_utf8_lossy(&words[0][..words[0].len().min(64)]).to_ascii_lowercase();
        let answer = match self.of_connection(&name, &words[1..]) {
            Some(answer) => answer,
            None => command(front, &name, &words[1..]).await,
        };
        answer.unwrap_or_else(|error| error)
    }

    /// The commands that concern only the connection.
    fn of_connection(&mut self, name: &str, arguments: &[&[u8]]) -> Option<Answer> {
        let refuse = |text| Err(Reply::error(text));
        let is = |word: &[u8], any: &[&str]| any.iter().any(|it| word.eq_ignore_ascii_case(it.as_bytes()));
        Some(match (name, arguments) {
            // A web page can make a browser send HTTP to loopback. Its body must not run as commands.
            ("quit" | "post" | "host:", _) => {
                self.is_leaving = true;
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
            ("hello", [_, auth, ..]) if is(auth, &["auth"]) => refuse(NO_PASSWORDS),
            ("hello", _) => self.hello(arguments.first().copied()),
            // `redis-benchmark` asks for these two.
            ("config", [get, name]) if is(get, &["get"]) => Ok(Reply::Map(match *name {
                b"save" => vec![("save", Reply::Bulk(Bytes::empty()))],
                b"appendonly" => vec![("appendonly", Reply::Bulk("yes".into()))],
                _ => Vec::new(),
            })),
            _ => return None,
        })
    }

    fn hello(&mut self, version: Option<&[u8]>) -> Answer {
        self.version = match version {
            None => self.version,
            Some(b"2") => Version::Two,
            Some(b"3") => Version::Three,
            Some(_) => return Err(Reply::error("NOPROTO unsupported protocol version")),
        };
        let text = |text: &str| Reply::Bulk(text.into());
        Ok(Reply::Map(vec![
            ("server", text("seedbed")),
            ("version", text(info::REDIS_VERSION)),
            ("proto", Reply::Integer(if self.version == Version::Two { 2 } else { 3 })),
            ("id", Reply::Integer(0)),
            ("mode", text("standalone")),
            // Every node takes writes.
            ("role", text("master")),
            ("modules", Reply::Array(Vec::new())),
        ]))
    }
}

const NO_PASSWORDS: &str = "ERR this server has no passwords; connect without one";

async fn command(front: &Front, name: &str, arguments: &[&[u8]]) -> Answer {
    let each = |keys: &[&[u8]], step: fn(Bytes) -> Step| -> Result<Vec<_>, Reply> {
        keys.iter().map(|name| key(name).map(step)).collect()
    };
    let get = |key| Step::Kv(Op::Get { key });
    let first = async |steps| run(front, steps).await.map(|mut results| reply(results.swap_remove(0)));
    let present = async |steps| {
        let results = run(front, steps).await?;
        Ok(Reply::Integer(results.iter().filter(|it| matches!(it, Stepped::Length(Some(_)))).count() as u64))
    };
    match (name, arguments) {
        ("get", [name]) => first(vec![get(key(name)?)]).await,
        ("strlen", [name]) => first(vec![Step::Length(key(name)?)]).await,
        ("set", [name, new, options @ ..]) => set(front, key(name)?, value(new)?, options).await,
        ("getset", [name, new]) => set(front, key(name)?, value(new)?, &[b"GET"]).await,
        ("setnx", [name, new]) => {
            first(vec![Step::Kv(Op::Cas { key: key(name)?, expected: None, value: value(new)? })]).await
        }
        ("append", [name, more]) => {
            let (key, value) = (key(name)?, value(more)?);
            let steps = vec![Step::Kv(Op::Append { key: key.clone(), value }), Step::Length(key)];
            run(front, steps).await.map(|mut results| reply(results.swap_remove(1)))
        }
        ("exists", [_, ..]) => present(each(arguments, Step::Length)?).await,
        ("del", [_, ..]) => {
            let keys: Vec<_> = BTreeSet::from_iter(arguments.iter().copied()).into_iter().collect();
            let deletes = each(&keys, |key| Step::Kv(Op::Delete { key }))?;
            present([each(&keys, Step::Length)?, deletes].concat()).await
        }
        ("mget", [_, ..]) => {
            Ok(Reply::Array(run(front, each(arguments, get)?).await?.into_iter().map(reply).collect()))
        }
        ("mset", [_, _, ..]) if arguments.len().is_multiple_of(2) => {
            let put = |pair: &[&[u8]]| Ok(Step::Kv(Op::Put { key: key(pair[0])?, value: value(pair[1])? }));
            first(arguments.chunks(2).map(put).collect::<Result<_, Reply>>()?).await
        }
        ("scan", [cursor, options @ ..]) => Box::pin(scan::scan(front, cursor, options)).await,
        ("info", _) => Ok(Reply::Text(Box::pin(info::info(front, arguments)).await)),
        _ if KNOWN.split(' ').any(|known| known == name) => {
            Err(Reply::error(format!("ERR wrong number of arguments for '{name}' command")))
        }
        _ => Err(Reply::error(format!("ERR unknown command '{name}'"))),
    }
}

/// `SET key value [NX | IFEQ old] [GET]`.
async fn set(front: &Front, key: Bytes, new: Bytes, mut options: &[&[u8]]) -> Answer {
    let (mut expected, mut steps) = (None, Vec::with_capacity(2));
    while let [option, rest @ ..] = options {
        options = rest;
        match (&option.to_ascii_uppercase()[..], rest) {
            (b"NX", _) if expected.is_none() => expected = Some(None),
            (b"IFEQ", [old, rest @ ..]) if expected.is_none() => {
                (expected, options) = (Some(Some(value(old)?)), rest);
            }
            (b"GET", _) if steps.is_empty() => steps.push(Step::Kv(Op::Get { key: key.clone() })),
            (b"EX" | b"PX" | b"EXAT" | b"PXAT" | b"KEEPTTL" | b"XX", _) => {
                return Err(Reply::error("ERR keys do not expire, and SET takes only NX, IFEQ and GET"));
            }
            _ => return Err(syntax()),
        }
    }
    steps.push(Step::Kv(match expected {
        Some(expected) => Op::Cas { key, expected, value: new },
        None => Op::Put { key, value: new },
    }));
    Ok(match run(front, steps).await?.swap_remove(0) {
        Stepped::Kv(Ret::Swapped(true)) => Reply::OK,
        Stepped::Kv(Ret::Swapped(false)) => Reply::Null,
        result => reply(result),
    })
}

async fn run(front: &Front, steps: Vec<Step>) -> Result<Vec<Stepped>, Reply> {
    let (multi, began, metrics) = (Multi(steps), Instant::now(), &front.metrics);
    let times = if MultiService::is_read(&multi) { &metrics.reads } else { &metrics.writes };
    let outcome = front.station.call(multi).await;
    times.observe(began.elapsed().as_secs_f64());
    match outcome {
        Some(Outcome::Done(results)) => Ok(results),
        Some(Outcome::ValueTooLarge) => Err(too_large("a value", VALUE_BYTES_MAX)),
        Some(Outcome::AnswerTooLarge) => Err(too_large("a reply", ANSWER_BYTES_MAX)),
        None => {
            metrics.timeouts.inc();
            Err(Reply::error(format!(
                "TIMEOUT no majority answered within {PATIENCE:?}; a write may still take effect"
            )))
        }
    }
}

fn reply(result: Stepped) -> Reply {
    match result {
        Stepped::Kv(Ret::Done) => Reply::OK,
        Stepped::Kv(Ret::Value(value)) => value.map_or(Reply::Null, Reply::Bulk),
        Stepped::Kv(Ret::Swapped(is_swapped)) => Reply::Integer(is_swapped.into()),
        Stepped::Length(length) => Reply::Integer(length.unwrap_or(0)),
        Stepped::Kv(Ret::Pairs(_)) | Stepped::Keys(_) => unreachable!("only SCAN reads ranges"),
    }
}

fn key(word: &[u8]) -> Result<Bytes, Reply> {
    if word.len() > KEY_BYTES_MAX { Err(too_large("a key", KEY_BYTES_MAX)) } else { Ok(word.into()) }
}

fn value(word: &[u8]) -> Result<Bytes, Reply> {
    if word.len() > VALUE_BYTES_MAX { Err(too_large("a value", VALUE_BYTES_MAX)) } else { Ok(word.into()) }
}

fn too_large(what: &str, most: usize) -> Reply {
    Reply::error(format!("ERR {what} may have {most} bytes at most"))
}

fn syntax() -> Reply {
    Reply::error("ERR syntax error")
}
