//! Receives snapshots. A large one is spooled to a file as it arrives, and loaded from there a block at a time.

use std::cell::{Cell, RefCell};

use contract::{
    Batch, Durability, Engine, EngineError, Env, File, Fs, Mark, NodeId, OpenMode, Replica, Service, Token,
};

use super::encoding::Decoder;
use super::{SnapshotSizes, applied_mark, directory, encode_pointer, pointer, spool_name};
use crate::group::{Group, PacketOf};
use crate::inventory::replace_file;
use crate::setup::HostError;

/// The file with the first bytes of an incoming snapshot. It need not survive a crash.
pub(crate) struct Spool<F> {
    snapshot: Mark,
    file: F,
    length: u64,
}

/// The bytes on their way to the spool, and the messages that wait for them.
pub(crate) struct SpoolBacklog<M> {
    bytes: Cell<usize>,
    bytes_max: usize,
    delayed: RefCell<Vec<(NodeId, M)>>,
}

impl<M> SpoolBacklog<M> {
    pub(crate) fn new(sizes: SnapshotSizes) -> Self {
        Self { bytes: Cell::new(0), bytes_max: sizes.backlog_bytes_max(), delayed: RefCell::default() }
    }

    pub(crate) fn grow(&self, bytes: usize) {
        self.bytes.update(|backlog| backlog + bytes);
    }

    #[inline]
    pub(crate) fn is_full(&self) -> bool {
        self.bytes.get() > self.bytes_max
    }

    pub(crate) fn delay(&self, to: NodeId, message: M) {
        self.delayed.borrow_mut().push((to, message));
    }

    /// Drops the messages to a peer, because their stream is gone.
    pub(crate) fn forget(&self, peer: NodeId) {
        self.delayed.borrow_mut().retain(|(to, _)| *to != peer);
    }
}

/// Writes a snapshot's pairs to an empty store.
struct Loader<'a, E> {
    store: &'a E,
    sizes: SnapshotSizes,
    decoder: Decoder,
    batch: Batch,
    batch_bytes: usize,
}

impl<E: Engine> Loader<'_, E> {
    async fn load(&mut self, bytes: &[u8]) -> Result<(), EngineError> {
        self.decoder.feed(bytes);
        while let Some((family, key, value)) = self.decoder.next_pair() {
            self.batch.put_in(family, key, value);
            self.batch_bytes += key.len() + value.len();
            if self.batch.changes.len() == self.sizes.batch_pairs()
                || self.batch_bytes >= self.sizes.large_bytes
            {
                self.batch_bytes = 0;
                self.store.write(std::mem::take(&mut self.batch), Durability::Lazy).await?;
            }
        }
        Ok(())
    }

    async fn finish(self) -> Result<(), HostError> {
        if !self.decoder.is_complete() {
            return Err(HostError::Undecodable { what: "a received snapshot" });
        }
        self.store.write(self.batch, Durability::Lazy).await?;
        Ok(self.store.sync().await?)
    }
}

type SpoolOf<E> = Option<Spool<<<E as Engine>::Fs as Fs>::File>>;

impl<R, S, E, V> Group<R, S, E, V>
where
    R: Replica,
    S: Service,
    E: Engine,
    V: Env<PacketOf<R, S>>,
{
    /// Appends a piece of a snapshot to the spool. Its first piece replaces any earlier snapshot.
    pub(crate) async fn spool(
        &self,
        spool: &mut SpoolOf<E>,
        snapshot: Mark,
        offset: u64,
        bytes: Vec<u8>,
    ) -> Result<(), HostError> {
        let (setup, backlog, size) = (&self.inner.setup, &self.inner.backlog, bytes.len());
        if offset == 0 {
            let file = setup.fs.open(&spool_name(&self.inner.seat.prefix()), OpenMode::Truncate).await?;
            *spool = Some(Spool { snapshot, file, length: 0 });
        }
        let spool = spool.as_mut().expect("the first piece of a snapshot has offset 0");
        spool.file.write_at(offset, bytes).await.0?;
        spool.length = offset + size as u64;
        backlog.bytes.update(|backlog| backlog - size);
        if !backlog.is_full() {
            backlog.delayed.take().into_iter().for_each(|(to, message)| self.inner.send(to, message));
        }
        Ok(())
    }

    /// Builds a new store from a snapshot and switches to it. `rest` holds the bytes that are not in the spool.
    pub(crate) async fn install(
        &self,
        token: Token,
        snapshot: Mark,
        spool: SpoolOf<E>,
        rest: &[u8],
    ) -> Result<(), HostError> {
        let (setup, Some(old)) = (&self.inner.setup, self.generation()) else { return Ok(()) };
        let (prefix, generation) = (self.inner.seat.prefix(), old + 1);
        let folder = directory(&prefix, generation);
        setup.fs.remove_dir(&folder).await?;
        setup.fs.create_dir(&folder).await?;
        let store = E::open(&setup.fs, &folder, &setup.engine).await?;
        let sizes = self.inner.snapshot_sizes();
        let mut loader = Loader {
            store: &store,
            sizes,
            decoder: Decoder::default(),
            batch: Batch::default(),
            batch_bytes: 0,
        };
        if let Some(spool) = spool {
            // The spool may be left from an abandoned transfer.
            let length = if spool.snapshot == snapshot { spool.length } else { 0 };
            for offset in (0..length).step_by(sizes.large_bytes) {
                let size = (length - offset).min(sizes.large_bytes as u64) as usize;
                loader.load(&storage::read_at(&spool.file, offset, size).await?).await?;
                setup.env.computed(size).await;
            }
            setup.fs.remove(&spool_name(&prefix)).await?;
        }
        loader.load(rest).await?;
        loader.finish().await?;
        assert_eq!(
            applied_mark(&store).await?,
            snapshot,
            "the last applied entry stored in the snapshot differs from the one that its sender announced"
        );
        let placed = self.read_placed_state(&store).await?;
        // Switch to the new store only after it is complete and durable, so that a crash cannot expose a partial
        // snapshot.
        replace_file(&setup.fs, &pointer(&prefix), encode_pointer(generation)).await?;
        match self.inner.core.borrow_mut().as_mut() {
            Some(core) => (core.store, core.generation) = (store, generation),
            None => return Ok(()),
        }
        self.inner.placed.replace(placed);
        self.with_host(|host, driver| host.replaced(snapshot, driver));
        self.inner.snapshots_installed.set(self.inner.snapshots_installed.get() + 1);
        setup.observer.installed(self.inner.seat.server(), snapshot);
        setup.fs.remove_dir(&directory(&prefix, old)).await?;
        self.durable(token);
        self.after_applying();
        Ok(())
    }
}
