//! Any store behind a reference, so that the large services of Percolator are compiled once.

use contract::{BoxedFuture, EngineError, Family, Range, ReadStore};

type PairVisitor<'a> = &'a mut dyn FnMut(&[u8], &[u8]);
type Read<'a, T> = BoxedFuture<'a, Result<T, EngineError>>;

pub(super) struct AnyStore<'a>(&'a dyn DynStore);

impl<'a> AnyStore<'a> {
    pub(super) fn new(store: &'a impl ReadStore) -> Self {
        Self(store)
    }
}

trait DynStore {
    fn value<'a>(&'a self, family: Family, key: &'a [u8]) -> Read<'a, Option<Vec<u8>>>;
    fn pairs<'a>(&'a self, range: Range<'a>, limit: usize, pair: PairVisitor<'a>) -> Read<'a, usize>;
}

impl<S: ReadStore> DynStore for S {
    fn value<'a>(&'a self, family: Family, key: &'a [u8]) -> Read<'a, Option<Vec<u8>>> {
        self.get_boxed(family, key)
    }

    fn pairs<'a>(&'a self, range: Range<'a>, limit: usize, pair: PairVisitor<'a>) -> Read<'a, usize> {
        contract::boxed(|| self.visit(range, limit, pair))
    }
}

impl ReadStore for AnyStore<'_> {
    async fn get_in(&self, family: Family, key: &[u8]) -> Result<Option<Vec<u8>>, EngineError> {
        self.0.value(family, key).await
    }

    async fn visit(
        &self,
        range: Range<'_>,
        limit: usize,
        pair: PairVisitor<'_>,
    ) -> Result<usize, EngineError> {
        self.0.pairs(range, limit, pair).await
    }
}
