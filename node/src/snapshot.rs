//! Snapshots: the service's state as a byte string, read from one engine and loaded into another.
//!
//! The encoding is independent of the engine: for each family, a postcard sequence of its pairs in key order. A
//! received snapshot becomes a *new* store in its own directory, `state-G`. The file `STATE` names the generation in
//! use. It is replaced by a rename, so a crash leaves the old state or the new one. Every group but the first prefixes
//! these names with its id: `g2-state-G`.

use contract::{
    Batch, Durability, Engine, EngineError, Env, Family, Fs, FsError, GroupId, Mark, NodeId, OpenMode, Range,
    ReadStore, Replica, Service, Token,
};
use host::{Outgoing, Work};

use crate::apply::ApplyJob;
use crate::bugs;
use crate::group::{Group, PacketOf};
use crate::inventory::replace_file;
use crate::setup::HostError;

/// The host's keys begin with a zero byte; this one holds how far the log has been applied.
pub(crate) const APPLIED: &[u8] = b"\0applied";
/// How many pairs an installation writes in one batch.
const PAIRS_PER_BATCH: usize = 512;
/// Queued requests share a snapshot of at least this size. A smaller one is taken again, which saved replays rely on.
const LARGE_BYTES: usize = 1 << 20;

/// The prefix of a group's file names.
fn prefix(group: GroupId) -> String {
    if group == GroupId(0) { String::new() } else { format!("{group}-") }
}

pub(crate) fn directory(group: GroupId, generation: u64) -> String {
    format!("{}state-{generation}", prefix(group))
}

fn pointer(group: GroupId) -> String {
    format!("{}STATE", prefix(group))
}

/// Returns the generation in use, and removes the directories of other generations.
pub(crate) async fn current_generation<F: Fs>(fs: &F, group: GroupId) -> Result<u64, HostError> {
    let generation = match fs.open(&pointer(group), OpenMode::Existing).await {
        Err(FsError::NotFound { .. }) => 0,
        Err(error) => return Err(error.into()),
        Ok(file) => {
            let bytes = storage::read_at(&file, 0, POINTER_BYTES).await?;
            decode_pointer(&bytes).ok_or(HostError::Undecodable { what: "the file STATE" })?
        }
    };
    let states = format!("{}state-", prefix(group));
    for name in fs.list("").await? {
        if name.starts_with(&states) && name != directory(group, generation) {
            fs.remove_dir(&name).await?;
        }
    }
    Ok(generation)
}

/// The generation in eight little-endian bytes, then their CRC-32C in four.
const POINTER_BYTES: usize = 12;

pub(crate) fn encode_pointer(generation: u64) -> Vec<u8> {
    let bytes = generation.to_le_bytes();
    [&bytes[..], &crc32c::crc32c(&bytes).to_le_bytes()].concat()
}

pub(crate) fn decode_pointer(bytes: &[u8]) -> Option<u64> {
    let (generation, sum) = bytes.split_first_chunk::<8>()?;
    (sum == crc32c::crc32c(generation).to_le_bytes()).then(|| u64::from_le_bytes(*generation))
}

pub(crate) async fn applied_mark(store: &impl ReadStore) -> Result<Mark, HostError> {
    match store.get(APPLIED).await? {
        None => Ok(Mark::ZERO),
        Some(bytes) => {
            postcard::from_bytes(&bytes).map_err(|_| HostError::Undecodable { what: "the applied mark" })
        }
    }
}

pub(crate) fn put_applied_mark(batch: &mut Batch, mark: Mark) {
    // `mark` encodes as two varints of at most 10 bytes each, so 20 bytes are enough.
    let bytes = postcard::to_extend(&mark, Vec::with_capacity(20)).expect("encoding to a Vec cannot fail");
    batch.put(APPLIED, bytes);
}

pub(crate) type KeyValuePairs = Vec<(Vec<u8>, Vec<u8>)>;

impl<R, S, E, V> Group<R, S, E, V>
where
    R: Replica,
    S: Service,
    E: Engine,
    V: Env<PacketOf<R, S>>,
{
    /// Reads a chunk of the snapshot `wanted`, or the first chunk of a new one if that is not held.
    pub(crate) async fn read_chunk(
        &self,
        outgoing: &mut Outgoing,
        families: u8,
        to: NodeId,
        wanted: Option<Mark>,
        offset: u64,
    ) -> Result<(), HostError> {
        let Some((store, applied)) = self.store() else { return Ok(()) };
        let (offset, is_due) = outgoing.plan(wanted, offset, applied);
        if is_due {
            let (setup, snapshot, mut state) =
                (&self.inner.setup, store.snapshot(), Vec::<KeyValuePairs>::new());
            for family in (0..families).map(Family) {
                state.push(snapshot.scan(Range::all().of(family), usize::MAX).await?);
            }
            bugs::drop_last_pair(setup.cluster.bugs, &mut state);
            setup.observer.holds(setup.cluster.me, applied.index, &state);
            let bytes = encode_families(state, &setup.env).await;
            if bytes.len() >= LARGE_BYTES {
                self.answer_queued_with(applied);
            }
            outgoing.keep(applied, bytes);
        }
        let chunk = outgoing.part(offset, self.inner.setup.options.chunk_bytes);
        self.with_host(|host, driver| host.chunk_read(to, chunk, driver));
        Ok(())
    }

    /// Points the queued requests for chunks at a snapshot that was just taken. No entry was applied since they came.
    ///
    /// Protocols repeat a request that is not answered soon. If each repeat took a new snapshot, and that took longer
    /// than they wait, no transfer would get past its first chunk.
    fn answer_queued_with(&self, taken: Mark) {
        self.inner.tasks.change_each(|task| {
            if let ApplyJob::Work(Work::ReadChunk { snapshot, offset, .. }) = task {
                (*snapshot, *offset) = (Some(taken), 0);
            }
        });
    }

    /// Builds a new store from a snapshot and switches to it.
    pub(crate) async fn install(&self, token: Token, snapshot: Mark, state: &[u8]) -> Result<(), HostError> {
        let setup = &self.inner.setup;
        let Some(old) = self.inner.core.borrow().as_ref().map(|core| core.generation) else { return Ok(()) };
        let (group, generation) = (setup.cluster.group, old + 1);
        let families =
            decode_families(state).ok_or(HostError::Undecodable { what: "a received snapshot" })?;
        recreate_dir(&setup.fs, &directory(group, generation)).await?;
        let store = E::open(&setup.fs, &directory(group, generation), &setup.engine).await?;
        fill(&store, families).await?;
        assert_eq!(
            applied_mark(&store).await?,
            snapshot,
            "the last applied entry stored in the snapshot differs from the one that its sender announced"
        );
        // Switch to the new store only after it is complete and durable, so that a crash cannot expose a partial
        // snapshot.
        replace_file(&setup.fs, &pointer(group), encode_pointer(generation)).await?;
        match self.inner.core.borrow_mut().as_mut() {
            Some(core) => (core.store, core.generation) = (store, generation),
            None => return Ok(()),
        }
        self.with_host(|host, driver| host.replaced(snapshot, driver));
        self.inner.snapshots_installed.set(self.inner.snapshots_installed.get() + 1);
        setup.observer.installed(setup.cluster.me, snapshot);
        setup.fs.remove_dir(&directory(group, old)).await?;
        self.durable(token);
        self.after_applying();
        Ok(())
    }
}

async fn recreate_dir<F: Fs>(fs: &F, dir: &str) -> Result<(), FsError> {
    fs.remove_dir(dir).await?;
    fs.create_dir(dir).await
}

/// Encodes the pairs of each family as postcard would. It goes pair by pair, because a state may be large.
async fn encode_families<P>(families: Vec<KeyValuePairs>, env: &impl Env<P>) -> Vec<u8> {
    /// The longest varint of a length below 4 GiB.
    const LENGTH_BYTES: usize = 5;
    let size = |(key, value): &(Vec<u8>, Vec<u8>)| key.len() + value.len() + 2 * LENGTH_BYTES;
    let length =
        |length: usize, bytes| postcard::to_extend(&length, bytes).expect("encoding to a Vec cannot fail");
    let mut bytes =
        Vec::with_capacity(families.iter().flatten().map(size).sum::<usize>() + 256 * LENGTH_BYTES);
    for pairs in families {
        bytes = length(pairs.len(), bytes);
        for pair in pairs {
            for field in [&pair.0, &pair.1] {
                bytes = length(field.len(), bytes);
                bytes.extend_from_slice(field);
            }
            env.computed(size(&pair)).await;
        }
    }
    bytes
}

/// Decodes the pairs of each family, starting at family 0.
fn decode_families(mut state: &[u8]) -> Option<Vec<KeyValuePairs>> {
    let mut families = Vec::new();
    while !state.is_empty() {
        let (pairs, rest) = postcard::take_from_bytes(state).ok()?;
        families.push(pairs);
        state = rest;
    }
    Some(families)
}

async fn fill(store: &impl Engine, families: Vec<KeyValuePairs>) -> Result<(), EngineError> {
    let mut batch = Batch::default();
    let families = (0..).map(Family).zip(families);
    for (family, (key, value)) in
        families.flat_map(|(family, pairs)| pairs.into_iter().map(move |p| (family, p)))
    {
        batch.put_in(family, key, value);
        if batch.changes.len() == PAIRS_PER_BATCH {
            store.write(std::mem::take(&mut batch), Durability::Lazy).await?;
        }
    }
    store.write(batch, Durability::Lazy).await?;
    store.sync().await
}
