//! The queue of unsent frames for each peer. `peers` moves the bytes.
//!
//! A link is a [stream](contract::Env::send_stream): it never loses a frame and then delivers a later one, unless the
//! replica was notified in between. Its *generation* counts the streams that this side has ended.

use std::cell::{Cell, RefCell};

use contract::NodeId;
use node::lineage::Stamp;
use tokio::net::TcpStream;
use tokio::sync::Notify;

use crate::streams::StreamTable;
use crate::wire::{self, Frame};

/// If the outbox grows beyond this, the stream is broken.
const OUTBOX_BYTES_MAX: usize = 64 << 20;
/// Beyond this, requests and responses are dropped instead, because their sessions retry.
const CROWDED_BYTES: usize = 16 << 20;

/// A connection after its greetings.
pub(crate) struct PeerConnection {
    pub(crate) stream: TcpStream,
    /// The wire version.
    pub(crate) version: u32,
    /// The peer's current start.
    pub(crate) start: Option<Stamp>,
}

#[derive(Default)]
pub(crate) struct PeerLink {
    outbox: RefCell<Vec<u8>>,
    filled: Notify,
    generation: Cell<u64>,
    /// Frames were dropped, and the replica does not know yet.
    is_broken: Cell<bool>,
    ended: Notify,
    /// A connection that the peer opened.
    offered: RefCell<Option<PeerConnection>>,
    is_offered: Notify,
    /// The wire version, while there is a connection.
    pub(crate) version: Cell<Option<u32>>,
    /// The peer's start, as of the latest connection.
    pub(crate) start: Cell<Option<Stamp>>,
    /// Whether the peer has accepted this node since it started.
    pub(crate) has_accepted: Cell<bool>,
    /// Unused unless the store is sharded.
    pub(crate) streams: StreamTable,
}

impl PeerLink {
    pub(crate) fn send(&self, to: NodeId, frame: &Frame) {
        let waiting = self.outbox.borrow().len();
        if self.is_broken.get() || waiting > CROWDED_BYTES && frame.is_retried() {
            return;
        }
        if waiting > OUTBOX_BYTES_MAX {
            tracing::warn!("{to} is {} MiB behind; dropping its connection", waiting >> 20);
            return self.lose();
        }
        let pushed = wire::push(&mut self.outbox.borrow_mut(), |out| frame.write(out));
        match pushed {
            // The outbox was empty, so the sending task may be waiting for a frame. Wake it.
            Ok(()) if waiting == 0 => self.filled.notify_one(),
            Ok(()) => {}
            Err(error) => {
                tracing::error!("cannot send to {to}: {error}");
                self.lose();
            }
        }
    }

    /// Ends the stream at the replica's request. Later frames start a new stream.
    pub(crate) fn close(&self) {
        self.outbox.take();
        self.is_broken.set(false);
        self.generation.update(|generation| generation + 1);
        self.ended.notify_one();
    }

    /// Ends the stream, and drops all frames until [`PeerLink::take_loss`].
    pub(crate) fn lose(&self) {
        self.close();
        self.is_broken.set(true);
    }

    /// Whether frames were lost since the last call. The caller must notify the replica.
    pub(crate) fn take_loss(&self) -> bool {
        self.is_broken.take()
    }

    pub(crate) fn generation(&self) -> u64 {
        self.generation.get()
    }

    /// Returns once this generation has ended.
    pub(crate) async fn ended(&self, generation: u64) {
        while self.generation() == generation {
            self.ended.notified().await;
        }
    }

    /// Returns once there is something to send.
    pub(crate) async fn filled(&self) {
        while self.outbox.borrow().is_empty() {
            self.filled.notified().await;
        }
    }

    /// Exchanges an empty buffer for the frames that wait.
    pub(crate) fn swap(&self, buffer: &mut Vec<u8>) {
        assert!(buffer.is_empty(), "the send buffer must be empty before it is swapped with the outbox");
        std::mem::swap(buffer, &mut self.outbox.borrow_mut());
    }

    pub(crate) fn offer(&self, connection: PeerConnection) {
        self.offered.replace(Some(connection));
        self.is_offered.notify_one();
    }

    /// Returns once the peer has opened a connection.
    pub(crate) async fn offered(&self) {
        while self.offered.borrow().is_none() {
            self.is_offered.notified().await;
        }
    }

    pub(crate) async fn accept(&self) -> PeerConnection {
        self.offered().await;
        self.offered
            .take()
            .expect("`offered()` should return only after the peer's incoming connection is stored")
    }
}
