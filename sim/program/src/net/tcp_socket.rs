//! A TCP socket that is neither listening nor connected yet.

use std::cell::RefCell;
use std::io;
use std::net::{Ipv4Addr, SocketAddr};

use super::{TcpListener, TcpStream};
use crate::local::{ThreadBound, local};

/// A socket to set up, like `tokio::net::TcpSocket`. Its options are accepted, and have no effect.
#[derive(Debug)]
pub struct TcpSocket(ThreadBound<RefCell<Option<TcpListener>>>);

macro_rules! ignored_options {
    ($($name:ident($type:ty))*) => {$(
        /// Does nothing, and never fails.
        pub fn $name(&self, _: $type) -> io::Result<()> {
            Ok(())
        }
    )*};
}

impl TcpSocket {
    /// Creates a socket. It never fails.
    pub fn new_v4() -> io::Result<Self> {
        Ok(Self(local(RefCell::default())))
    }

    /// Fails with `Unsupported`, because the simulated network has no IPv6.
    pub fn new_v6() -> io::Result<Self> {
        Err(io::Error::new(io::ErrorKind::Unsupported, "the simulated network has no IPv6"))
    }

    ignored_options!(set_reuseaddr(bool) set_keepalive(bool) set_nodelay(bool) set_send_buffer_size(u32) set_recv_buffer_size(u32));

    /// Takes an address.
    ///
    /// # Errors
    /// As [`TcpListener::bind`], and if the socket has an address already.
    pub fn bind(&self, addr: SocketAddr) -> io::Result<()> {
        if self.0.borrow().is_some() {
            return Err(io::Error::new(io::ErrorKind::InvalidInput, "the socket has an address already"));
        }
        self.0.replace(Some(TcpListener::reserve(addr)?));
        Ok(())
    }

    /// Its address, or `0.0.0.0:0` if it has none. It never fails.
    pub fn local_addr(&self) -> io::Result<SocketAddr> {
        self.0.borrow().as_ref().map_or(Ok((Ipv4Addr::UNSPECIFIED, 0).into()), TcpListener::local_addr)
    }

    /// Starts to accept connections. A socket without an address gets a free port.
    ///
    /// # Errors
    /// If no port is free.
    pub fn listen(self, backlog: u32) -> io::Result<TcpListener> {
        let unbound = self.local_addr()?;
        let listener = RefCell::take(&self.0).map_or_else(|| TcpListener::reserve(unbound), Ok)?;
        listener.listen(backlog as usize);
        Ok(listener)
    }

    /// Connects from a free port, whatever address the socket has.
    ///
    /// # Errors
    /// As [`TcpStream::connect`].
    pub async fn connect(self, addr: SocketAddr) -> io::Result<TcpStream> {
        drop(self);
        TcpStream::connect(addr).await
    }
}
