//! Cells: the entries of leaves and branches.
//!
//! | Cell | Fields (bytes) |
//! |---|---|
//! | leaf | key length (varint), value length (varint), key, value |
//! | branch | child page (4), key length (varint), key |
//!
//! A cell holds at most [`max_local`] bytes of key and value, so that four cells fit into a page. The rest goes to a
//! chain of overflow pages, and the cell then ends with the first one's number (4 bytes).
//!
//! Cell `i` of a branch covers the keys from its own key up to, but excluding, that of cell `i + 1`. The first cell has
//! an empty key.
//!
//! | Offset | Bytes | Overflow body |
//! |---|---|---|
//! | 0 | 4 | next page, or 0 |
//! | 4 | … | as many remaining bytes as fit |
//!
//! The limit of a cell is `(page size − 28) / 4 − 16` bytes of key and value combined.

use crate::encoding::{Decoder, put_varint};

use super::page::{HEADER_BYTES, PageNo};

/// Where an overflow page's content begins.
pub(super) const OVERFLOW_HEADER: usize = HEADER_BYTES + 4;

/// The most bytes of key and value that a cell holds inline.
pub(super) fn max_local(page_bytes: usize) -> usize {
    // A cell may fill a quarter of the page body. Subtract its overhead: the slot (2 bytes), the key and value lengths
    // (10) and the overflow page number (4).
    (page_bytes - HEADER_BYTES) / 4 - 2 - 10 - 4
}

/// A decoded cell.
#[derive(Clone, Copy, Debug)]
pub(super) struct Cell<'a> {
    /// The child page. `PageNo::NONE` in a leaf.
    pub(super) child: PageNo,
    pub(super) key_len: usize,
    pub(super) value_len: usize,
    /// The first bytes of key and value.
    pub(super) local: &'a [u8],
    /// The first overflow page.
    pub(super) overflow: Option<PageNo>,
    /// The cell's size in the page, in bytes.
    pub(super) size: usize,
}

impl<'a> Cell<'a> {
    /// The cell at the beginning of `bytes`.
    #[inline]
    pub(super) fn decode(leaf: bool, bytes: &'a [u8], page_bytes: usize) -> Option<Self> {
        let mut input = Decoder::new(bytes, 0);
        let child = if leaf { PageNo::NONE } else { PageNo(input.u32()?) };
        let key_len = input.length()?;
        let value_len = if leaf { input.length()? } else { 0 };
        let total = key_len.checked_add(value_len)?;
        let most = max_local(page_bytes);
        let local = input.take(total.min(most))?;
        let overflow = if total > most { Some(PageNo(input.u32()?)) } else { None };
        Some(Self { child, key_len, value_len, local, overflow, size: input.at() })
    }

    /// The key and value of a leaf cell, unless they overflow.
    pub(super) fn pair(&self) -> Option<(&'a [u8], &'a [u8])> {
        self.overflow.is_none().then(|| self.local.split_at(self.key_len))
    }

    /// As much of the key as is in the cell.
    pub(super) fn local_key(&self) -> &'a [u8] {
        &self.local[..self.key_len.min(self.local.len())]
    }

    /// Bytes in overflow pages.
    pub(super) fn overflow_bytes(&self) -> usize {
        self.key_len + self.value_len - self.local.len()
    }
}

fn length(buffer: &mut Vec<u8>, bytes: usize) {
    // `max_local` reserves five bytes per length, which is enough for a `u32` varint.
    let bytes = u32::try_from(bytes).expect("keys and values must be smaller than 4 GiB");
    put_varint(buffer, u64::from(bytes));
}

/// Encodes a leaf cell, or a branch cell if `child` is given. `spill` writes the excess bytes to overflow pages and
/// returns the first page.
pub(super) fn encode(
    child: Option<PageNo>,
    key: &[u8],
    value: &[u8],
    page_bytes: usize,
    spill: impl FnOnce(&[u8]) -> PageNo,
) -> Vec<u8> {
    let most = max_local(page_bytes);
    let mut cell = Vec::with_capacity(14 + most.min(key.len() + value.len()));
    if let Some(child) = child {
        assert!(child.exists() && value.is_empty(), "a branch cell must have a child and no value");
        cell.extend_from_slice(&child.0.to_le_bytes());
    }
    length(&mut cell, key.len());
    if child.is_none() {
        length(&mut cell, value.len());
    }
    if key.len() + value.len() <= most {
        cell.extend_from_slice(key);
        cell.extend_from_slice(value);
        return cell;
    }
    assert!(
        cell.len() + most + 4 + 2 <= (page_bytes - HEADER_BYTES) / 4,
        "a cell must fit into a quarter of a page"
    );
    let payload = [key, value].concat();
    cell.extend_from_slice(&payload[..most]);
    let first = spill(&payload[most..]);
    assert!(first.exists(), "an overflow chain must have a first page");
    cell.extend_from_slice(&first.0.to_le_bytes());
    cell
}

/// A branch's cell with the same key and another child.
pub(super) fn with_child(cell: &[u8], child: PageNo) -> Vec<u8> {
    assert!(child.exists() && cell.len() > 4, "a branch cell must have a child page");
    let mut cell = cell.to_vec();
    cell[..4].copy_from_slice(&child.0.to_le_bytes());
    cell
}

/// The first cell of a branch: it has no key.
pub(super) fn first(child: PageNo) -> Vec<u8> {
    assert!(child.exists(), "a branch cell must have a child page");
    let mut cell = child.0.to_le_bytes().to_vec();
    cell.push(0);
    cell
}

/// The shortest key greater than `left` and at most `right`.
pub(super) fn separator<'a>(left: &[u8], right: &'a [u8]) -> &'a [u8] {
    assert!(left < right, "the left key must sort before the right key");
    let shared = left.iter().zip(right).take_while(|(a, b)| a == b).count();
    let separator = &right[..=shared];
    assert!(
        left < separator && separator <= right,
        "the separator must sort after the left key and not after the right key"
    );
    separator
}
