//! A service that keeps one value in a file. A datagram of `w` and a value is a write. Any other is a read.

use std::io;
use std::time::Duration;

use seedbed::contract::kv::{Op, Ret};
use seedbed::fs::{self, File};
use seedbed::net::UdpSocket;
use seedbed::time::timeout;
use seedbed::{Failure, Node};

/// The server. After a crash it restarts and recovers the value from disk.
pub(crate) async fn server(_: Node) -> io::Result<()> {
    let mut value = if fs::try_exists("value").await? { fs::read("value").await? } else { Vec::new() };
    let socket = UdpSocket::bind("0.0.0.0:4000").await?;
    let mut buffer = [0; 1500];
    loop {
        let (length, from) = socket.recv_from(&mut buffer).await?;
        if let [b'w', new @ ..] = &buffer[..length] {
            store(new).await?;
            value = new.to_vec();
        }
        socket.send_to(&value, from).await?;
    }
}

/// Replaces the value atomically. The new value is durable when this returns.
async fn store(value: &[u8]) -> io::Result<()> {
    let mut file = File::create("new").await?;
    file.write_all(value).await?;
    file.sync_data().await?;
    fs::rename("new", "value").await?;
    File::open("/").await?.sync_all().await
}

/// Performs one client operation. The test generates the operations.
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
