//! A local engine with a cache of the services' metadata.
//!
//! Each request reads the same few keys, such as the span table and the clocks. In an LSM tree, each such read costs more
//! as the store grows.

use std::cell::RefCell;
use std::collections::BTreeMap;

use contract::{Batch, Change, Durability, Engine, EngineError, Family, Range, ReadStore};

/// A read must not run beside a write, or it could cache an old value.
pub(crate) struct CachedEngine<E> {
    pub(crate) engine: E,
    /// The keys of the default family that were read. The services keep no user's key there.
    metadata: RefCell<BTreeMap<Vec<u8>, Option<Vec<u8>>>>,
}

impl<E: Engine> CachedEngine<E> {
    pub(crate) fn new(engine: E) -> Self {
        Self { engine, metadata: RefCell::default() }
    }

    pub(crate) async fn write(&self, batch: Batch, durability: Durability) -> Result<(), EngineError> {
        for change in &batch.changes {
            match change {
                Change::Put { family: Family::DEFAULT, key, .. }
                | Change::Delete { family: Family::DEFAULT, key } => {
                    self.metadata.borrow_mut().remove(key);
                }
                Change::DeleteRange { family: Family::DEFAULT, .. } => self.metadata.borrow_mut().clear(),
                _ => {}
            }
        }
        self.engine.write(batch, durability).await
    }
}

impl<E: Engine> ReadStore for CachedEngine<E> {
    async fn get_in(&self, family: Family, key: &[u8]) -> Result<Option<Vec<u8>>, EngineError> {
        if family != Family::DEFAULT {
            return self.engine.get_in(family, key).await;
        }
        if let Some(value) = self.metadata.borrow().get(key) {
            return Ok(value.clone());
        }
        let value = self.engine.get(key).await?;
        self.metadata.borrow_mut().insert(key.to_vec(), value.clone());
        Ok(value)
    }

    async fn visit(
        &self,
        range: Range<'_>,
        limit: usize,
        pair: &mut dyn FnMut(&[u8], &[u8]),
    ) -> Result<usize, EngineError> {
        self.engine.visit(range, limit, pair).await
    }
}
