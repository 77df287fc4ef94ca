//! Interns register contents: equal contents get the same number.

use std::hash::Hasher;

use crate::collections::hash_table::{IndexTable, WordHasher};
use crate::spec::Content;

/// Contents that are known by their numbers.
pub(crate) struct ContentInterner<'a> {
    table: IndexTable,
    /// Per number the content's hash, and the content.
    contents: Vec<(u64, Content<'a>)>,
}

impl<'a> ContentInterner<'a> {
    pub(crate) fn new() -> Self {
        Self { table: IndexTable::new(), contents: Vec::new() }
    }

    pub(crate) fn len(&self) -> usize {
        self.contents.len()
    }

    pub(crate) fn get(&self, number: u32) -> Content<'a> {
        self.contents[number as usize].1
    }

    /// The number of a content, if it has one.
    pub(crate) fn find(&self, content: Content<'_>) -> Option<u32> {
        self.find_hashed(content, hash(content))
    }

    /// The number of a content, a new one if it has none.
    pub(crate) fn number(&mut self, content: Content<'a>) -> u32 {
        let hash = hash(content);
        if let Some(number) = self.find_hashed(content, hash) {
            return number;
        }
        let number =
            u32::try_from(self.contents.len()).expect("a history has fewer than 2^32 distinct values");
        self.table.add(hash, number, |n| self.contents[n as usize].0);
        self.contents.push((hash, content));
        number
    }

    fn find_hashed(&self, content: Content<'_>, hash: u64) -> Option<u32> {
        self.table.find(hash, |n| {
            let (known_hash, known) = self.contents[n as usize];
            known_hash == hash && is_same(known, content)
        })
    }
}

/// A read often returns the very buffer that was written, so pointers are compared first.
fn is_same(a: Content<'_>, b: Content<'_>) -> bool {
    matches!((a, b), (Content::Bytes(a), Content::Bytes(b)) if std::ptr::eq(a, b)) || a == b
}

fn hash(content: Content<'_>) -> u64 {
    let mut hasher = WordHasher::default();
    match content {
        Content::Nothing => {}
        Content::Number(number) => hasher.write_u64(number as u64),
        Content::Bytes(bytes) => hasher.write(bytes),
    }
    hasher.finish()
}
