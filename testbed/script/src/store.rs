//! The subject `store`: the journal or an engine on one disk, with its clients' operations.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::pin::Pin;
use std::rc::Rc;

use contract::figure::{Cell, Figure, Row};
use contract::kv::{Op, Ret};
use contract::{Batch, Bugs, Bytes, ClientId, Durability, Engine, NodeId, Range, ReadStore};
use runner::engine::{ServerEngine, ServerFs};
use storage::any::{AnyOptions, NAMES, Tuning};
use storage::{Journal, JournalOptions};
use timeline::Stage;

use crate::disk::Disk;
use crate::operations::Operations;
use crate::subject::{CommandResult, Options, Subject, number, unknown, words};
use crate::syntax::Argument;

const NODE: NodeId = NodeId(1);
const FOLDER: &str = "store";
/// Spaces pad an engine's values to this size. Four then fill a page of the B-tree, and three a memtable.
const VALUE_BYTES: usize = 100;

/// A key with its new value, or with `None` for a deletion.
type Change = (Bytes, Option<Bytes>);
type PendingWrite = Pin<Box<dyn Future<Output = CommandResult>>>;

#[derive(Clone)]
enum OpenStore {
    /// A map in memory, whose changes are the journal's records.
    Journal(Journal<ServerFs>, Rc<RefCell<BTreeMap<Bytes, Option<Bytes>>>>),
    Engine(ServerEngine),
}

pub(crate) struct Store {
    stage: Stage,
    operations: Operations,
    /// `None` for the journal.
    engine: Option<AnyOptions>,
    bugs: Bugs,
    /// A write that has stopped before its flush.
    pending: Option<(ClientId, PendingWrite)>,
    /// `None` after a restart that failed.
    open: Option<OpenStore>,
    disk: Disk,
}

/// Options with which a few keys fill memtables, pages and levels.
fn tiny_engine(name: &str, bugs: Bugs) -> CommandResult<AnyOptions> {
    let options = AnyOptions::named(name).ok_or_else(|| {
        let names = Vec::from_iter(NAMES.iter().map(|(name, _)| *name)).join(", ");
        format!("which engine? Write engine=NAME, with one of journal, {names}")
    })?;
    let mut tuning = Tuning::default();
    (tuning.memtable_bytes, tuning.page_bytes, tuning.bugs) = (Some(3 * VALUE_BYTES), Some(512), bugs);
    let mut options = options.tuned(&tuning);
    if let AnyOptions::Lsm(lsm) = &mut options {
        (lsm.l0_tables, lsm.fanout, lsm.level_bytes) = (2, 2, 5 * VALUE_BYTES as u64);
        lsm.block_bytes = 8 * VALUE_BYTES;
    }
    Ok(options)
}

fn open_journal(disk: &Disk, bugs: Bugs) -> CommandResult<(Journal<ServerFs>, Vec<Change>)> {
    let options = JournalOptions { segment_bytes: 64 << 10, bugs };
    let (journal, recovery) = disk.finish(Journal::open(disk.fs(), FOLDER, options))?;
    let changes = recovery.entries.iter().map(|entry| postcard::from_bytes(&entry.payload));
    Ok((journal, changes.collect::<Result<_, _>>()?))
}

impl OpenStore {
    /// Ends when the store says that the change is durable.
    async fn write(self, (key, value): Change) -> CommandResult {
        match self {
            Self::Journal(journal, map) => {
                journal.append(0, vec![postcard::to_stdvec(&(&key, &value))?]).await?;
                map.borrow_mut().insert(key, value);
            }
            Self::Engine(engine) => {
                let mut batch = Batch::default();
                match value.map(|value| value.to_vec()) {
                    Some(mut value) => {
                        value.resize(value.len().max(VALUE_BYTES), b' ');
                        batch.put(key.to_vec(), value);
                    }
                    None => batch.delete(key.to_vec()),
                }
                engine.write(batch, Durability::Synced).await?;
            }
        }
        Ok(())
    }

    async fn get(self, key: &Bytes) -> CommandResult<Option<Bytes>> {
        Ok(match self {
            Self::Journal(_, map) => map.borrow().get(key).cloned().flatten(),
            Self::Engine(engine) => engine.get(key).await?.map(|value| value.trim_ascii_end().into()),
        })
    }
}

impl Store {
    pub(crate) fn start(bugs: Bugs, mut options: Options<'_>) -> CommandResult<Self> {
        let name = options.take("engine").unwrap_or_default();
        options.finish()?;
        let engine = (name != "journal").then(|| tiny_engine(name, bugs)).transpose()?;
        let (stage, operations, disk) = (Stage::new(name, 1), Operations::default(), Disk::empty());
        let mut store = Self { stage, operations, engine, bugs, pending: None, open: None, disk };
        store.recover()?;
        Ok(store)
    }

    fn recover(&mut self) -> CommandResult {
        let disk = &self.disk;
        self.open = Some(match &self.engine {
            Some(options) => {
                OpenStore::Engine(disk.finish(ServerEngine::open(&disk.fs(), FOLDER, options))?)
            }
            None => {
                let (journal, changes) = open_journal(disk, self.bugs)?;
                OpenStore::Journal(journal, Rc::new(RefCell::new(changes.into_iter().collect())))
            }
        });
        Ok(())
    }

    /// Any other use of the disk would let the pending flush complete.
    fn idle(&self) -> CommandResult<OpenStore> {
        if self.pending.is_some() {
            return Err("a write waits for its flush: `sync`, `kill` or `restart` first".into());
        }
        Ok(self.open.clone().ok_or("the store did not open")?)
    }

    /// Runs a write up to its flush.
    fn begin_write(&mut self, key: &str, value: Option<&str>) -> CommandResult {
        let (store, key, value) = (self.idle()?, Bytes::from(key), value.map(Bytes::from));
        let op = match value.clone() {
            Some(value) => Op::Put { key: key.clone(), value },
            None => Op::Delete { key: key.clone() },
        };
        let client = self.operations.invoke(&self.stage, &op);
        let mut write: PendingWrite = Box::pin(store.write((key, value)));
        match self.disk.run_until_flush(write.as_mut()).transpose()? {
            Some(()) => self.operations.complete(&self.stage, client, Some(Ret::Done)),
            None => self.pending = Some((client, write)),
        }
        Ok(())
    }

    fn sync(&mut self) -> CommandResult {
        if let Some((client, write)) = self.pending.take() {
            self.disk.finish(write)?;
            self.operations.complete(&self.stage, client, Some(Ret::Done));
        }
        Ok(())
    }

    fn get(&mut self, key: Bytes) -> CommandResult {
        let store = self.idle()?;
        let client = self.operations.invoke(&self.stage, &Op::Get { key: key.clone() });
        let value = self.disk.finish(store.get(&key))?;
        self.operations.complete(&self.stage, client, Some(Ret::Value(value)));
        Ok(())
    }

    fn maintain(&self, steps: u16) -> CommandResult {
        let OpenStore::Engine(engine) = self.idle()? else { return Ok(()) };
        for _ in 0..steps {
            if !self.disk.finish(engine.maintain())? {
                break;
            }
        }
        Ok(())
    }

    fn restart(&mut self, loses_power: bool) -> CommandResult {
        let survivor = loses_power.then(|| self.disk.as_flushed());
        self.disk.kill();
        let how = if loses_power { "loses power" } else { "is killed; its page cache stays" };
        self.stage.step();
        self.stage.now(|timeline, at| timeline.down(at, NODE, how.to_owned()));
        if let Some((client, _)) = self.pending.take() {
            self.operations.complete(&self.stage, client, None);
        }
        self.open = None;
        if let Some(survivor) = survivor {
            self.disk = survivor;
        }
        self.stage.step();
        self.stage.now(|timeline, at| timeline.up(at, NODE));
        self.recover()
    }

    /// The records that a recovery finds on a copy of the disk.
    fn records(&self, label: &str, copy: &Disk, colour: u64) -> Row {
        let cell = |(key, value): Change| match value {
            Some(value) => Cell::new(format!("{key}={value}"), colour),
            None => Cell::new(format!("{key} deleted"), colour).solid(false),
        };
        let changes = open_journal(copy, self.bugs).map(|(_, changes)| changes);
        let error = changes.as_ref().err().map(ToString::to_string);
        let mut row = Row::new(label, changes.unwrap_or_default(), |change| cell(change).into());
        row.remarks.extend(error);
        row
    }
}

impl Subject for Store {
    fn stage(&self) -> &Stage {
        &self.stage
    }

    fn execute(&mut self, name: &str, arguments: &[Argument]) -> CommandResult<String> {
        let texts = words(arguments);
        match (name, arguments) {
            ("put", [_, ..]) if arguments.iter().all(|argument| argument.key.is_some()) => {
                for Argument { key, value } in arguments {
                    self.begin_write(key.as_deref().unwrap_or_default(), Some(value))?;
                    self.sync()?;
                }
            }
            ("delete", [_, ..]) => {
                for key in &texts {
                    self.begin_write(key, None)?;
                    self.sync()?;
                }
            }
            ("write", [Argument { key: Some(key), value }]) => self.begin_write(key, Some(value))?,
            ("sync", []) => self.sync()?,
            ("get", [_, ..]) => texts.iter().try_for_each(|key| self.get(key.as_str().into()))?,
            ("maintain", []) => self.maintain(u16::MAX)?,
            ("maintain", [_]) => self.maintain(number(&texts[0], "count", 1..=u16::MAX)?)?,
            ("kill", []) => self.restart(false)?,
            ("restart", []) => self.restart(true)?,
            _ => {
                return unknown(
                    "`put KEY=VALUE…`, `delete KEY…`, `get KEY…`, `write KEY=VALUE`, `sync`, `maintain [COUNT]`, \
                     `kill` and `restart`",
                );
            }
        }
        Ok(String::new())
    }

    fn figure(&mut self) -> Figure {
        match &self.open {
            Some(OpenStore::Journal(..)) => Figure::from_iter([
                self.records("page cache", &self.disk.as_cached(), 2),
                self.records("disk", &self.disk.as_flushed(), 0),
            ]),
            Some(OpenStore::Engine(engine)) => {
                if self.pending.is_none() {
                    // A figure lists only the keys that are in memory. Those that fail to load show as a range.
                    _ = self.disk.finish(engine.visit(Range::all(), usize::MAX, &mut |_, _| ()));
                }
                engine.figure().unwrap_or_default()
            }
            None => Figure::default(),
        }
    }

    fn bare_answer(&self) -> Option<String> {
        self.operations.latest_value()
    }

    fn judge(&self) {
        self.operations.judge(&self.stage);
    }
}
