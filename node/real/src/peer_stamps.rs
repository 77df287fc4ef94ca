//! The file `PEERS`: the latest [`Stamp`] of each node, this one too.
//!
//! A stamp reaches the kernel before the messages after it are handled, so it survives a kill. A flush for each would
//! double the cost of a write. So a power loss may take the stamps of the last [`FLUSH_INTERVAL`].
//!
//! `PEERS` contains a 24-byte slot for each node, in node order, with the layout below. Numbers are little-endian.
//!
//! - A peer's slot holds the latest stamp received from that peer. Before the first contact, the slot is zero except
//!   for its checksum.
//! - The local node's slot holds the latest durable position of the local journal.
//!
//! | Offset | Bytes | Stamp |
//! |---|---|---|
//! | 0 | 8 | start count |
//! | 8 | 8 | position |
//! | 16 | 4 | id |
//! | 20 | 4 | CRC32C of the above |

use std::cell::RefCell;
use std::path::Path;
use std::time::Duration;

use contract::{File, FsError, NodeId};
use futures::FutureExt;
use node::inventory::{FolderDamage, replace_file};
use node::lineage::Stamp;
use storage::{StdFile, StdFs};
use tokio::sync::Notify;

use crate::error::ServerError;
use crate::folder;

pub(crate) const NAME: &str = "PEERS";
const FLUSH_INTERVAL: Duration = Duration::from_secs(1);
/// The slots of the first 21 nodes fit into one sector, so no write to them is torn.
const SLOT_BYTES: usize = 24;

pub(crate) struct PeerStamps {
    file: StdFile,
    /// One for each node.
    stamps: RefCell<Vec<Option<Stamp>>>,
    changed: Notify,
}

fn encode(stamp: Option<Stamp>) -> Vec<u8> {
    let Stamp { start, id, position, .. } = stamp.unwrap_or(Stamp::new(0, 0, 0));
    let mut slot = [&start.to_le_bytes()[..], &position.to_le_bytes(), &id.to_le_bytes()].concat();
    slot.extend(crc32c::crc32c(&slot).to_le_bytes());
    slot
}

/// The stamp of each node, or the damage of the file.
pub(crate) fn read(root: &Path, nodes: u16) -> Result<Result<Vec<Option<Stamp>>, FolderDamage>, ServerError> {
    Ok(decode(folder::read(root, NAME)?.as_deref(), nodes))
}

fn decode(file: Option<&[u8]>, nodes: u16) -> Result<Vec<Option<Stamp>>, FolderDamage> {
    let file = file.ok_or_else(|| FolderDamage::Missing(NAME.to_owned()))?;
    let slot = |index: usize| {
        let slot = file.get(index * SLOT_BYTES..)?.get(..SLOT_BYTES)?;
        let (start, position) = (slot.first_chunk()?, slot[8..].first_chunk()?);
        let id = u32::from_le_bytes(*slot[16..].first_chunk()?);
        let stamp = Stamp::new(u64::from_le_bytes(*start), id, u64::from_le_bytes(*position));
        (encode(Some(stamp)) == slot).then_some((stamp.start > 0).then_some(stamp))
    };
    // A server that joins later adds its slot.
    (0..(file.len() / SLOT_BYTES).max(nodes.into()))
        .map(|index| slot(index).ok_or(FolderDamage::Undecodable(NAME)))
        .collect()
}

impl PeerStamps {
    /// Reads the file, and writes it anew. It holds none of this node's promises, so its loss is only a warning.
    pub(crate) async fn open(
        fs: &StdFs,
        root: &Path,
        nodes: u16,
        is_expected: bool,
    ) -> Result<Self, ServerError> {
        let stamps = read(root, nodes)?.unwrap_or_else(|damage| {
            if is_expected {
                tracing::warn!("{damage}: this node cannot tell whether a peer went back in time before now");
            }
            vec![None; nodes.into()]
        });
        let content = stamps.iter().copied().flat_map(encode).collect();
        let file = replace_file(fs, NAME, content).await.map_err(ServerError::storage(root))?;
        Ok(Self { file, stamps: RefCell::new(stamps), changed: Notify::new() })
    }

    /// `None` for a node that never sent a stamp, or that the cluster lacks.
    pub(crate) fn get(&self, peer: NodeId) -> Option<Stamp> {
        *self.stamps.borrow().get(usize::from(peer.0).checked_sub(1)?)?
    }

    pub(crate) fn set(&self, peer: NodeId, stamp: Stamp) -> Result<(), FsError> {
        let stamps = &mut *self.stamps.borrow_mut();
        let first = peer.slot().min(stamps.len());
        stamps.resize(stamps.len().max(peer.slot() + 1), None);
        stamps[peer.slot()] = Some(stamp);
        self.changed.notify_one();
        let slots = stamps[first..=peer.slot()].iter().copied().flat_map(encode).collect();
        let write = self.file.write_at((first * SLOT_BYTES) as u64, slots);
        write.now_or_never().expect("a small write completes on its first poll").0
    }

    pub(crate) async fn flush(&self) -> Result<(), FsError> {
        self.file.sync_data().await
    }

    pub(crate) async fn keep_flushed(&self) {
        loop {
            self.changed.notified().await;
            if let Err(error) = self.flush().await {
                tracing::warn!("{error}");
            }
            tokio::time::sleep(FLUSH_INTERVAL).await;
        }
    }
}
