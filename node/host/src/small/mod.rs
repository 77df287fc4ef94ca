//! A small trait for writing a protocol in few lines, and its adapter.
//!
//! Implement [`Protocol`] to write a protocol or to wrap a consensus library. [`Adapted`] turns it into a
//! [`contract::Replica`], which can be run, swept, shrunk and explored like any other.
//!
//! A protocol receives events and acts through [`Out`]. It may treat each call as complete immediately:
//!
//! - **Writes.** Messages and commits wait until all earlier writes are durable. So a crash loses nothing that others
//!   have seen. A leader may count itself as soon as it has appended an entry.
//! - **The log.** [`Out::log`] holds the entries. The adapter persists, recovers and compacts them.
//! - **Snapshots.** The protocol asks to send a snapshot to a peer. It is notified when one arrives at that peer, or at
//!   its own node.
//! - **Requests.** The protocol receives writes only while it leads, and reads too unless it sets
//!   [`Protocol::READS_AT_FOLLOWERS`]. Reads go through the log unless it implements a faster way.
//!
//! `seedbed new NAME --protocol` writes a complete example.
//!
//! Implement [`contract::Replica`] instead for membership changes, logs that are not chains, answers without a service,
//! or requests that must wait before they enter the log.
//!
//! A `Protocol` calls methods for its I/O, whereas a `Replica` emits *effects*. An effect is an instruction to Seedbed,
//! such as "send this message".
//!
//! | Your library wants to | `Protocol` calls | `Replica` emits |
//! |---|---|---|
//! | store term and vote | `out.save` | `Persist`; keep its token |
//! | append or overwrite entries | `out.append` | `Persist`, one record per entry |
//! | send a vote or acknowledgement | `out.send` | `Send`, with the `Persist` token as `after` |
//! | send a leader's entries | `out.send_at_once` | `Send`, without `after` |
//! | apply entries | `out.commit` | `Commit` |
//! | set a timer | `out.set_timer` | `SetTimer` |
//! | answer a proposal | nothing; return its log position | `Proposed` or `Reject` |
//! | serve a read | `out.confirm_read`, `out.serve_read` | `ReadAt` |
//! | transfer a snapshot | `out.send_snapshot` | `ReadChunk`; `Stage`, then `Install` |
//! | compact the log | nothing | `Purge`, up to the last durably applied entry |
//! | load the log | `out.log` | nothing; call `Recovered::log` |
//!
//! The template's `Options` show how to follow `cluster.suspect-after`. `seedbed/tests/chain.rs` serves reads at a
//! chain's tail.

mod adapted;
mod adapter_state;
mod confirm;
mod message;
mod out;
mod record;
mod size;
mod snapshot;
#[cfg(test)]
mod tests;
mod text;

use std::fmt::Debug;
use std::hash::Hash;
use std::ops::RangeInclusive;

use contract::{
    Channel, Cluster, Control, Epoch, FailureModel, Index, Mark, NodeId, Payload, ProtocolOptions, Rejection,
    RequestId, Role,
};
use serde::{Serialize, de::DeserializeOwned};

pub use adapted::Adapted;
pub use message::{Message, Timer};
pub use out::Out;
pub use record::Record;
pub use size::serialized_size;
pub use text::Text;

/// A protocol that replicates a log. See the [module](self).
///
/// The explorer compares states, and the digest of a run covers messages. Both use the [`Debug`] output. A derived
/// implementation shows every field. A manual one must show everything that affects behaviour.
pub trait Protocol: Clone + Debug + Send + Sync + Sized + 'static {
    /// Its name in scenarios.
    const NAME: &'static str;
    /// The kind of link that it assumes.
    const CHANNEL: Channel = Channel::Datagram;
    /// The failures that it tolerates.
    const FAILURES: FailureModel = FailureModel::MINORITY;
    /// Whether [`Protocol::read`] is called in every role, so that a chain can read at its tail. Clients then remember
    /// one node for reads and another for writes.
    const READS_AT_FOLLOWERS: bool = false;
    /// Its options, which are part of a scenario. `()` if there are none.
    type Options: ProtocolOptions;
    /// The messages between its members.
    type Message: Clone + Debug + Send + Sync + 'static;
    /// Identifies its timers. `()` if it needs only one at a time.
    type Timer: Copy + Debug + Ord + Hash + Send + Sync + 'static;
    /// Its persistent state apart from the log. In Raft, the term and the vote.
    type State: Clone + Debug + Default + Send + Sync + Serialize + DeserializeOwned + 'static;

    /// Starts from the last [saved](Out::save) state and the log in [`Out::log`].
    fn start(cluster: &Cluster<Self::Options>, state: Self::State, out: &mut Out<Self>) -> Self;
    /// A message from another member.
    fn on_message(&mut self, from: NodeId, message: Self::Message, out: &mut Out<Self>);
    /// A timer fired; it is no longer armed.
    fn on_timer(&mut self, timer: Self::Timer, out: &mut Out<Self>);
    /// On the leader, appends a payload to the log and returns its mark, as [`Out::add`] does.
    ///
    /// # Errors
    /// The reason for refusing the proposal.
    fn propose(&mut self, payload: Payload, out: &mut Out<Self>) -> Result<Mark, Rejection>;
    /// The role that it believes it has.
    fn role(&self) -> Role;
    /// The latest epoch that it has seen.
    fn epoch(&self) -> Epoch;

    /// The leader that it follows. Clients are redirected there.
    fn leader(&self) -> Option<NodeId> {
        None
    }
    /// An invariant of the protocol that another member's message broke.
    fn broken(&self) -> Option<&'static str> {
        None
    }
    /// Handles a read. Complete it with [`Out::serve_read`] or [`Out::refuse`]. By default the read goes through the
    /// leader's log, which is correct for any protocol but costs a write. [`Out::confirm_read`] needs no write.
    ///
    /// Only the leader receives reads, unless [`Protocol::READS_AT_FOLLOWERS`] is set. To send the client to the node
    /// that serves them, name that node in [`Rejection::NotLeader`].
    fn read(&mut self, request: RequestId, out: &mut Out<Self>) {
        if self.role() != Role::Leader {
            // Only a leader may propose.
            return out.refuse(request, Rejection::NotLeader { leader: self.leader() });
        }
        match self.propose(Payload::Noop, out) {
            Ok(mark) => out.serve_read_behind(request, mark),
            Err(reason) => out.refuse(request, reason),
        }
    }
    /// Handles an operator's request. The adapter handles [`Control::Compact`] itself.
    ///
    /// # Errors
    /// The reason for refusing the request.
    fn control(&mut self, _control: Control, _out: &mut Out<Self>) -> Result<(), Rejection> {
        Err(Rejection::Unsupported)
    }
    /// The stream to a peer broke, and messages in flight may be lost. Never called on datagrams.
    fn on_disconnect(&mut self, _peer: NodeId, _out: &mut Out<Self>) {}
    /// The log now begins after a new mark, because it was compacted or a snapshot was installed. This is for protocols
    /// that also keep their own log.
    fn on_log_start(&mut self, _start: Mark, _out: &mut Out<Self>) {}
    /// A peer has received a [snapshot](Out::send_snapshot) and holds all entries up to an index.
    fn on_snapshot_arrived(&mut self, _peer: NodeId, _upto: Index, _out: &mut Out<Self>) {}
    /// How many durably applied entries the log retains, so that lagging followers need no snapshot. When their number
    /// exceeds the range's maximum, it is cut to the minimum.
    fn keeps(_options: &Self::Options) -> RangeInclusive<u64> {
        100..=1000
    }
    /// A message's wire size in bytes, which affects its transmission time. Implement it with [`serialized_size`].
    ///
    /// The default is the size in memory, without the data on the heap, so entries travel almost for free. Where bytes
    /// matter, `seedbed compare` does not rank a protocol that keeps the default.
    fn wire_size(message: &Self::Message) -> usize {
        size_of_val(message)
    }
}
