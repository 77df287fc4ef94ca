//! The scheduler or a data group: its service on an engine, without a log.

use std::collections::BTreeMap;

use contract::{
    Batch, Bugs, Bytes, Command, Durability, Engine, EngineError, Entry, GroupId, Mark, Payload, Request,
    Service, Time,
};
use protocols::percolator::{Columns, Region, StoreOp, StoreRet, StoreService, columns};
use runner::engine::ServerEngine;
use storage::LsmOptions;
use storage::any::AnyOptions;

use crate::disk::Disk;

pub(super) struct Group {
    service: StoreService,
    engine: ServerEngine,
    disk: Disk,
}

fn finish<T>(disk: &Disk, work: impl Future<Output = Result<T, EngineError>>) -> T {
    disk.finish(work).expect("an engine does not fail on a disk without faults")
}

impl Group {
    pub(super) fn new(bugs: Bugs, id: GroupId, founding: Vec<Region>) -> Self {
        let (disk, options) = (Disk::empty(), AnyOptions::Lsm(LsmOptions::default()));
        let engine = finish(&disk, ServerEngine::open(&disk.fs(), "store", &options));
        Self { service: StoreService::new(bugs, id, founding), engine, disk }
    }

    pub(super) fn answer(&mut self, op: &StoreOp, proposed_at: Time) -> StoreRet {
        if StoreService::is_read(op) {
            return finish(&self.disk, self.service.query(op, &self.engine));
        }
        let data = StoreService::encode(&Request::of_server(op.clone()));
        let entry = Entry { mark: Mark::ZERO, payload: Payload::Command(Command { proposed_at, data }) };
        let mut batch = Batch::default();
        let answer = finish(&self.disk, self.service.apply(&entry, &self.engine, &mut batch));
        finish(&self.disk, self.engine.write(batch, Durability::Lazy));
        answer.expect("the store's service rejects no command")
    }

    pub(super) fn keys(&self) -> BTreeMap<Bytes, Columns> {
        finish(&self.disk, columns(&self.engine))
    }
}
