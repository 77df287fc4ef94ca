//! A B+tree in one file of pages. `LAB.md` lists the stages.

use std::fs::File;
use std::io;

const PAGE_BYTES: usize = 4 << 10;

/// The page with the number `n` starts at the offset `n * PAGE_BYTES`.
type PageNumber = u32;

enum Page {
    /// Pairs in the order of their keys.
    Leaf(Vec<(String, String)>),
    /// `children[i]` holds the keys from `separators[i - 1]` up to, but without, `separators[i]`.
    Branch { separators: Vec<String>, children: Vec<PageNumber> },
}

pub struct Store {
    file: File,
    root: PageNumber,
    // Stage `merge`: add the list of free pages. A start may rebuild it from the inner pages.
}

impl Store {
    pub fn open() -> io::Result<Self> {
        // Stage `split`: keep the number of the root in a header at the start of the file.
        // Stage `recovery`: keep two headers with checksums, write them in turn, and load the newer valid one.
        todo!("stage leaf: open the file, and give a new one an empty leaf")
    }

    pub fn get(&mut self, key: &str) -> io::Result<Option<String>> {
        // Stage `split`: descend from the root to the leaf.
        todo!("stage leaf: look the key up")
    }

    /// Sets a key, or deletes it if `value` is `None`. The client gets its answer when this returns.
    pub fn write(&mut self, key: &str, value: Option<&str>) -> io::Result<()> {
        // Stage `split`: split a page that does not fit, and add a separator to its parent.
        // Stage `merge`: merge a page that is less than a quarter full with its sibling, if both fit into one.
        // Stage `recovery`: write the changed path to free pages and sync. Then write a header and sync again.
        //     Only then are the old pages free.
        todo!("stage leaf: change the leaf, and write it")
    }

    /// The pairs with `from <= key < to`, in order. `from` may exceed `to`.
    pub fn scan(&mut self, from: &str, to: &str) -> io::Result<Vec<(String, String)>> {
        // Stage `split`: visit only the children that overlap the range.
        todo!("stage leaf: return the range")
    }

    fn read_page(&self, number: PageNumber) -> io::Result<Page> {
        todo!("stage leaf: read the page with `FileExt::read_exact_at`, and decode it")
    }

    fn write_page(&self, number: PageNumber, page: &Page) -> io::Result<()> {
        todo!("stage leaf: encode the page, and write it with `FileExt::write_all_at`")
    }
}
