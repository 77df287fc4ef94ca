//! Foreign keys: after each statement, every child has its parent.
//!
//! A statement notes the values that children have gained and parents have lost. At its end, each of them must have a
//! parent, or else no child.
//!
//! # Concurrent transactions
//!
//! One transaction may add a child while another deletes its parent. Each sees a valid snapshot, and they write no common
//! key, so snapshot isolation would commit both. Therefore each *watches* a key that the other writes, and the later commit
//! fails:
//!
//! | The transaction that | writes | and watches |
//! |---|---|---|
//! | adds a child | the child's row and entries | the *removal key* of the parent's values |
//! | takes a parent's values away | that removal key | the span in which it looked for children |
//!
//! So two children of one parent do not conflict, and neither conflicts with an update of the parent's other columns.
//! PostgreSQL's `FOR KEY SHARE` allows the same.

use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;

use contract::Bytes;
use transaction::Span;

use super::descriptor::ForeignKey;
use super::{Index, IndexState, Store, Table, bugs, keys};
use crate::error::{Error, Result, SqlState};
use crate::value::Value;

/// A statement with more parents watches all removal keys of their index. That is one request at the commit.
const WATCHED_PARENTS_MAX: usize = 64;

/// The values of a foreign key, encoded as in the parent's index.
type Key = Vec<u8>;
pub(super) type KeySet = BTreeSet<Key>;

/// `None` if a value is `NULL`. Such a row needs no parent (`MATCH SIMPLE`), and can be none.
pub(super) fn key_of(row: &[Value], columns: &[usize]) -> Option<Key> {
    let mut key = Key::new();
    columns.iter().for_each(|column| keys::push(&mut key, &row[*column]));
    columns.iter().all(|column| !row[*column].is_null()).then_some(key)
}

/// An insertion, an update or a deletion.
pub(crate) struct RowChange {
    pub(crate) old: Option<Vec<Value>>,
    pub(crate) new: Option<Vec<Value>>,
}

impl RowChange {
    /// The values that the row has lost in some columns, and those that it has gained.
    fn lost_and_gained(&self, columns: &[usize]) -> (Option<Key>, Option<Key>) {
        let [old, new] = [&self.old, &self.new].map(|row| key_of(row.as_ref()?, columns));
        if old == new { (None, None) } else { (old, new) }
    }
}

/// A foreign key with the descriptors at its two ends.
pub(crate) struct Reference {
    pub(crate) child: Rc<Table>,
    pub(crate) key: ForeignKey,
    pub(crate) parent: Rc<Table>,
    pub(crate) index: Index,
}

impl Reference {
    pub(super) fn new(child: &Rc<Table>, key: &ForeignKey, parent: &Rc<Table>) -> Result<Self> {
        let index = parent.indexes.iter().rfind(|index| index.name == key.index);
        let index = index.ok_or_else(|| keys::corrupt("a descriptor"))?.clone();
        Ok(Self { child: Rc::clone(child), key: key.clone(), parent: Rc::clone(parent), index })
    }

    pub(super) fn parent_entry(&self, key: &[u8]) -> Bytes {
        [&keys::entries(self.index.id), key].concat().into()
    }

    pub(crate) fn violation(&self, orphan: &[Value]) -> Error {
        let pairs = self.key.columns.iter().zip(&self.index.columns).map(|(own, parents)| {
            format!("{} = {:.40}", self.parent.columns[*parents].name, orphan[*own].to_string())
        });
        SqlState::ForeignKeyViolation.error(format_args!(
            "a row of \"{}\" needs a row of \"{}\" with {}, by the foreign key \"{}\"",
            self.child.name,
            self.parent.name,
            Vec::from_iter(pairs).join(" and "),
            self.key.name
        ))
    }
}

impl Store {
    pub(crate) async fn references_to(&mut self, parent: &Rc<Table>) -> Result<Vec<Reference>> {
        let mut references = Vec::new();
        for name in &parent.children {
            let child = self.table(name).await?;
            for key in child.foreign_keys.iter().filter(|key| key.parent == parent.name) {
                references.push(Reference::new(&child, key, parent)?);
            }
        }
        Ok(references)
    }

    fn note(&mut self, child: &Table, key: &ForeignKey, values: impl Iterator<Item = Key>) {
        self.unchecked.entry((child.name.clone(), key.name.clone())).or_default().extend(values);
    }

    /// Notes the values that some rows have gained in their foreign keys.
    pub(crate) fn note_children(&mut self, table: &Table, changes: &[RowChange]) {
        for key in &table.foreign_keys {
            self.note(table, key, changes.iter().filter_map(|change| change.lost_and_gained(&key.columns).1));
        }
    }

    /// Notes the values that some parents have lost, and returns the change for each.
    pub(crate) fn note_parents<'a>(
        &mut self,
        reference: &Reference,
        changes: &'a [RowChange],
    ) -> Result<BTreeMap<Key, &'a RowChange>> {
        let lost =
            |change: &'a RowChange| Some((change.lost_and_gained(&reference.index.columns).0?, change));
        let removed = BTreeMap::from_iter(changes.iter().filter_map(lost));
        for key in removed.keys() {
            // As with a fence, a deletion is a write that garbage collection removes.
            self.transaction.delete(keys::removal(reference.index.id, key))?;
        }
        self.note(&reference.child, &reference.key, removed.keys().cloned());
        Ok(removed)
    }

    /// Checks the noted values. Each statement that writes rows must end with this.
    pub(crate) async fn check_references(&mut self) -> Result<()> {
        let unchecked = std::mem::take(&mut self.unchecked);
        for ((table, name), values) in unchecked.into_iter().filter(|(_, values)| !values.is_empty()) {
            let child = self.table(&table).await?;
            let key = child.foreign_keys.iter().find(|key| key.name == name);
            let key = key.expect("a statement that writes rows drops no foreign key");
            let parent = self.table(&key.parent).await?;
            self.check_values(&Reference::new(&child, key, &parent)?, values).await?;
        }
        Ok(())
    }

    pub(super) async fn check_values(&mut self, reference: &Reference, values: KeySet) -> Result<()> {
        let is_bulk = values.len() > WATCHED_PARENTS_MAX;
        let mut missing = KeySet::new();
        for key in values {
            if !self.has_parent(reference, &key).await? {
                missing.insert(key);
            } else if !bugs::trusts_parent(self) {
                let watched = keys::removal(reference.index.id, if is_bulk { &[] } else { &key });
                self.transaction.watch(keys::with_prefix(&watched));
            }
        }
        match self.children(reference, &missing).await?.first() {
            Some((_, orphan)) => Err(reference.violation(orphan)),
            None => Ok(()),
        }
    }

    async fn has_parent(&self, reference: &Reference, key: &[u8]) -> Result<bool> {
        // A serializable `get` would lock the parent, so two of its children would conflict.
        match self.transaction.peek(&reference.parent_entry(key)).await {
            // No stored key is that long.
            Err(transaction::Error::TooLarge) => Ok(false),
            entry => Ok(entry?.is_some()),
        }
    }

    /// The rows that refer to one of these values. The commit fails if another transaction adds such a row.
    pub(crate) async fn children(
        &mut self,
        reference: &Reference,
        values: &KeySet,
    ) -> Result<Vec<(Key, Vec<Value>)>> {
        let Reference { child, key, .. } = reference;
        let (index, spans) = spans_of_children(child, &key.columns, values);
        let mut children = Vec::new();
        for span in spans {
            self.transaction.watch(span.clone());
            let mut rest = Some(span);
            while let Some(page) = self.next_page(&mut rest, self.database.batch_keys()).await? {
                for (_, entry) in page {
                    let row = child.decode_row(&self.row_of_entry(child, index, entry).await?)?;
                    children.extend(
                        key_of(&row, &key.columns).filter(|it| values.contains(it)).map(|it| (it, row)),
                    );
                }
            }
        }
        Ok(children)
    }
}

/// The position of an index, and its spans that hold all rows with these values. Without a fitting index, that is the table.
fn spans_of_children(table: &Table, columns: &[usize], values: &KeySet) -> (usize, Vec<Span>) {
    let fits = |index: &Index| index.state == IndexState::Public && index.columns.starts_with(columns);
    let Some(position) = table.indexes.iter().position(fits) else {
        return (0, Vec::from_iter((!values.is_empty()).then(|| table.indexes[0].span())));
    };
    let prefix = keys::entries(table.indexes[position].id);
    (position, values.iter().map(|key| keys::with_prefix(&[&prefix[..], key].concat())).collect())
}
