//! Opens a store: loads the manifest's tables, then replays the newer logs.
//!
//! - The file `CURRENT` names the manifest to replay.
//! - The tables apply from oldest to newest: the deepest level first, and level 0 last. Within level 0, they go by
//!   ascending file number.
//! - A write-ahead log is skipped if its number is less than the manifest's `log floor`. A batch is skipped if its
//!   sequence number is at most the manifest's `flushed`.

use std::cell::RefCell;
use std::collections::BTreeSet;
use std::rc::Rc;

use contract::{EngineError, Fs, TornTail};
use futures::lock::Mutex;

use super::cache::BlockCache;
use super::counters::StatsCounters;
use super::maintain::MaintenanceState;
use super::manifest::{self, Manifest, ManifestEdit};
use super::memtable::Memtable;
use super::table::{self, Table, TableBuilder};
use super::version::{LEVELS, TableSet, TableSetChange};
use super::{FORMAT, Lsm, LsmInner, LsmOptions, LsmState, MemtableWithLog, wal};
use crate::paths;
use crate::poison::PoisonFlag;
use crate::replay::{BatchReplay, LogLocation};

const SUFFIXES: [&str; 3] = [".table", ".wal", ".manifest"];

/// The numbers of the files in a store's folder.
#[derive(Debug, Default)]
struct FileNumbers {
    tables: BTreeSet<u64>,
    logs: BTreeSet<u64>,
    manifests: BTreeSet<u64>,
}

impl FileNumbers {
    fn of(names: &[String]) -> Self {
        let of = |suffix| names.iter().filter_map(move |name| paths::numbered(name, suffix)).collect();
        let [tables, logs, manifests] = SUFFIXES.map(of);
        Self { tables, logs, manifests }
    }

    fn next(&self) -> u64 {
        let all = [&self.tables, &self.logs, &self.manifests];
        all.iter().filter_map(|numbers| numbers.last()).max().map_or(1, |number| number + 1)
    }
}

pub(super) async fn open<F: Fs>(fs: &F, dir: &str, options: LsmOptions) -> Result<Lsm<F>, EngineError> {
    tracing::info!(target: "lsm", dir, "opens");
    let (lock, names) = paths::open_folder(fs, dir, FORMAT.lock_file, options.bugs, |name| {
        let numbered = SUFFIXES.iter().any(|suffix| paths::numbered(name, suffix).is_some());
        numbered || name == "CURRENT" || name == "CURRENT.next"
    })
    .await?;
    let files = FileNumbers::of(&names);
    let found = manifest::read(fs, dir).await?;
    if found.is_none() && !(files.tables.is_empty() && files.logs.is_empty()) {
        // The folder has tables or logs but no `CURRENT` file. A store creates `CURRENT` before any table or log, so
        // `CURRENT` must have been lost.
        let file = format!("{dir}/CURRENT").into();
        return Err(EngineError::Corrupt { file, offset: 0, what: "is missing, though the store is not" });
    }
    let (mut edit, torn_manifest) = found.unwrap_or_default();
    let mut next_file = files.next().max(edit.next_file);
    assert!(edit.log_floor < next_file, "the oldest needed log's number must be below the next file number");
    let mut take_number = || {
        next_file += 1;
        next_file - 1
    };
    if let (Some(torn), true) =
        (&torn_manifest, edit.added.iter().any(|(_, meta)| !files.tables.contains(&meta.number)))
    {
        // The manifest's last edit is unreadable, and a table that the earlier edits list is missing. So the last edit
        // removed that table. A table is deleted only after its removal is durable, so the edit is corrupt, not torn.
        let TornTail { file, offset, what } = torn.clone();
        return Err(EngineError::Corrupt { file, offset, what });
    }
    let (memtable, counters) = (Memtable::default(), Rc::new(StatsCounters::default()));
    let mut replay = BatchReplay::new(edit.flushed);
    for &number in files.logs.range(edit.log_floor..) {
        let log = LogLocation { identity: wal::identity(number), path: wal::path(dir, number).into() };
        replay.read(fs, &log, |found| memtable.apply(found.seq, found.batch)).await?;
    }
    assert!(
        replay.last() >= edit.flushed,
        "log replay must not end before the last batch that was flushed to a table"
    );
    edit.flushed = replay.last();
    assert!(
        memtable.is_empty() || memtable.last_seq() == edit.flushed,
        "the recovered memtable must end with the last replayed batch"
    );
    counters.count(|stats| stats.bytes_read_from_files += replay.bytes_read());
    let torn_tails = torn_manifest.into_iter().chain(replay.into_torn()).collect();
    if !memtable.is_empty() {
        let mut builder = TableBuilder::new(take_number(), &options);
        builder.add_memtable(&memtable);
        // The call to `Manifest::create` below syncs the directory, which also makes this table's directory entry
        // durable.
        let meta = table::write(fs, dir, builder.finish()).await?.meta;
        counters.count(|stats| stats.bytes_written_to_files += meta.bytes);
        edit.added.push((0, meta));
    }
    let version = open_version(fs, dir, &edit, &counters).await?;
    let (manifest_number, log_number) = (take_number(), take_number());
    (edit.log_floor, edit.next_file) = (log_number, next_file);
    assert!(manifest_number >= files.next(), "the new manifest's number must be unused");
    let manifest = Manifest::create(fs, dir, manifest_number, &edit, options.bugs).await?;
    remove_orphans(fs, dir, &files, &edit).await?;
    assert!(manifest_number < log_number && log_number < next_file, "file numbers must increase");
    let state = LsmState {
        seq: edit.flushed,
        durable: edit.flushed,
        flushed: edit.flushed,
        active: MemtableWithLog::new(dir, log_number),
        full: Vec::new(),
        choice: version.due_compaction(&options),
        version: Rc::new(version),
        obsolete: Vec::new(),
        next_file,
    };
    Ok(Lsm(Rc::new(LsmInner {
        write_stalls: 0.into(),
        fs: fs.clone(),
        dir: dir.into(),
        options,
        cache: Rc::new(BlockCache::new(options.block_cache_bytes, &counters)),
        state: RefCell::new(state),
        poison: PoisonFlag::new(dir),
        torn_tails,
        logging: Mutex::new(()),
        maintenance: Mutex::new(MaintenanceState { manifest, replaced_logs: Vec::new(), compaction: None }),
        counters,
        _lock: lock,
    })))
}

async fn open_version<F: Fs>(
    fs: &F,
    dir: &str,
    edit: &ManifestEdit,
    counters: &Rc<StatsCounters>,
) -> Result<TableSet<F>, EngineError> {
    let mut added = Vec::new();
    for (level, meta) in &edit.added {
        assert!(*level < LEVELS, "the manifest names a level that does not exist");
        added.push((*level, Rc::new(Table::open(fs, dir, meta.clone(), counters).await?)));
    }
    Ok(TableSet::empty().with(&TableSetChange { removed: Vec::new(), added }))
}

/// Removes the files that the new manifest does not list. All batches of the logs are in tables by this point.
async fn remove_orphans<F: Fs>(
    fs: &F,
    dir: &str,
    files: &FileNumbers,
    edit: &ManifestEdit,
) -> Result<(), EngineError> {
    let live: BTreeSet<u64> = edit.added.iter().map(|(_, meta)| meta.number).collect();
    for number in &files.manifests {
        fs.remove(&manifest::path(dir, *number)).await?;
    }
    for number in files.tables.difference(&live) {
        fs.remove(&table::path(dir, *number)).await?;
    }
    for number in &files.logs {
        fs.remove(&wal::path(dir, *number)).await?;
    }
    Ok(())
}
