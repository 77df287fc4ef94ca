//! The log and the vote: one file of checksummed records, mirrored in memory.

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Debug;
use std::io;
use std::ops::RangeBounds;
use std::rc::Rc;

use openraft::alias::{EntryOf, LogIdOf, VoteOf};
use openraft::entry::RaftEntry as _;
use openraft::storage::{IOFlushed, RaftLogStorage};
use openraft::{LogState, OptionalSend, RaftLogReader};
use seedbed::Node;
use seedbed::fs::File;
use serde::{Deserialize, Serialize};

use super::Types;
use super::disk::{read, replace, seal, unseal};

type Entry = EntryOf<Types>;
type LogId = LogIdOf<Types>;
type Vote = VoteOf<Types>;

const FILE: &str = "log";

#[derive(Serialize, Deserialize)]
enum Record {
    Vote(Vote),
    Committed(LogId),
    Purged(LogId),
    Entry(Entry),
}

#[derive(Default)]
struct LogContents {
    vote: Option<Vote>,
    committed: Option<LogId>,
    purged: Option<LogId>,
    entries: BTreeMap<u64, Entry>,
}

impl LogContents {
    fn apply(&mut self, record: Record) {
        match record {
            Record::Vote(vote) => self.vote = Some(vote),
            Record::Committed(id) => self.committed = Some(id),
            Record::Purged(id) => self.purged = Some(id),
            Record::Entry(entry) => drop(self.entries.insert(entry.index(), entry)),
        }
    }

    fn seal(&self) -> Vec<u8> {
        let marks = [
            self.vote.map(Record::Vote),
            self.committed.map(Record::Committed),
            self.purged.map(Record::Purged),
        ];
        let entries = self.entries.values().cloned().map(Record::Entry);
        marks.into_iter().flatten().chain(entries).flat_map(|record| seal(&record)).collect()
    }
}

/// The index and the term by which Seedbed knows an entry. openraft counts from 0.
fn index_and_term(id: LogId) -> (u64, u64) {
    (id.index + 1, super::term(id.leader_id.term, id.leader_id.node_id))
}

fn report_entry(entry: &Entry) {
    let (index, term) = index_and_term(entry.log_id());
    match entry.get_membership() {
        Some(membership) => {
            let numbers = |voters: &BTreeSet<u64>| Vec::from_iter(voters.iter().map(|id| *id as u16));
            let mut sets = membership.get_joint_config().iter().rev().map(numbers);
            Node::current().members(
                index,
                term,
                &sets.next().unwrap_or_default(),
                &sets.next().unwrap_or_default(),
            );
        }
        None => Node::current().appended(index, term, seal(&entry.payload)),
    }
}

/// Reports a commit, or the end of a snapshot.
pub fn report_commit(id: LogId) {
    let (index, term) = index_and_term(id);
    Node::current().committed(index, term);
}

/// The log of a node. Readers use the copy in memory.
pub struct Log {
    file: File,
    contents: Reader,
    keeps_committed: bool,
    /// A failed write or sync leaves the file in an unknown state, so later writes fail too.
    failed: bool,
}

/// Reads the log.
#[derive(Clone, Default)]
pub struct Reader(Rc<RefCell<LogContents>>);

impl Log {
    /// Loads the log from disk. openraft lets its user choose whether to store the commit index.
    pub async fn open(keeps_committed: bool) -> io::Result<Self> {
        let (data, contents) = (read(FILE).await?, Reader::default());
        let mut rest = &data[..];
        while let Some((record, after)) = unseal(rest) {
            contents.0.borrow_mut().apply(record);
            rest = after;
        }
        // The file may end in a torn record, which would hide any record appended after it. So rewrite the file
        // from the valid records.
        let all = contents.0.borrow().seal();
        let file = replace(FILE, &all).await?;
        // An entry may have reached the disk just before a crash, and so without a report.
        contents.0.borrow().purged.into_iter().for_each(report_commit);
        contents.0.borrow().entries.values().for_each(report_entry);
        Ok(Self { file, contents, keeps_committed, failed: false })
    }

    /// Writes records and syncs them.
    async fn write(&mut self, records: Vec<Record>) -> io::Result<()> {
        let data: Vec<u8> = records.iter().flat_map(seal).collect();
        records.into_iter().for_each(|record| self.contents.0.borrow_mut().apply(record));
        if std::mem::replace(&mut self.failed, true) {
            return Err(io::Error::other("an earlier write failed"));
        }
        self.file.write_all(&data).await?;
        self.file.sync_data().await?;
        self.failed = false;
        Ok(())
    }

    async fn rewrite(&mut self) -> io::Result<()> {
        let all = self.contents.0.borrow().seal();
        self.failed = true;
        self.file = replace(FILE, &all).await?;
        self.failed = false;
        Ok(())
    }
}

impl RaftLogReader<Types> for Reader {
    async fn try_get_log_entries<R: RangeBounds<u64> + Clone + Debug + OptionalSend>(
        &mut self,
        range: R,
    ) -> io::Result<Vec<Entry>> {
        Ok(self.0.borrow().entries.range(range).map(|(_, entry)| entry.clone()).collect())
    }

    async fn read_vote(&mut self) -> io::Result<Option<Vote>> {
        Ok(self.0.borrow().vote)
    }
}

impl RaftLogStorage<Types> for Log {
    type LogReader = Reader;

    async fn get_log_state(&mut self) -> io::Result<LogState<Types>> {
        let contents = self.contents.0.borrow();
        let last_log_id =
            contents.entries.values().next_back().map(|entry| entry.log_id()).or(contents.purged);
        Ok(LogState { last_purged_log_id: contents.purged, last_log_id })
    }

    async fn get_log_reader(&mut self) -> Reader {
        self.contents.clone()
    }

    async fn save_vote(&mut self, vote: &Vote) -> io::Result<()> {
        self.write(vec![Record::Vote(*vote)]).await
    }

    /// openraft calls this method optional.
    async fn save_committed(&mut self, committed: Option<LogId>) -> io::Result<()> {
        committed.into_iter().for_each(report_commit);
        match committed.filter(|_| self.keeps_committed) {
            Some(committed) => self.write(vec![Record::Committed(committed)]).await,
            None => Ok(()),
        }
    }

    async fn read_committed(&mut self) -> io::Result<Option<LogId>> {
        Ok(self.contents.0.borrow().committed)
    }

    async fn append<I>(&mut self, entries: I, callback: IOFlushed<Types>) -> io::Result<()>
    where
        I: IntoIterator<Item = Entry> + OptionalSend,
        I::IntoIter: OptionalSend,
    {
        let entries = Vec::from_iter(entries);
        let written = self.write(entries.iter().cloned().map(Record::Entry).collect()).await;
        entries.iter().filter(|_| written.is_ok()).for_each(report_entry);
        callback.io_completed(written);
        Ok(())
    }

    async fn truncate_after(&mut self, last: Option<LogId>) -> io::Result<()> {
        let first_gone = last.map_or(0, |last| last.index + 1);
        drop(self.contents.0.borrow_mut().entries.split_off(&first_gone));
        self.rewrite().await
    }

    async fn purge(&mut self, last: LogId) -> io::Result<()> {
        {
            let contents = &mut *self.contents.0.borrow_mut();
            contents.entries = contents.entries.split_off(&(last.index + 1));
            contents.purged = Some(last);
        }
        self.rewrite().await
    }
}
