//! Sockets, with the API of `std::net` and `tokio::net`.

#[cfg(feature = "hyper")]
mod connector;
mod mailbox;
mod nonblocking;
pub(crate) mod ports;
mod readiness;
pub mod tcp;
mod tcp_socket;
pub(crate) mod udp;
pub(crate) mod unix;

#[cfg(feature = "hyper")]
pub use connector::Connector;
pub use mailbox::Mailbox;
pub use nonblocking::{Progress, SocketStatus};
pub use tcp::{TcpListener, TcpStream};
pub use tcp_socket::TcpSocket;
pub use udp::UdpSocket;
pub use unix::{UnixListener, UnixStream};

pub use crate::address::{ToAddr as ToSocketAddrs, lookup_host};
