//! An audit of the stored tables, for tests. It reads keys and values, so it needs no query to notice a fault.

use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;

use contract::Bytes;

use super::descriptor::IndexKind;
use super::format::decode;
use super::keys;
use super::references::key_of;
use super::{Index, IndexState, Reference, Relation, Table};
use crate::error::{Error, Result, SqlState};
use crate::value::Value;

type Pairs = BTreeMap<Bytes, Bytes>;

fn breach(message: String) -> Error {
    SqlState::DataCorrupted.error(message)
}

fn with_prefix<'a>(pairs: &'a Pairs, prefix: &'a [u8]) -> impl Iterator<Item = (&'a Bytes, &'a Bytes)> {
    pairs.range(Bytes::from(prefix)..).take_while(move |(key, _)| key.starts_with(prefix))
}

fn line(row: &[Value]) -> String {
    Vec::from_iter(
        row.iter().map(|value| if value.is_null() { "NULL".to_owned() } else { value.to_string() }),
    )
    .join(", ")
}

/// Checks all pairs of a store, as whole transactions have left them.
///
/// # Errors
/// If a row breaks a constraint, an index differs from its table, or a name or an entry belongs to nothing.
pub fn audit_tables(pairs: &BTreeMap<Bytes, Bytes>) -> Result<(), Error> {
    let names = keys::relation("");
    let mut relations = BTreeMap::new();
    for (key, descriptor) in with_prefix(pairs, &names) {
        relations.insert(String::from_utf8_lossy(&key[names.len()..]).into_owned(), decode(descriptor)?);
    }
    check_names(&relations)?;
    let mut owned = BTreeSet::new();
    for (mark, _) in with_prefix(pairs, &keys::all_garbage().start) {
        owned.insert(keys::entries(keys::index_of_garbage(mark)?));
    }
    for table in relations.values().filter_map(table_of) {
        let rows = check_table(table, pairs)?;
        check_parents(table, &rows, &relations, pairs)?;
        owned.extend(table.columns.iter().filter_map(|column| Some(keys::entries(column.sequence?.id))));
        for index in &table.indexes {
            if !owned.insert(keys::entries(index.id)) {
                return Err(breach(format!(
                    "the index \"{}\" has the id of another, or of a dropped one",
                    index.name
                )));
            }
        }
    }
    match pairs.keys().find(|key| keys::index_prefix(key).is_some_and(|prefix| !owned.contains(prefix))) {
        Some(key) => Err(breach(format!("the entry {key} belongs to no index, and no purge will remove it"))),
        None => Ok(()),
    }
}

/// Whether a key of the store is that of a row or an index entry whose last column has this number.
pub fn is_key_of_number(key: &[u8], number: i64) -> bool {
    let mut end = Vec::new();
    keys::push(&mut end, &Value::Integer(number));
    keys::index_prefix(key).is_some() && key.ends_with(&end)
}

fn table_of(relation: &Relation) -> Option<&Rc<Table>> {
    if let Relation::Table(table) = relation { Some(table) } else { None }
}

/// Checks that the tables' indexes are those that have reserved their names.
fn check_names(relations: &BTreeMap<String, Relation>) -> Result<()> {
    let mut listed = BTreeSet::new();
    for table in relations.values().filter_map(table_of) {
        let named = table.indexes.iter().filter(|index| index.kind != IndexKind::RowId);
        listed.extend(named.map(|index| (&index.name, &table.name)));
    }
    let reserved = relations.iter().filter_map(|(name, relation)| match relation {
        Relation::Index { table } => Some((name, table)),
        _ => None,
    });
    match listed.symmetric_difference(&reserved.collect()).next() {
        Some((index, table)) => {
            Err(breach(format!("the catalogue and the table \"{table}\" disagree on the index \"{index}\"")))
        }
        None => Ok(()),
    }
}

fn check_parents(
    table: &Rc<Table>,
    rows: &[Vec<Value>],
    relations: &BTreeMap<String, Relation>,
    pairs: &Pairs,
) -> Result<()> {
    for key in &table.foreign_keys {
        let parent =
            relations.get(&key.parent).and_then(table_of).filter(|it| it.children.contains(&table.name));
        let parent = parent.ok_or_else(|| {
            breach(format!("\"{}\" does not know the foreign key \"{}\"", key.parent, key.name))
        })?;
        let reference = Reference::new(table, key, parent)?;
        let is_orphan = |row: &&Vec<Value>| {
            key_of(row, &key.columns)
                .is_some_and(|values| !pairs.contains_key(&reference.parent_entry(&values)))
        };
        if let Some(orphan) = rows.iter().find(is_orphan) {
            return Err(reference.violation(orphan));
        }
    }
    Ok(())
}

/// Returns the rows.
fn check_table(table: &Table, pairs: &Pairs) -> Result<Vec<Vec<Value>>> {
    let mut rows = Vec::new();
    for (key, value) in with_prefix(pairs, &keys::entries(table.indexes[0].id)) {
        let row = table.decode_row(value)?;
        table.check_required(&row)?;
        if table.row_key(&table.locator(&row)) != *key {
            return Err(breach(format!(
                "the row ({}) of \"{}\" lies under the key of another",
                line(&row),
                table.name
            )));
        }
        rows.push(row);
    }
    table.indexes[1..].iter().try_for_each(|index| check_index(table, index, &rows, pairs))?;
    Ok(rows)
}

/// No index may have an entry without its row. A public one also has an entry for each row (F1, §3.1).
fn check_index(table: &Table, index: &Index, rows: &[Vec<Value>], pairs: &Pairs) -> Result<()> {
    let prefix = keys::entries(index.id);
    let mut entries = BTreeMap::from_iter(with_prefix(pairs, &prefix));
    for row in rows {
        let key = table.entry_key(index, row).key;
        if entries.get(&key).is_some_and(|locator| ***locator == table.locator(row)) {
            entries.remove(&key);
        } else if index.state == IndexState::Public {
            return Err(breach(format!(
                "the index \"{}\" has no entry for the row ({})",
                index.name,
                line(row)
            )));
        }
    }
    match entries.first_key_value() {
        Some((key, _)) => {
            Err(breach(format!("the index \"{}\" has the entry {key}, which matches no row", index.name)))
        }
        None => Ok(()),
    }
}
