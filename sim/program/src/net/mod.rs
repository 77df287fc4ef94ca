//! Sockets, with the API of `std::net` and `tokio::net`.

pub mod tcp;
pub(crate) mod udp;

pub use tcp::{TcpListener, TcpStream};
pub use udp::UdpSocket;
