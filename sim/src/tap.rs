//! Taps observe a world's events as values. They affect neither the run nor its digest.

use std::fmt::Display;
use std::fmt::Write as _;
use std::rc::Rc;

use contract::{Address, NodeId, Time};

use crate::disk::device::Access;
use crate::disk::loss::Fate;
use crate::fault::{Fault, Injected};
use crate::fs::MetadataChange;
use crate::kernel::KernelState;
use crate::network;
use crate::world::{World, WorldInner};

/// A callback that receives each event and its time.
pub type Tap = Box<dyn FnMut(Time, Sight<'_>)>;

/// A callback that receives the time, the sender and the content of each message.
pub type Inspector<M> = Box<dyn Fn(Time, Address, &M)>;

/// A function that turns a message into the text that a tap sees.
pub type Describer<M> = Box<dyn Fn(&M) -> Rc<dyn Display>>;

/// How many copies of recent messages are kept at hand.
const CACHE_SLOTS: usize = 256;

/// Copies messages for later formatting. Equal messages, such as those of a broadcast, share one copy.
pub(crate) struct MessageCache<M> {
    copy: Describer<M>,
    /// Recent copies with their hashes, indexed by the hash's low bits.
    recent: Vec<Option<(u64, Rc<dyn Display>)>>,
    inspector: Option<Inspector<M>>,
}

impl<M> MessageCache<M> {
    fn of(&mut self, message: &M, hash: u64) -> Rc<dyn Display> {
        let slot = &mut self.recent[hash as usize % CACHE_SLOTS];
        slot.take_if(|(known, _)| *known != hash);
        Rc::clone(&slot.get_or_insert_with(|| (hash, (self.copy)(message))).1)
    }
}

/// An event that a tap receives. Messages are numbered in sending order.
#[non_exhaustive]
#[expect(missing_docs, reason = "the variants name their fields")]
pub enum Sight<'a> {
    /// A message leaves.
    Sent { id: u64, from: Address, to: Address, message: Rc<dyn Display> },
    /// A message or its duplicate arrives.
    Delivered { id: u64, to: Address },
    /// A message is lost. A stream retransmits it.
    Lost { id: u64, why: &'static str },
    /// An endpoint learns that a stream is broken.
    Disconnected { at: Address, peer: Address },
    /// An endpoint's timer fires.
    Timer(Address),
    /// A disk receives a read, write or flush. `waits` is set if the request takes time.
    Disk { node: Address, access: Access, file: u64, path: &'a str, offset: u64, bytes: usize, waits: bool },
    /// A request that waited is done.
    DiskDone(Address),
    /// A disk fails or lies.
    DiskTrouble { node: Address, what: &'a str, path: &'a str },
    /// A node loses power. `sectors` has each un-flushed sector's file, offset and fate. `undone` counts the lost
    /// directory changes.
    Crashed { node: NodeId, sectors: &'a [(u64, u64, Fate)], undone: u64 },
    /// A node's process ends.
    Killed(NodeId),
    /// A node is up again.
    Restarted(NodeId),
    /// A fault has struck.
    Injected(&'a Fault, Injected),
    /// A fault ends.
    Recovered(Injected),
    /// A name or a size changes. `path` is the new name, and `len` the new size if that changes.
    Metadata { node: Address, change: MetadataChange, path: &'a str, len: u64 },
}

impl<M> World<M> {
    /// Shows `tap` what happens from now on. The tap must not use the world.
    pub fn set_tap(&self, tap: Tap)
    where
        M: Clone + Display + 'static,
    {
        self.inner.message_cache.replace(Some(MessageCache {
            copy: Box::new(|message| Rc::new(message.clone())),
            recent: vec![None; CACHE_SLOTS],
            inspector: None,
        }));
        self.kernel().state.borrow_mut().tap = Some(tap);
    }

    /// Shows `inspector` each message just after the tap has seen it leave. Does nothing without a tap. The inspector
    /// must not use the world.
    pub fn inspect_sent(&self, inspector: Inspector<M>) {
        if let Some(cache) = &mut *self.inner.message_cache.borrow_mut() {
            cache.inspector = Some(inspector);
        }
    }

    /// Replaces the text of messages for the tap, but not for the trace. Does nothing without a tap. The describer must
    /// not use the world.
    pub fn describe_sent(&self, describer: Describer<M>) {
        if let Some(cache) = &mut *self.inner.message_cache.borrow_mut() {
            cache.copy = describer;
        }
    }

    /// Writes a line into the trace that the digest does not cover.
    pub fn remark(&self, line: &str) {
        self.kernel().state.borrow_mut().trace(|_, out| out.write_str(line));
    }
}

impl<M> WorldInner<M> {
    /// Shows the message that was counted last.
    #[inline]
    pub(crate) fn show_sent(&self, state: &mut KernelState, (from, to): (u32, u32), message: &M, hash: u64) {
        if state.tap.is_some() {
            self.show_to_tap(state, (from, to), message, hash);
        }
    }

    #[cold]
    fn show_to_tap(&self, state: &mut KernelState, (from, to): (u32, u32), message: &M, hash: u64) {
        let mut cache = self.message_cache.borrow_mut();
        let cache = cache.as_mut().expect("`set_tap` should have created the message cache");
        let (id, from, to) = (state.stats.messages_sent, state.address(from), state.address(to));
        state.show(|_| Sight::Sent { id, from, to, message: cache.of(message, hash) });
        if let Some(inspector) = &cache.inspector {
            inspector(state.now, from, message);
        }
    }
}

impl KernelState {
    #[inline]
    pub(crate) fn show<'a>(&mut self, sight: impl FnOnce(&Self) -> Sight<'a>) {
        if self.tap.is_some() {
            self.send_to_tap(sight(self));
        }
    }

    #[cold]
    fn send_to_tap(&mut self, sight: Sight<'_>) {
        if let Some(tap) = &mut self.tap {
            tap(self.now, sight);
        }
    }

    /// Counts a message that does not get across.
    pub(crate) fn lose(&mut self, id: u64, fate: network::MessageFate) {
        self.stats.count_lost(fate);
        let why = match fate {
            network::MessageFate::Cut => "cut off",
            network::MessageFate::Corrupt => "corrupted",
            network::MessageFate::Overflow => "dropped by a full link",
            network::MessageFate::Lost | network::MessageFate::Arrives => "lost",
        };
        self.show(|_| Sight::Lost { id, why });
    }
}
