//! The ids of identity columns. A sequence stores how many ids it has given out.
//!
//! A statement takes its ids in a short transaction of their own. So two transactions that insert rows do not conflict on
//! the counter, and a rollback leaves a gap, as in PostgreSQL.

use super::build::retry;
use super::{Sequence, Store, keys};
use crate::error::{Result, SqlState};
use crate::parser::ast::Identity;

impl Store {
    pub(super) async fn create_sequence(&mut self, identity: Identity) -> Result<Sequence> {
        let id = self.new_id().await?;
        self.transaction.put(keys::counter(id), 0_i64.to_be_bytes()[..].into())?;
        self.own_sequences.push(id);
        Ok(Sequence { id, identity })
    }

    /// Takes the next `count` ids. Returns the one before the first.
    pub(crate) async fn reserve_ids(&mut self, sequence: &Sequence, count: i64) -> Result<i64> {
        if self.own_sequences.contains(&sequence.id) {
            return self.advance(sequence, count).await;
        }
        let timeout = self.until.since(self.database.now().min(self.until));
        match retry(&self.database, timeout, async |store, _| store.advance(sequence, count).await).await {
            // Only the counter is in doubt. The client's transaction has certainly not committed.
            Err(error) if error.state == SqlState::StatementCompletionUnknown => {
                Err(transaction::Error::Timeout.into())
            }
            reserved => reserved,
        }
    }

    async fn advance(&mut self, Sequence { id, identity }: &Sequence, count: i64) -> Result<i64> {
        let key = keys::counter(*id);
        // A counter is missing if another transaction has dropped its table.
        let stored = self.transaction.peek(&key).await?.ok_or(transaction::Error::Conflict)?;
        let given = i64::from_be_bytes(stored[..].try_into().map_err(|_| keys::corrupt("a sequence"))?);
        self.transaction.put(key, (given + count).to_be_bytes()[..].into())?;
        let latest =
            (given - 1).checked_mul(identity.increment).and_then(|span| span.checked_add(identity.start));
        latest.ok_or_else(|| SqlState::NumericValueOutOfRange.error("the column has no ids left"))
    }
}
