//! chitchat's transport over simulated datagrams.
//!
//! The crate keeps the encoding of its messages private. So a message waits in a table, and a datagram carries its
//! number. The network then delays, reorders or loses it as usual. Only a duplicate has no effect.

use std::net::SocketAddr;
use std::sync::Arc;

use async_trait::async_trait;
use chitchat::ChitchatEnvelope;
use chitchat::transport::{RecvOutcome, SendOutcome, Socket, Transport};
use seedbed::net::UdpSocket;
use tokio::sync::Mutex;

/// The messages of one run. Those that have arrived are `None`.
#[derive(Clone, Default)]
pub struct MessageTable(Arc<Mutex<Vec<Option<ChitchatEnvelope>>>>);

struct SimulatedSocket {
    socket: UdpSocket,
    messages: MessageTable,
}

#[async_trait]
impl Transport for MessageTable {
    async fn open(&self, address: SocketAddr) -> anyhow::Result<Box<dyn Socket>> {
        Ok(Box::new(SimulatedSocket { socket: UdpSocket::bind(address).await?, messages: self.clone() }))
    }
}

#[async_trait]
impl Socket for SimulatedSocket {
    fn local_addr(&self) -> anyhow::Result<SocketAddr> {
        Ok(self.socket.local_addr()?)
    }

    async fn send(&mut self, to: SocketAddr, envelope: ChitchatEnvelope) -> anyhow::Result<SendOutcome> {
        let mut messages = self.messages.0.try_lock()?;
        let number = messages.len() as u64;
        messages.push(Some(envelope));
        Ok(SendOutcome { num_bytes_sent: self.socket.try_send_to(&number.to_le_bytes(), to)? })
    }

    async fn recv(&mut self) -> anyhow::Result<RecvOutcome> {
        loop {
            let mut number = [0; 8];
            let (num_bytes_received, from_addr) = self.socket.recv_from(&mut number).await?;
            if let Some(envelope) = self.messages.0.try_lock()?[u64::from_le_bytes(number) as usize].take() {
                return Ok(RecvOutcome { from_addr, envelope, num_bytes_received });
            }
        }
    }
}
