//! The engines, compiled once for the simulator, real servers and all users' protocols.
//!
//! The functions of [`calls`] are not generic and box their futures. That keeps the engines' code in this crate.

mod fs;

use std::marker::PhantomData;

use contract::figure::Figure;
use contract::{
    Batch, BoxedFuture, Durability, Engine, EngineError, EngineStats, Family, Fs, Range, ReadStore, TornTail,
};

use self::fs::BoxedFs;
use crate::any::AnyOptions;

type AnyEngine = crate::any::AnyEngine<BoxedFs>;
type AnySnapshot = crate::any::AnySnapshot<BoxedFs>;
type PairVisitor<'a> = &'a mut dyn FnMut(&[u8], &[u8]);

/// Like [`AnyEngine`](crate::any::AnyEngine), but its user compiles no engine. Each call, and each file operation, costs one allocation.
#[derive(Clone)]
pub struct BoxedEngine<F>(AnyEngine, PhantomData<F>);

/// A snapshot of a [`BoxedEngine`].
pub struct BoxedSnapshot(AnySnapshot);

mod calls {
    use super::*;

    macro_rules! functions {
        ($($name:ident($($argument:ident: $type:ty),*) -> $output:ty = $method:path;)*) => {$(
            pub(super) fn $name<'a>($($argument: $type),*) -> BoxedFuture<'a, Result<$output, EngineError>> {
                contract::boxed(|| $method($($argument),*))
            }
        )*};
    }

    pub(super) fn figure(engine: &AnyEngine) -> Option<Figure> {
        engine.figure()
    }

    functions! {
        open(fs: &'a BoxedFs, dir: &'a str, options: &'a AnyOptions) -> AnyEngine = AnyEngine::open;
        write(engine: &'a AnyEngine, batch: Batch, durability: Durability) -> () = Engine::write;
        sync(engine: &'a AnyEngine) -> () = Engine::sync;
        checkpoint(engine: &'a AnyEngine, dir: &'a str) -> () = Engine::checkpoint;
        maintain(engine: &'a AnyEngine) -> bool = Engine::maintain;
        verify(engine: &'a AnyEngine) -> () = Engine::verify;
        get(engine: &'a AnyEngine, family: Family, key: &'a [u8]) -> Option<Vec<u8>> = ReadStore::get_in;
        visit(engine: &'a AnyEngine, range: Range<'a>, limit: usize, pair: PairVisitor<'a>) -> usize = ReadStore::visit;
        get_in_snapshot(snapshot: &'a AnySnapshot, family: Family, key: &'a [u8]) -> Option<Vec<u8>> = ReadStore::get_in;
        visit_snapshot(snapshot: &'a AnySnapshot, range: Range<'a>, limit: usize, pair: PairVisitor<'a>) -> usize =
            ReadStore::visit;
    }
}

impl<F: Fs> Engine for BoxedEngine<F> {
    type Fs = F;
    type Options = AnyOptions;
    type Snapshot = BoxedSnapshot;

    async fn open(fs: &F, dir: &str, options: &AnyOptions) -> Result<Self, EngineError> {
        Ok(Self(calls::open(&BoxedFs::new(fs.clone()), dir, options).await?, PhantomData))
    }

    fn torn_tails(&self) -> &[TornTail] {
        self.0.torn_tails()
    }

    async fn write(&self, batch: Batch, durability: Durability) -> Result<(), EngineError> {
        calls::write(&self.0, batch, durability).await
    }

    async fn sync(&self) -> Result<(), EngineError> {
        calls::sync(&self.0).await
    }

    fn snapshot(&self) -> BoxedSnapshot {
        BoxedSnapshot(self.0.snapshot())
    }

    async fn checkpoint(&self, dir: &str) -> Result<(), EngineError> {
        calls::checkpoint(&self.0, dir).await
    }

    async fn maintain(&self) -> Result<bool, EngineError> {
        calls::maintain(&self.0).await
    }

    fn needs_maintenance(&self) -> bool {
        self.0.needs_maintenance()
    }

    async fn verify(&self) -> Result<(), EngineError> {
        calls::verify(&self.0).await
    }

    fn stats(&self) -> EngineStats {
        self.0.stats()
    }

    fn write_stalls(&self) -> u64 {
        self.0.write_stalls()
    }

    fn figure(&self) -> Option<Figure> {
        calls::figure(&self.0)
    }
}

impl<F> ReadStore for BoxedEngine<F> {
    fn get_boxed<'a>(
        &'a self,
        family: Family,
        key: &'a [u8],
    ) -> BoxedFuture<'a, Result<Option<Vec<u8>>, EngineError>> {
        calls::get(&self.0, family, key)
    }

    async fn get_in(&self, family: Family, key: &[u8]) -> Result<Option<Vec<u8>>, EngineError> {
        calls::get(&self.0, family, key).await
    }

    async fn visit(
        &self,
        range: Range<'_>,
        limit: usize,
        pair: PairVisitor<'_>,
    ) -> Result<usize, EngineError> {
        calls::visit(&self.0, range, limit, pair).await
    }
}

impl ReadStore for BoxedSnapshot {
    async fn get_in(&self, family: Family, key: &[u8]) -> Result<Option<Vec<u8>>, EngineError> {
        calls::get_in_snapshot(&self.0, family, key).await
    }

    async fn visit(
        &self,
        range: Range<'_>,
        limit: usize,
        pair: PairVisitor<'_>,
    ) -> Result<usize, EngineError> {
        calls::visit_snapshot(&self.0, range, limit, pair).await
    }
}
