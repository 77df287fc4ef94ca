//! Unix streams, with the API of `tokio::net`. Each is a TCP connection of a machine to itself.
//!
//! A socket's path is no file. It is taken only while its listener lives, so a restart finds no stale socket.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::io;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};

use super::tcp::{OwnedReadHalf, OwnedWriteHalf};
use super::{TcpListener, TcpStream};
use crate::machine::Node;

/// Linux's `net.core.somaxconn`, for which mio asks.
const BACKLOG: usize = 4096;

/// The address behind each path of a machine.
pub(crate) type UnixNames = RefCell<BTreeMap<PathBuf, SocketAddr>>;

/// A socket that accepts connections from its own machine, like `tokio::net::UnixListener`.
#[derive(Debug)]
pub struct UnixListener {
    node: Node,
    path: PathBuf,
    listener: TcpListener,
}

impl UnixListener {
    /// Listens at a path.
    ///
    /// # Errors
    /// If another listener has the path.
    ///
    /// # Panics
    /// Outside of a program of a simulated machine.
    pub fn bind(path: impl AsRef<Path>) -> io::Result<Self> {
        let (node, path) = (Node::current(), path.as_ref().to_owned());
        if node.0.unix_names.borrow().contains_key(&path) {
            return Err(io::Error::new(io::ErrorKind::AddrInUse, format!("{} is taken", path.display())));
        }
        let listener = TcpListener::with_capacity((node.ip(), 0).into(), Some(BACKLOG))?;
        node.0.unix_names.borrow_mut().insert(path.clone(), listener.local_addr()?);
        Ok(Self { node, path, listener })
    }

    /// Waits for a connection. The peer has no address. It never fails.
    pub async fn accept(&self) -> io::Result<(UnixStream, ())> {
        self.listener.accept().await.map(|(stream, _)| (UnixStream(stream), ()))
    }
}

impl Drop for UnixListener {
    fn drop(&mut self) {
        self.node.0.unix_names.borrow_mut().remove(&self.path);
    }
}

/// A connection within a machine, like `tokio::net::UnixStream`. Its methods are those of [`TcpStream`].
#[derive(Debug)]
pub struct UnixStream(pub(super) TcpStream);

impl UnixStream {
    /// Connects to the listener at a path.
    ///
    /// # Errors
    /// `NotFound` if there is none.
    ///
    /// # Panics
    /// Outside of a program of a simulated machine.
    pub async fn connect(path: impl AsRef<Path>) -> io::Result<Self> {
        let addr = Node::current().0.unix_names.borrow().get(path.as_ref()).copied();
        let missing = || {
            io::Error::new(io::ErrorKind::NotFound, format!("nothing listens at {}", path.as_ref().display()))
        };
        let addr = addr.ok_or_else(missing)?;
        TcpStream::connect(addr).await.map(Self)
    }

    /// Splits the stream into halves that separate tasks can own.
    pub fn into_split(self) -> (OwnedReadHalf, OwnedWriteHalf) {
        self.0.into_split()
    }
}

impl std::ops::Deref for UnixStream {
    type Target = TcpStream;

    fn deref(&self) -> &TcpStream {
        &self.0
    }
}
