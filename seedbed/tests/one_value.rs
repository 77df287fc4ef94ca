//! The client of a server that stores one value. A write is a datagram of `w` and the value, and a read is `r`.

use std::time::Duration;

use seedbed::contract::kv::{Op, Ret};
use seedbed::net::UdpSocket;
use seedbed::time::timeout;
use seedbed::{Failure, Node};

/// Sends one request to node 1. It never retries, because a repeated write could take effect twice.
pub(crate) async fn request(_: Node, op: Op) -> Result<Ret, Failure> {
    let socket = UdpSocket::bind("0.0.0.0:0").await?;
    let question = match &op {
        Op::Put { value, .. } => [b"w", &**value].concat(),
        _ => b"r".to_vec(),
    };
    let mut buffer = [0; 1500];
    socket.send_to(&question, "n1:4000").await?;
    let (length, _) = timeout(Duration::from_millis(100), socket.recv_from(&mut buffer)).await??;
    let value = &buffer[..length];
    Ok(match op {
        Op::Put { .. } => Ret::Done,
        _ => Ret::Value((!value.is_empty()).then(|| value.into())),
    })
}
