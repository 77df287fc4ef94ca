//! Text dumps of a B-tree's files.

use super::header::page_size_in;
use super::page::{Page, PageKind, PageNo, SMALLEST};
use super::rollback::{self, SECTOR};
use super::wal;
use crate::format::{LogFormat, StoreFormat};
use crate::inspect::Dump;

const ROLLBACK_JOURNAL: &str = "rollback journal of a B-tree";

/// The files of a B-tree.
pub(crate) const FORMAT: StoreFormat = StoreFormat {
    name: "B-tree",
    lock_file: "0000000000.wal.new",
    is_marker: |name| name == "data",
    logs: &[
        LogFormat {
            name: "write-ahead log of a B-tree",
            identity: wal::identity,
            describe: |pages, payload| {
                let group = u64::from_le_bytes(*payload.first_chunk()?);
                Some(if pages == 0 { "a mark".to_owned() } else { format!("group {group}, {pages} pages") })
            },
        },
        LogFormat {
            name: ROLLBACK_JOURNAL,
            identity: rollback::identity,
            describe: |pages, _| Some(format!("{pages} pages as they were")),
        },
    ],
    dump_other: |name, bytes| dump_pages(bytes).or_else(|| dump_spent_journal(name, bytes)),
};

/// Dumps a whole data file. Returns `None` if the bytes are not a data file.
fn dump_pages(bytes: &[u8]) -> Option<Dump> {
    let page_bytes = page_size_in(bytes.get(..SMALLEST)?)?;
    let mut dump = Dump { kind: "data file of a B-tree", lines: Vec::new(), flaw: None };
    for (no, content) in (0..).map(PageNo).zip(bytes.chunks_exact(page_bytes)) {
        let offset = no.index() as u64 * page_bytes as u64;
        if content.iter().all(|byte| *byte == 0) {
            dump.lines.push(format!("{offset}: page {}, never written", no.0));
            continue;
        }
        match Page::check(content, no) {
            Ok(page) => dump.lines.push(format!(
                "{offset}: page {}, group {}: {}",
                no.0,
                page.group(),
                describe_page(&page)
            )),
            // Keep going after an invalid page. It may be a free page that holds garbage: this dump does not check
            // which pages are in use.
            Err(what) => {
                dump.lines.push(format!("{offset}: page {}: {what}", no.0));
                dump.flaw.get_or_insert((offset, what));
            }
        }
    }
    Some(dump)
}

/// Dumps an invalidated rollback journal. Only its name identifies it.
fn dump_spent_journal(name: &str, bytes: &[u8]) -> Option<Dump> {
    let is_spent = name == "journal" && bytes.get(..SECTOR)?.iter().all(|byte| *byte == 0);
    let lines = vec!["0: zeros: there is nothing to roll back".to_owned()];
    is_spent.then_some(Dump { kind: ROLLBACK_JOURNAL, lines, flaw: None })
}

fn describe_page(page: &Page) -> String {
    let cells = |what: &str| {
        format!("{what} of family {} at level {}, {} cells", page.family().0, page.level(), page.cells())
    };
    match page.kind() {
        Some(PageKind::Meta) => "meta".to_owned(),
        Some(PageKind::Roots) => "roots".to_owned(),
        Some(PageKind::Map) => "map of pages in use".to_owned(),
        Some(PageKind::Leaf) => cells("leaf"),
        Some(PageKind::Branch) => cells("branch"),
        Some(PageKind::Overflow) => format!("overflow of family {}", page.family().0),
        None => "of no known kind".to_owned(),
    }
}
