//! `seedbed kv`: a client for a cluster, or for a store alone.
//!
//! Messages and exit codes are those of `kvs` in PingCAP's course "Practical Networked Applications in Rust".

use std::ffi::OsString;
use std::io;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::time::Duration;

use clap::ValueHint;
use rig::client::{Connection, Reply};
use server::Store;

use super::{ADDRESS, address, engine_parser};
use crate::exit::Exit;
use crate::problem::Problem;
use crate::term::Terminal;

const NOT_FOUND: &str = "Key not found\n";
/// Longer than a server takes to give up.
const TIMEOUT: Duration = Duration::from_secs(10);
/// The pairs that a scan reads at once.
const PAGE: usize = 100;

#[derive(Debug, clap::Args)]
pub(crate) struct KvArgs {
    #[command(subcommand)]
    action: KvCommand,
    /// Nodes of a cluster; the first that can be reached is used
    #[arg(long, global = true, value_name = "ADDR,ADDR", value_parser = address, value_delimiter = ',')]
    #[arg(default_value = ADDRESS)]
    addr: Vec<SocketAddr>,
    /// Use the store in this folder instead, without a server
    #[arg(long, global = true, value_name = "DIR", value_hint = ValueHint::DirPath, conflicts_with = "addr")]
    data: Option<PathBuf>,
    /// The engine for --data [default: the store's own, or lsm]
    #[arg(long, global = true, value_name = "NAME", value_parser = engine_parser())]
    engine: Option<String>,
}

#[derive(Debug, clap::Subcommand)]
enum KvCommand {
    /// Print a key's value, or "Key not found"
    Get { key: OsString },
    /// Set a key
    Set {
        key: OsString,
        #[arg(allow_negative_numbers = true)]
        value: OsString,
    },
    /// Remove a key; exit with 1 if it is missing
    Rm { key: OsString },
    /// Print keys and values in order, with a tab between them
    Scan {
        /// Only keys that begin with this
        #[arg(default_value = "", hide_default_value = true)]
        prefix: OsString,
    },
}

pub(crate) fn run(args: &KvArgs, term: &Terminal) -> Result<Exit, Problem> {
    match (&args.data, &args.engine) {
        (Some(folder), engine) => on_store(folder, engine.as_deref(), &args.action, term),
        (None, Some(_)) => Err(Problem::refused("a cluster has its own engine", "give --data with --engine")),
        (None, None) => {
            rig::block_on(async { NodeClient::connect(&args.addr).await?.act(&args.action, term).await })
        }
    }
}

fn show_value(value: Option<Vec<u8>>, term: &Terminal) -> Exit {
    term.bytes(&value.map_or_else(|| NOT_FOUND.into(), |value| [&value[..], b"\n"].concat()));
    Exit::Holds
}

fn show_removal(was_there: bool, term: &Terminal) -> Exit {
    if was_there {
        return Exit::Holds;
    }
    term.data(NOT_FOUND);
    Exit::Violation
}

/// One line for each pair, so tabs, line ends and backslashes are escaped.
fn show_pair(key: &[u8], value: &[u8], term: &Terminal) {
    let mut line = Vec::new();
    for (field, end) in [(key, b'\t'), (value, b'\n')] {
        for byte in field {
            match byte {
                b'\t' | b'\n' | b'\r' | b'\\' => line.extend(byte.escape_ascii()),
                _ => line.push(*byte),
            }
        }
        line.push(end);
    }
    term.bytes(&line);
}

fn on_store(
    folder: &Path,
    engine: Option<&str>,
    action: &KvCommand,
    term: &Terminal,
) -> Result<Exit, Problem> {
    let store = match action {
        KvCommand::Set { .. } => Some(Store::create(folder, engine)?),
        _ => Store::open(folder, engine)?,
    };
    let get = |key: &OsString| store.as_ref().map_or(Ok(None), |store| store.get(key.as_encoded_bytes()));
    match (action, &store) {
        (KvCommand::Get { key }, _) => return Ok(show_value(get(key)?, term)),
        (KvCommand::Rm { key }, Some(store)) if get(key)?.is_some() => {
            store.set(key.as_encoded_bytes(), None)?
        }
        (KvCommand::Rm { .. }, _) => return Ok(show_removal(false, term)),
        (KvCommand::Set { key, value }, Some(store)) => {
            store.set(key.as_encoded_bytes(), Some(value.as_encoded_bytes()))?;
        }
        (KvCommand::Scan { prefix }, Some(store)) => {
            let (prefix, mut from) = (prefix.as_encoded_bytes(), Some(prefix.as_encoded_bytes().to_vec()));
            while let Some(key) = from {
                let mut pairs = store.scan(&key, PAGE + 1)?;
                pairs.retain(|(key, _)| key.starts_with(prefix));
                from = if pairs.len() > PAGE { pairs.pop().map(|(key, _)| key) } else { None };
                pairs.iter().for_each(|(key, value)| show_pair(key, value, term));
            }
        }
        (KvCommand::Set { .. } | KvCommand::Scan { .. }, None) => {}
    }
    Ok(Exit::Holds)
}

struct NodeClient {
    address: SocketAddr,
    connection: Connection,
}

impl NodeClient {
    async fn connect(addresses: &[SocketAddr]) -> Result<Self, Problem> {
        let mut errors = Vec::new();
        for &address in addresses {
            match Connection::open(address, TIMEOUT).await {
                Ok(connection) => return Ok(Self { address, connection }),
                Err(error) => errors.push(format!("{address}: {error}")),
            }
        }
        Err(Problem::refused(errors.join("; "), "start `seedbed cluster`, or give --addr or --data"))
    }

    fn failed(&self, error: impl std::fmt::Display) -> Problem {
        Problem::refused(format!("{}: {error}", self.address), "the node's log may tell more")
    }

    /// `read` returns `None` for a reply that it does not expect.
    async fn call<T>(&mut self, words: &[&[u8]], read: impl Fn(Reply) -> Option<T>) -> Result<T, Problem> {
        match self.connection.call(words).await {
            Ok(Reply::Error(error)) => Err(self.failed(error)),
            Ok(reply) => read(reply).ok_or_else(|| self.failed(io::ErrorKind::InvalidData)),
            Err(error) => Err(self.failed(format!("{error}; a write may still take effect"))),
        }
    }

    async fn act(mut self, action: &KvCommand, term: &Terminal) -> Result<Exit, Problem> {
        match action {
            KvCommand::Get { key } => {
                Ok(show_value(self.call(&[b"GET", key.as_encoded_bytes()], bulk).await?, term))
            }
            KvCommand::Set { key, value } => {
                let done = |reply| matches!(reply, Reply::Status(_)).then_some(Exit::Holds);
                self.call(&[b"SET", key.as_encoded_bytes(), value.as_encoded_bytes()], done).await
            }
            KvCommand::Rm { key } => {
                let count = |reply| if let Reply::Integer(count) = reply { Some(count) } else { None };
                Ok(show_removal(self.call(&[b"DEL", key.as_encoded_bytes()], count).await? > 0, term))
            }
            KvCommand::Scan { prefix } => self.scan(prefix.as_encoded_bytes(), term).await,
        }
    }

    async fn scan(&mut self, prefix: &[u8], term: &Terminal) -> Result<Exit, Problem> {
        // The server limits the length of a MATCH pattern. So send only the first 100 bytes of the prefix, and
        // check the returned keys against the whole prefix.
        let pattern: Vec<u8> = prefix.iter().take(100).flat_map(|byte| [b'\\', *byte]).chain(*b"*").collect();
        let (count, mut cursor) = (PAGE.to_string(), b"0".to_vec());
        loop {
            let words: [&[u8]; 6] = [b"SCAN", &cursor, b"MATCH", &pattern, b"COUNT", count.as_bytes()];
            let (next, keys) = self.call(&words, page).await?;
            for key in keys.iter().filter(|key| key.starts_with(prefix)) {
                if let Some(value) = self.call(&[b"GET", key], bulk).await? {
                    show_pair(key, &value, term);
                }
            }
            if next == b"0" {
                return Ok(Exit::Holds);
            }
            cursor = next;
        }
    }
}

fn bulk(reply: Reply) -> Option<Option<Vec<u8>>> {
    if let Reply::Bulk(value) = reply { Some(value) } else { None }
}

/// The cursor and the keys of a reply to `SCAN`.
fn page(reply: Reply) -> Option<(Vec<u8>, Vec<Vec<u8>>)> {
    let Reply::Array(parts) = reply else { return None };
    let Ok([cursor, Reply::Array(keys)]) = <[Reply; 2]>::try_from(parts) else { return None };
    Some((bulk(cursor)??, keys.into_iter().map(|key| bulk(key)?).collect::<Option<_>>()?))
}
