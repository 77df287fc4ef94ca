//! Stands in for this folder in a build without the feature `sql`. Validation refuses each run that would need it.

use std::rc::Rc;

use contract::NodeId;
use harness::RunSpec;
use harness::records::SharedRecords;

use crate::transaction::StoreMetadata;
use crate::transaction::monitor::TableLayout;

pub(crate) enum SqlTier {}

impl SqlTier {
    pub(crate) fn table_layout(_: &RunSpec) -> Option<TableLayout> {
        None
    }

    pub(crate) fn new(spec: &Rc<RunSpec>, _: Option<&Rc<StoreMetadata>>, _: &SharedRecords) -> Option<Self> {
        assert!(spec.sql.is_none(), "SQL clients need the feature `sql`");
        None
    }

    pub(crate) fn start_server<W>(&mut self, _: &W, _: NodeId) {}

    pub(crate) fn stop_server(&mut self, _: NodeId) {}

    pub(crate) fn start_clients<W>(&mut self, _: &W) {}

    pub(crate) fn intercept<E>(&self, _: &E) -> bool {
        false
    }
}
