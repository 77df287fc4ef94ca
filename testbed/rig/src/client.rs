//! A client of the Redis protocol, version 2 (redis.io, "Redis serialization protocol specification").
//!
//! It never reconnects or retries, as libraries do, because a history must know each attempt.

use std::collections::BTreeMap;
use std::io::{self, Write};
use std::net::SocketAddr;
use std::time::Duration;

use tokio::io::{AsyncBufReadExt, AsyncReadExt, AsyncWriteExt, BufReader};
use tokio::net::TcpStream;
use tokio::time::timeout;

const LINE_BYTES_MAX: u64 = 64 << 10;
const BULK_BYTES_MAX: u64 = 64 << 20;
/// `SCAN` has the deepest reply.
const DEPTH_MAX: u8 = 2;

/// A server's reply.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Reply {
    /// A status, such as `OK`.
    Status(String),
    /// An error.
    Error(String),
    /// A number.
    Integer(i64),
    /// A string, or nil.
    Bulk(Option<Vec<u8>>),
    /// A list.
    Array(Vec<Self>),
}

/// A connection. After an error it must be dropped.
#[derive(Debug)]
pub struct Connection {
    stream: BufReader<TcpStream>,
    time_limit: Duration,
    buffer: Vec<u8>,
}

fn invalid() -> io::Error {
    io::Error::new(io::ErrorKind::InvalidData, "the reply is not in the Redis protocol")
}

impl Connection {
    /// Connects. This, and each later call, fails after `time_limit`.
    pub async fn open(address: SocketAddr, time_limit: Duration) -> io::Result<Self> {
        let stream = timeout(time_limit, TcpStream::connect(address)).await??;
        stream.set_nodelay(true)?;
        Ok(Self { stream: BufReader::new(stream), time_limit, buffer: Vec::new() })
    }

    /// Sends a command and reads its reply.
    pub async fn call(&mut self, words: &[&[u8]]) -> io::Result<Reply> {
        self.buffer.clear();
        write!(self.buffer, "*{}\r\n", words.len())?;
        for word in words {
            write!(self.buffer, "${}\r\n", word.len())?;
            self.buffer.extend_from_slice(word);
            self.buffer.extend_from_slice(b"\r\n");
        }
        let time_limit = self.time_limit;
        let exchange = async {
            self.stream.write_all(&self.buffer).await?;
            self.reply(DEPTH_MAX).await
        };
        timeout(time_limit, exchange).await?
    }

    /// The fields of `INFO`.
    pub async fn info(&mut self) -> io::Result<BTreeMap<String, String>> {
        let Reply::Bulk(Some(text)) = self.call(&[b"INFO"]).await? else { return Ok(BTreeMap::new()) };
        let text = String::from_utf8_lossy(&text);
        let fields = text.lines().filter_map(|line| line.split_once(':'));
        Ok(fields.map(|(name, value)| (name.to_owned(), value.to_owned())).collect())
    }

    async fn reply(&mut self, depth: u8) -> io::Result<Reply> {
        self.buffer.clear();
        if (&mut self.stream).take(LINE_BYTES_MAX).read_until(b'\n', &mut self.buffer).await? == 0 {
            return Err(io::Error::new(io::ErrorKind::UnexpectedEof, "the server closed the connection"));
        }
        let (kind, rest) =
            self.buffer.strip_suffix(b"\r\n").and_then(<[u8]>::split_first).ok_or_else(invalid)?;
        let text = String::from_utf8_lossy(rest);
        Ok(match (kind, text.parse::<i64>()) {
            (b'+', _) => Reply::Status(text.into_owned()),
            (b'-', _) => Reply::Error(text.into_owned()),
            (b':', Ok(number)) => Reply::Integer(number),
            (b'$' | b'*', Ok(-1)) => Reply::Bulk(None),
            (b'$', Ok(length)) if length as u64 <= BULK_BYTES_MAX => {
                let mut bytes = vec![0; length as usize + 2];
                self.stream.read_exact(&mut bytes).await?;
                bytes.truncate(bytes.strip_suffix(b"\r\n").ok_or_else(invalid)?.len());
                Reply::Bulk(Some(bytes))
            }
            (b'*', Ok(count @ 0..)) if depth > 0 => {
                let mut items = Vec::new();
                for _ in 0..count {
                    items.push(Box::pin(self.reply(depth - 1)).await?);
                }
                Reply::Array(items)
            }
            _ => return Err(invalid()),
        })
    }
}
