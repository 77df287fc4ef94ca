//! The state machine: a key-value store in memory, with snapshots on disk.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::fmt;
use std::io;
use std::rc::Rc;

use futures_util::lock::Mutex;
use futures_util::{Stream, StreamExt as _};
use openraft::alias::{LogIdOf, SnapshotMetaOf, SnapshotOf, StoredMembershipOf};
use openraft::entry::RaftEntry as _;
use openraft::storage::{EntryResponder, RaftStateMachine};
use openraft::{EntryPayload, OptionalSend, RaftSnapshotBuilder, Snapshot, SnapshotMeta, StoredMembership};
use seedbed::contract::Bytes;
use seedbed::contract::kv::{Op, Ret};
use serde::{Deserialize, Serialize};

use super::Types;
use super::disk::{read, replace, seal, unseal};

const FILE: &str = "snapshot";

/// A client's request. It may arrive several times.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Request {
    /// The client's number.
    pub client: u16,
    /// Grows from one operation of the client to the next.
    pub number: u64,
    /// The operation.
    pub op: Op,
}

impl fmt::Display for Request {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} by c{}, its {}th", self.op, self.client, self.number)
    }
}

/// The state of the store after some entry of the log.
#[derive(Clone, Default, Serialize, Deserialize)]
pub struct State {
    applied: Option<LogIdOf<Types>>,
    membership: StoredMembershipOf<Types>,
    values: BTreeMap<Bytes, Bytes>,
    /// The last request of each client, and its answer.
    sessions: BTreeMap<u16, (u64, Ret)>,
}

impl State {
    /// The answer to an operation that changes nothing.
    pub fn read(&self, op: &Op) -> Ret {
        match op {
            Op::Scan { from, to } if from < to => {
                let pairs = self.values.range(from.clone()..to.clone());
                Ret::Pairs(pairs.map(|(key, value)| (key.clone(), value.clone())).collect())
            }
            Op::Scan { .. } => Ret::Pairs(Vec::new()),
            Op::Get { key } => Ret::Value(self.values.get(key).cloned()),
            _ => unreachable!("State::read called with the write operation {op}"),
        }
    }

    fn write(&mut self, op: Op) -> Ret {
        match op {
            Op::Get { .. } | Op::Scan { .. } => return self.read(&op),
            Op::Put { key, value } => drop(self.values.insert(key, value)),
            Op::Append { key, value } => {
                let before = self.values.get(&key).map_or(&[][..], |before| before);
                let value = [before, &value].concat();
                self.values.insert(key, value.into());
            }
            Op::Delete { key } => drop(self.values.remove(&key)),
            Op::Cas { key, expected, value } => {
                let swaps = self.values.get(&key) == expected.as_ref();
                if swaps {
                    self.values.insert(key, value);
                }
                return Ret::Swapped(swaps);
            }
            Op::Decide { key, value } => {
                return Ret::Value(Some(self.values.entry(key).or_insert(value).clone()));
            }
        }
        Ret::Done
    }

    /// Applies a request unless it is a duplicate. A client waits only for the answer to its latest request.
    fn execute(&mut self, Request { client, number, op }: Request) -> Ret {
        if let Some((last, answer)) = self.sessions.get(&client)
            && number <= *last
        {
            return answer.clone();
        }
        let answer = self.write(op);
        self.sessions.insert(client, (number, answer.clone()));
        answer
    }

    /// Adds the snapshot metadata that openraft needs.
    pub fn into_snapshot(self) -> SnapshotOf<Types, Self> {
        let meta = SnapshotMeta { last_log_id: self.applied, last_membership: self.membership.clone() };
        Snapshot { meta, snapshot: self }
    }
}

/// A copy of the latest snapshot on disk.
#[derive(Clone, Default)]
struct StoredSnapshot(Rc<Mutex<Option<State>>>);

impl StoredSnapshot {
    async fn put(&self, state: &State) -> io::Result<()> {
        let mut stored = self.0.lock().await;
        // A newer snapshot may have been installed while this one was being built. Keep the newer one.
        if stored.as_ref().is_none_or(|stored| stored.applied < state.applied) {
            replace(FILE, &seal(state)).await?;
            *stored = Some(state.clone());
        }
        Ok(())
    }
}

/// The state machine of a node.
#[derive(Clone, Default)]
pub struct Machine {
    /// The store.
    pub state: Rc<RefCell<State>>,
    stored: StoredSnapshot,
}

impl Machine {
    /// Loads the latest snapshot. openraft reapplies the entries committed since.
    pub async fn open() -> io::Result<Self> {
        let data = read(FILE).await?;
        let machine = Self::default();
        if !data.is_empty() {
            let (state, _) = unseal::<State>(&data).ok_or(io::ErrorKind::InvalidData)?;
            *machine.stored.0.lock().await = Some(state.clone());
            machine.state.replace(state);
        }
        Ok(machine)
    }
}

/// Builds a snapshot of the state at the time of the request.
pub struct Builder(State, StoredSnapshot);

impl RaftSnapshotBuilder<Types> for Builder {
    type SnapshotData = State;

    async fn build_snapshot(&mut self) -> io::Result<SnapshotOf<Types, State>> {
        self.1.put(&self.0).await?;
        Ok(self.0.clone().into_snapshot())
    }
}

impl RaftStateMachine<Types> for Machine {
    type SnapshotData = State;
    type SnapshotBuilder = Builder;

    async fn applied_state(&mut self) -> io::Result<(Option<LogIdOf<Types>>, StoredMembershipOf<Types>)> {
        let state = self.state.borrow();
        Ok((state.applied, state.membership.clone()))
    }

    async fn apply<S>(&mut self, mut entries: S) -> io::Result<()>
    where
        S: Stream<Item = io::Result<EntryResponder<Types>>> + Unpin + OptionalSend,
    {
        while let Some(next) = entries.next().await {
            let (entry, responder) = next?;
            let state = &mut *self.state.borrow_mut();
            state.applied = Some(entry.log_id());
            let answer = match entry.payload {
                EntryPayload::Blank => Ret::Done,
                EntryPayload::Normal(request) => state.execute(request),
                EntryPayload::Membership(members) => {
                    state.membership = StoredMembership::new(state.applied, members);
                    Ret::Done
                }
            };
            if let Some(responder) = responder {
                responder.send(answer);
            }
        }
        Ok(())
    }

    async fn get_snapshot_builder(&mut self) -> Builder {
        Builder(self.state.borrow().clone(), self.stored.clone())
    }

    async fn install_snapshot(&mut self, _: &SnapshotMetaOf<Types>, state: State) -> io::Result<()> {
        self.stored.put(&state).await?;
        state.applied.into_iter().for_each(super::log::report_commit);
        self.state.replace(state);
        Ok(())
    }

    async fn get_current_snapshot(&mut self) -> io::Result<Option<SnapshotOf<Types, State>>> {
        Ok(self.stored.0.lock().await.clone().map(State::into_snapshot))
    }
}
