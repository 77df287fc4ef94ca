//! Reads of rows through an index, a page at a time.

use std::num::NonZeroUsize;
use std::ops::Bound;
use std::rc::Rc;

use contract::Bytes;
use transaction::{FilteredPage, Order, RowFilter, Span};

use super::{Store, Table, keys};
use crate::error::Result;
use crate::value::{Comparison, Value};

/// Pages double from the first size to the last, so a query that stops early reads little.
const PAGE_FIRST: usize = 16;
const PAGE_MAX: usize = 1024;

/// The entries to read from an index. `T` is an expression in a plan, a register in a program, and then a value.
#[derive(Clone)]
pub(crate) struct KeyRange<T> {
    /// The values of the index's first columns.
    pub(crate) prefix: Vec<T>,
    /// The next column has one of these values, if they are given.
    pub(crate) choices: Option<Vec<T>>,
    /// Without choices, these bound the next column.
    pub(crate) bounds: [Bound<T>; 2],
}

impl<T> KeyRange<T> {
    pub(crate) fn all() -> Self {
        Self { prefix: Vec::new(), choices: None, bounds: [Bound::Unbounded, Bound::Unbounded] }
    }

    pub(crate) fn map<'a, U>(&'a self, mut convert: impl FnMut(&'a T) -> U) -> KeyRange<U> {
        KeyRange {
            prefix: self.prefix.iter().map(&mut convert).collect(),
            choices: self.choices.as_ref().map(|choices| choices.iter().map(&mut convert).collect()),
            bounds: self.bounds.each_ref().map(|bound| bound.as_ref().map(&mut convert)),
        }
    }

    pub(crate) fn items(&self) -> Vec<&T> {
        let mut items = Vec::new();
        self.map(|item| items.push(item));
        items
    }
}

impl KeyRange<&Value> {
    /// The spans of keys, in ascending order. A comparison with `NULL` matches nothing.
    fn spans(&self, mut prefix: Vec<u8>) -> Vec<Span> {
        let is_null = |bound: &Bound<&Value>| {
            matches!(bound, Bound::Included(Value::Null) | Bound::Excluded(Value::Null))
        };
        if self.prefix.iter().any(|value| value.is_null()) || self.bounds.iter().any(is_null) {
            return Vec::new();
        }
        self.prefix.iter().for_each(|value| keys::push(&mut prefix, value));
        let key = |value: &Value| {
            let mut key = prefix.clone();
            keys::push(&mut key, value);
            key
        };
        if let Some(choices) = &self.choices {
            let mut spans = Vec::from_iter(
                choices.iter().filter(|it| !it.is_null()).map(|it| keys::with_prefix(&key(it))),
            );
            spans.sort_unstable();
            spans.dedup();
            return spans;
        }
        let start = match self.bounds[0] {
            Bound::Included(value) => key(value),
            Bound::Excluded(value) => keys::beyond(&key(value)),
            Bound::Unbounded => prefix.clone(),
        };
        let end = match self.bounds {
            [_, Bound::Included(value)] => keys::beyond(&key(value)),
            [_, Bound::Excluded(value)] => key(value),
            [Bound::Unbounded, Bound::Unbounded] => keys::beyond(&prefix),
            [_, Bound::Unbounded] => key(&Value::Null),
        };
        Vec::from_iter((start < end).then(|| Span { start: start.into(), end: Some(end.into()) }))
    }
}

/// A condition that the regions apply to rows.
#[derive(Clone)]
pub(crate) struct ColumnTest {
    /// A position in [`Table::columns`].
    pub(crate) column: usize,
    pub(crate) comparison: Comparison,
    pub(crate) constant: Value,
}

pub(crate) struct Cursor {
    pub(crate) table: Rc<Table>,
    index: usize,
    order: Order,
    /// The keys still to read. The next span is the last.
    spans: Vec<Span>,
    /// Whether each span holds one key at most, which is its start.
    has_points: bool,
    filter: RowFilter,
    page: std::vec::IntoIter<(Bytes, Bytes)>,
    page_size: usize,
}

impl Cursor {
    pub(crate) fn new(
        table: Rc<Table>,
        index: usize,
        range: &KeyRange<&Value>,
        tests: &[ColumnTest],
        order: Order,
    ) -> Self {
        let definition = &table.indexes[index];
        let mut spans = range.spans(keys::entries(definition.id));
        if order == Order::Ascending {
            spans.reverse();
        }
        let fixed_columns = range.prefix.len() + usize::from(range.choices.is_some());
        let has_points = definition.is_unique() && fixed_columns == definition.columns.len();
        assert!(tests.is_empty() || (index == 0 && !has_points), "only a scan of rows can apply tests");
        let mut filter = RowFilter::default();
        for ColumnTest { column, comparison, constant } in tests {
            keys::with_field(constant, |field| {
                filter.require(*column, |order| comparison.accepts(order), field)
            });
        }
        Self {
            table,
            index,
            order,
            spans,
            has_points,
            filter,
            page: Vec::new().into_iter(),
            page_size: PAGE_FIRST,
        }
    }

    /// The next row, for a [`keys::RowReader`].
    pub(crate) async fn next(&mut self, store: &mut Store) -> Result<Option<Bytes>> {
        loop {
            if let Some((_, value)) = self.page.next() {
                return store.row_of_entry(&self.table, self.index, value).await.map(Some);
            }
            let Some(span) = self.spans.pop() else { return Ok(None) };
            self.page = self.read(store, span).await?.into_iter();
        }
    }

    async fn read(&mut self, store: &mut Store, span: Span) -> Result<Vec<(Bytes, Bytes)>> {
        if self.has_points {
            return match store.entry(&span.start).await {
                // No stored key is that long.
                Err(transaction::Error::TooLarge) => Ok(Vec::new()),
                value => Ok(Vec::from_iter(value?.map(|value| (span.start, value)))),
            };
        }
        let size = NonZeroUsize::new(self.page_size).expect("a page holds at least one pair");
        let FilteredPage { pairs, rest, .. } =
            store.transaction.scan_where(&span, self.order, size, &self.filter).await?;
        self.page_size = PAGE_MAX.min(self.page_size << u32::from(rest.is_some()));
        self.spans.extend(rest);
        Ok(pairs)
    }
}
