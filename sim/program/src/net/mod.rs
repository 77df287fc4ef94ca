//! Sockets, with the API of `std::net` and `tokio::net`.

mod mailbox;
mod nonblocking;
pub(crate) mod ports;
pub mod tcp;
pub(crate) mod udp;

pub use mailbox::Mailbox;
pub use nonblocking::SocketStatus;
pub use tcp::{TcpListener, TcpStream};
pub use udp::UdpSocket;
