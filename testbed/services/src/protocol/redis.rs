//! Operations as Redis commands, in RESP 2 (Redis's "Serialization protocol specification").
//!
//! The client performs `get`, `put`, `append` and `delete`. If the workload's `mix` lists `cas`, it performs that with
//! `WATCH`. After a `MOVED` redirect, it switches to the new host, but keeps its port.

use std::rc::Rc;

use contract::kv::{Op, Ret};
use contract::{Bytes, NodeId};

use super::session::{OperationError, OperationResult, excerpt};
use super::{Protocol, tcp};
use crate::nodes::connection::Connection;
use crate::nodes::deployment::Deployment;
use harness::client::Failure;
use harness::spec::{ClientSpec, RunSpec};

/// The errors with which Redis refuses a command before it runs (`processCommand` in its `server.c`).
const REFUSALS: [&str; 12] = [
    "LOADING",
    "READONLY",
    "MASTERDOWN",
    "NOREPLICAS",
    "MISCONF",
    "OOM",
    "BUSY",
    "ASK",
    "TRYAGAIN",
    "CLUSTERDOWN",
    "NOAUTH",
    "DENIED",
];

enum Reply {
    /// A status or a number.
    Simple,
    Bulk(Option<Bytes>),
    /// The number of its elements, which follow. `None` for the null array.
    Array(Option<usize>),
}

pub(super) fn open(deployment: &Rc<Deployment>, spec: &RunSpec, client: &ClientSpec) -> Rc<dyn Protocol> {
    tcp::open(deployment, spec, client.port, perform)
}

async fn perform(connection: &mut Connection, _: NodeId, op: &Op) -> OperationResult {
    match op {
        Op::Get { key } => get(connection, key).await.map(Ret::Value),
        Op::Put { key, value } => call(connection, &[b"SET", key, value]).await.map(|_| Ret::Done),
        Op::Append { key, value } => call(connection, &[b"APPEND", key, value]).await.map(|_| Ret::Done),
        Op::Delete { key } => call(connection, &[b"DEL", key]).await.map(|_| Ret::Done),
        Op::Cas { key, expected, value } => {
            call(connection, &[b"WATCH", key]).await?;
            if get(connection, key).await? != *expected {
                return call(connection, &[b"UNWATCH"]).await.map(|_| Ret::Swapped(false));
            }
            call(connection, &[b"MULTI"]).await?;
            call(connection, &[b"SET", key, value]).await?;
            match call(connection, &[b"EXEC"]).await? {
                Reply::Array(Some(1)) => reply(connection).await.map(|_| Ret::Swapped(true)),
                Reply::Array(None) => Err(Failure::no_effect("another client changed the key").into()),
                _ => Err(OperationError::BadAnswer("EXEC did not return one result".to_owned())),
            }
        }
        Op::Scan { .. } | Op::Decide { .. } => {
            Err(OperationError::BadAnswer("Redis has no such command".to_owned()))
        }
    }
}

async fn get(connection: &mut Connection, key: &[u8]) -> Result<Option<Bytes>, OperationError> {
    match call(connection, &[b"GET", key]).await? {
        Reply::Bulk(value) => Ok(value),
        Reply::Simple | Reply::Array(_) => {
            Err(OperationError::BadAnswer("GET did not return a string".to_owned()))
        }
    }
}

async fn call(connection: &mut Connection, words: &[&[u8]]) -> Result<Reply, OperationError> {
    let mut request = format!("*{}\r\n", words.len()).into_bytes();
    for word in words {
        request.extend([format!("${}\r\n", word.len()).as_bytes(), word, b"\r\n"].concat());
    }
    connection.send(&request).await?;
    reply(connection).await
}

async fn reply(connection: &mut Connection) -> Result<Reply, OperationError> {
    let line = connection.line().await?;
    let text = || excerpt(line.as_bytes());
    let bad_answer = || OperationError::BadAnswer(format!("`{}` is not Redis's protocol", text()));
    match line.split_at_checked(1).unwrap_or_default() {
        ("+" | ":", _) => Ok(Reply::Simple),
        ("-", error) => Err(match Vec::from_iter(error.split(' '))[..] {
            // `MOVED SLOT HOST:PORT` (Redis's "Cluster specification"). All nodes have the client's one port.
            ["MOVED", _, address] => {
                let host = address.rsplit_once(':').map_or(address, |(host, _)| host);
                OperationError::Moved { host: excerpt(host.as_bytes()) }
            }
            [code, ..] if REFUSALS.contains(&code) => Failure::no_effect(text()).into(),
            _ => Failure::unknown(text()).into(),
        }),
        ("$", "-1") => Ok(Reply::Bulk(None)),
        ("$", len) => {
            let len: u32 = len.parse().map_err(|_| bad_answer())?;
            let value = connection.take(len as usize).await?;
            connection.line().await?;
            Ok(Reply::Bulk(Some(value.into())))
        }
        ("*", len) => Ok(Reply::Array(len.parse().ok())),
        _ => Err(bad_answer()),
    }
}
