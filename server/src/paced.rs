//! The service, with pauses for the other tasks.
//!
//! An engine whose data is cached never waits. A long queue of entries or reads would then delay heartbeats, and
//! large answers would pile up unsent.

use std::cell::Cell;

use contract::{Batch, Bytes, EngineError, Entry, ReadStore, Rejection, Request, Service, WireSize};
use protocols::MultiService;
use protocols::multi::{Multi, Outcome};

/// The work between two pauses, in bytes of commands and answers.
const TURN_BYTES: usize = 1 << 20;
/// What a step counts as, besides its bytes.
const STEP_BYTES: usize = 2 << 10;

#[derive(Default)]
pub(crate) struct Paced {
    spent: Cell<usize>,
}

impl Paced {
    async fn pace(&self) {
        if self.spent.get() > TURN_BYTES {
            self.spent.set(0);
            tokio::task::yield_now().await;
        }
    }

    fn spend(&self, bytes: usize, answer: Option<&Outcome>) {
        let steps = if let Some(Outcome::Done(results)) = answer { results.len() } else { 1 };
        self.spent.update(|spent| spent + bytes + steps * STEP_BYTES + answer.map_or(0, WireSize::wire_size));
    }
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
        self.pace().await;
        let answer = MultiService.apply(entry, store, batch).await?;
        self.spend(batch.bytes(), answer.as_ref().ok());
        Ok(answer)
    }

    async fn query(&self, op: &Multi, store: &impl ReadStore) -> Result<Outcome, EngineError> {
        self.pace().await;
        let answer = MultiService.query(op, store).await?;
        self.spend(0, Some(&answer));
        Ok(answer)
    }
}
