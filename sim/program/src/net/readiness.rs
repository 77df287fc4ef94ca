//! The calls of `tokio::net` that separate waiting from reading and writing.
//!
//! A `try_` call fails with `WouldBlock` if it would wait. Each call otherwise fails as its plain form does.

use std::future::poll_fn;
use std::io;
use std::net::SocketAddr;

use futures::FutureExt as _;

use super::{TcpStream, UdpSocket};
use crate::address::ToAddr;

/// Copies the start of a datagram, and returns the length of the copy.
fn copy(data: &[u8], buffer: &mut [u8]) -> usize {
    buffer.iter_mut().zip(data).map(|(to, from)| *to = *from).count()
}

impl TcpStream {
    /// Waits until a read would not wait.
    pub async fn readable(&self) -> io::Result<()> {
        poll_fn(|context| self.connection().poll_readable(context).map(Ok)).await
    }

    /// Waits until a write would not wait.
    pub async fn writable(&self) -> io::Result<()> {
        poll_fn(|context| self.connection().poll_writable(context).map(Ok)).await
    }

    /// Reads the bytes that have arrived.
    pub fn try_read(&self, buffer: &mut [u8]) -> io::Result<usize> {
        self.try_receive(buffer, false)
    }

    /// Writes as much as fits.
    pub fn try_write(&self, data: &[u8]) -> io::Result<usize> {
        self.try_send(data)
    }

    /// Waits for bytes, and copies them. They stay unread.
    pub async fn peek(&self, buffer: &mut [u8]) -> io::Result<usize> {
        self.readable().await?;
        self.try_receive(buffer, true)
    }
}

impl UdpSocket {
    /// Waits until a datagram or an error has arrived.
    pub async fn readable(&self) -> io::Result<()> {
        poll_fn(|context| self.poll_readable(context).map(Ok)).await
    }

    /// Returns at once, because a datagram never waits to be sent.
    #[expect(clippy::unused_async, reason = "tokio's is async")]
    pub async fn writable(&self) -> io::Result<()> {
        Ok(())
    }

    /// Takes a datagram that has arrived.
    pub fn try_recv_from(&self, buffer: &mut [u8]) -> io::Result<(usize, SocketAddr)> {
        self.try_receive(false).map(|(data, from)| (copy(&data, buffer), from))
    }

    /// Sends a datagram.
    pub fn try_send_to(&self, data: &[u8], to: impl ToAddr) -> io::Result<usize> {
        self.send_to(data, to).now_or_never().expect("sending a datagram never waits")
    }

    /// Waits for a datagram, and copies it. It stays the next.
    pub async fn peek_from(&self, buffer: &mut [u8]) -> io::Result<(usize, SocketAddr)> {
        let (from, data) = poll_fn(|context| self.poll_datagram(context, true)).await?;
        Ok((copy(&data, buffer), from))
    }
}
