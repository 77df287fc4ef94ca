//! Pauses in long computations, for the other tasks.
//!
//! An engine whose data is cached never waits. A long queue of entries, a compaction or a snapshot would then delay
//! heartbeats, and large answers would pile up unsent.

use std::cell::Cell;
use std::rc::Rc;

use contract::{Batch, Bytes, EngineError, Entry, ReadStore, Rejection, Request, Service, WireSize};
use protocols::MultiService;
use protocols::multi::{Multi, Outcome};

/// The work between two pauses, in bytes.
const TURN_BYTES: usize = 256 << 10;
/// What a step of a command counts as, besides its bytes.
const STEP_BYTES: usize = 512;

/// The work since the last pause. Clones share it.
#[derive(Clone, Default)]
pub(crate) struct Pace(Rc<Cell<usize>>);

impl Pace {
    /// Counts work, and lets sockets and timers have their turn if it is time.
    pub(crate) async fn spend(&self, bytes: usize) {
        self.0.update(|spent| spent + bytes);
        if self.0.get() > TURN_BYTES {
            self.0.set(0);
            tokio::task::yield_now().await;
        }
    }
}

/// [`MultiService`] at a pace.
pub(crate) struct Paced(pub(crate) Pace);

fn work(answer: &Outcome) -> usize {
    let steps = if let Outcome::Done(results) = answer { results.len() } else { 1 };
    steps * STEP_BYTES + answer.wire_size()
}

impl Service for Paced {
    type Op = Multi;
    type Ret = Outcome;

    fn is_read(op: &Multi) -> bool {
        MultiService::is_read(op)
    }

    fn encode(request: &Request<Multi>) -> Bytes {
        MultiService::encode(request)
    }

    fn encode_answer(answer: &Outcome) -> Bytes {
        MultiService::encode_answer(answer)
    }

    fn decode_answer(answer: &[u8]) -> Outcome {
        MultiService::decode_answer(answer)
    }

    async fn apply(
        &mut self,
        entry: &Entry,
        store: &impl ReadStore,
        batch: &mut Batch,
    ) -> Result<Result<Outcome, Rejection>, EngineError> {
        let answer = MultiService.apply(entry, store, batch).await?;
        self.0.spend(batch.bytes() + answer.as_ref().map_or(0, work)).await;
        Ok(answer)
    }

    async fn query(&self, op: &Multi, store: &impl ReadStore) -> Result<Outcome, EngineError> {
        let answer = MultiService.query(op, store).await?;
        self.0.spend(work(&answer)).await;
        Ok(answer)
    }
}
