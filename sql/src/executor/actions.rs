//! `ON DELETE` and `ON UPDATE`: the changes that follow from those of parents. `store/references.rs` checks the result.

use std::collections::VecDeque;
use std::rc::Rc;

use super::Executor;
use crate::error::{Result, SqlState};
use crate::limits::DEPTH_MAX;
use crate::parser::ast::Action;
use crate::store::{Reference, RowChange, Table};

impl Executor<'_> {
    /// The changes of one table are all insertions and updates, or all deletions.
    pub(super) async fn apply_actions(&mut self, table: Rc<Table>, changes: Vec<RowChange>) -> Result<()> {
        let mut waves = VecDeque::from([(table, changes, 0)]);
        while let Some((table, changes, updates)) = waves.pop_front() {
            let Some(first) = changes.first() else { continue };
            let is_deletion = first.new.is_none();
            // Deletions run out of rows, but updates can go round a cycle of foreign keys for ever.
            if updates > DEPTH_MAX {
                return Err(SqlState::StatementTooComplex
                    .error(format_args!("the update cascades more than {DEPTH_MAX} levels deep")));
            }
            self.store.note_children(&table, &changes);
            if changes.iter().all(|change| change.old.is_none()) {
                continue;
            }
            self.store.give_way().await?;
            for reference in self.store.references_to(&table).await? {
                let caused = self.apply_action(&reference, &changes, is_deletion).await?;
                waves.push_back((reference.child, caused, updates + usize::from(!is_deletion)));
            }
        }
        Ok(())
    }

    /// Returns the changes of the children.
    async fn apply_action(
        &mut self,
        reference: &Reference,
        changes: &[RowChange],
        is_deletion: bool,
    ) -> Result<Vec<RowChange>> {
        let removed = self.store.note_parents(reference, changes)?;
        let action = if is_deletion { reference.key.on_delete } else { reference.key.on_update };
        if action == Action::None {
            return Ok(Vec::new());
        }
        let children = self.store.children(reference, &removed.keys().cloned().collect()).await?;
        let Some((_, first)) = children.first() else { return Ok(Vec::new()) };
        if action == Action::Restrict {
            return Err(reference.violation(first));
        }
        let children = children.into_iter().map(|(key, child)| (child, removed[&key].new.as_deref()));
        let output = self.run_plan(|binder| binder.action(reference, action, is_deletion, children)).await?;
        Ok(output.changes)
    }
}
