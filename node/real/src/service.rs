//! The two stores of a real server as one service, so that [`node::Server`] is compiled once. Each keeps its encoding.

use std::fmt;

use contract::placement::{Heartbeat, Orders};
use contract::{Batch, Bytes, EngineError, Entry, ReadStore, Rejection, Request, Service, WireSize};
use protocols::MultiService;
use protocols::multi::{Multi, Outcome};
use protocols::percolator::{StoreOp, StoreRet, StoreService};

/// A value of the store with one group, or of the sharded store.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(crate) enum ByStore<W, S> {
    Whole(W),
    Sharded(Box<S>),
}

pub(crate) type RealService = ByStore<MultiService, StoreService>;
pub(crate) type RealOp = ByStore<Multi, StoreOp>;
pub(crate) type RealRet = ByStore<Outcome, StoreRet>;

impl<W, S> ByStore<W, S> {
    pub(crate) fn sharded(value: S) -> Self {
        Self::Sharded(Box::new(value))
    }

    pub(crate) fn into_whole(self) -> W {
        let Self::Whole(value) = self else {
            unreachable!("a sharded store's value is on a server with one group")
        };
        value
    }

    pub(crate) fn into_sharded(self) -> S {
        let Self::Sharded(value) = self else {
            unreachable!("a single group's value is on a sharded server")
        };
        *value
    }
}

impl<W: fmt::Display, S: fmt::Display> fmt::Display for ByStore<W, S> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Whole(value) => value.fmt(f),
            Self::Sharded(value) => value.fmt(f),
        }
    }
}

impl<W: WireSize, S: WireSize> WireSize for ByStore<W, S> {
    fn wire_size(&self) -> usize {
        match self {
            Self::Whole(value) => value.wire_size(),
            Self::Sharded(value) => value.wire_size(),
        }
    }
}

impl Service for RealService {
    type Op = RealOp;
    type Ret = RealRet;

    fn families(&self) -> u8 {
        match self {
            Self::Whole(service) => service.families(),
            Self::Sharded(service) => service.families(),
        }
    }

    fn is_read(op: &RealOp) -> bool {
        match op {
            ByStore::Whole(op) => MultiService::is_read(op),
            ByStore::Sharded(op) => StoreService::is_read(op),
        }
    }

    fn encode(&Request { client, seq, ref op }: &Request<RealOp>) -> Bytes {
        match op {
            ByStore::Whole(op) => MultiService::encode(&Request { client, seq, op: op.clone() }),
            ByStore::Sharded(op) => StoreService::encode(&Request { client, seq, op: (**op).clone() }),
        }
    }

    fn encode_answer(_: &RealRet) -> Bytes {
        unreachable!("no protocol of a real server carries answers")
    }

    fn decode_answer(_: &[u8]) -> RealRet {
        unreachable!("no protocol of a real server carries answers")
    }

    async fn apply(
        &mut self,
        entry: &Entry,
        store: &impl ReadStore,
        batch: &mut Batch,
    ) -> Result<Result<RealRet, Rejection>, EngineError> {
        Ok(match self {
            Self::Whole(service) => service.apply(entry, store, batch).await?.map(ByStore::Whole),
            Self::Sharded(service) => service.apply(entry, store, batch).await?.map(ByStore::sharded),
        })
    }

    async fn query(&self, op: &RealOp, store: &impl ReadStore) -> Result<RealRet, EngineError> {
        match (self, op) {
            (Self::Whole(service), ByStore::Whole(op)) => service.query(op, store).await.map(ByStore::Whole),
            (Self::Sharded(service), ByStore::Sharded(op)) => {
                service.query(op, store).await.map(ByStore::sharded)
            }
            _ => unreachable!("a request for the other kind of store reached a replica"),
        }
    }

    fn heartbeat(heartbeat: Heartbeat) -> Option<RealOp> {
        StoreService::heartbeat(heartbeat).map(ByStore::sharded)
    }

    fn orders(answer: &RealRet) -> Option<&Orders> {
        match answer {
            ByStore::Whole(_) => None,
            ByStore::Sharded(answer) => StoreService::orders(answer),
        }
    }
}
