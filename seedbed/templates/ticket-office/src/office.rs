//! A service that issues unique numbers. Any datagram requests one.

use std::io;
use std::time::Duration;

use seedbed::fs::{self, File};
use seedbed::net::UdpSocket;
use seedbed::time::timeout;
use seedbed::{Failure, Node};

/// How many numbers one disk write reserves.
const BLOCK: u64 = 10;

/// The server. After a crash it continues above every number that it may have issued.
pub(crate) async fn server(_: Node) -> io::Result<()> {
    let mut reserved = match fs::try_exists("reserved").await? {
        true => fs::read_to_string("reserved").await?.parse().map_err(io::Error::other)?,
        false => 0,
    };
    let mut given = reserved;
    let socket = UdpSocket::bind("0.0.0.0:4000").await?;
    loop {
        let (_, from) = socket.recv_from(&mut [0; 8]).await?;
        if given == reserved {
            reserved += BLOCK;
            reserve(reserved).await?;
        }
        given += 1;
        socket.send_to(&given.to_be_bytes(), from).await?;
    }
}

/// Durably reserves all numbers up to `upto`, so that a restart cannot reuse them.
async fn reserve(upto: u64) -> io::Result<()> {
    let mut file = File::create("new").await?;
    file.write_all(upto.to_string().as_bytes()).await?;
    file.sync_data().await?;
    fs::rename("new", "reserved").await?;
    File::open("/").await?.sync_all().await
}

/// Requests a number from the server.
pub(crate) async fn take() -> Result<u64, Failure> {
    let socket = UdpSocket::bind("0.0.0.0:0").await?;
    let mut answer = [0; 8];
    socket.send_to(b"take", "n1:4000").await?;
    timeout(Duration::from_millis(100), socket.recv_from(&mut answer)).await??;
    Ok(u64::from_be_bytes(answer))
}
