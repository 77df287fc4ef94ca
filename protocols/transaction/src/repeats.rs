//! The pages that a transaction asks for again and again, as the inner loop of a query does.
//!
//! The snapshot never changes, so a kept page stays right. A page is kept from its second request on. So one pass over a
//! large table keeps only the bounds of its pages.

use std::collections::BTreeMap;

use contract::{Order, Time};
use protocols::percolator::{RowFilter, Span, Timestamp};

use crate::database::Database;
use crate::error::RequestTimeout;
use crate::scan::{Cursor, Page};

/// Beyond this, all pages are forgotten.
const BYTES_MAX: usize = 16 << 20;
/// The memory of a request or a pair, beyond its bytes.
const OVERHEAD_BYTES: usize = 128;

#[derive(PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct PageRequest {
    pub(crate) span: Span,
    pub(crate) is_descending: bool,
    pub(crate) limit: usize,
    pub(crate) filter: RowFilter,
}

#[derive(Default)]
pub(crate) struct RepeatedPages {
    /// `None` after the first request.
    pages: BTreeMap<PageRequest, Option<Page>>,
    bytes: usize,
}

impl RepeatedPages {
    /// The stored pairs for a request. `snapshot` is the same in each call. Returns `None` for an empty span.
    pub(crate) async fn read(
        &mut self,
        database: &Database,
        request: PageRequest,
        snapshot: Timestamp,
        until: Time,
    ) -> Result<Option<Page>, RequestTimeout> {
        let is_repeated = match self.pages.get(&request) {
            Some(Some(page)) => return Ok(Some(page.clone())),
            known => known.is_some(),
        };
        let PageRequest { span, is_descending, limit, filter } = &request;
        let order = if *is_descending { Order::Descending } else { Order::Ascending };
        let noted = database.options.mode.shards_choose();
        let mut cursor = Cursor { rest: span.intersection(&Span::all()), order, at: snapshot, noted };
        let page = database.next_page(&mut cursor, *limit, Some(filter), until).await?;
        if self.bytes > BYTES_MAX {
            *self = Self::default();
        }
        let kept = page.as_ref().filter(|_| is_repeated).cloned();
        let pairs = kept.iter().flat_map(|(_, pairs)| pairs);
        self.bytes += pairs.map(|(key, value)| OVERHEAD_BYTES + key.len() + value.len()).sum::<usize>();
        self.bytes += 2 * (OVERHEAD_BYTES + span.start.len()) + filter.footprint();
        self.pages.insert(request, kept);
        Ok(page)
    }
}
