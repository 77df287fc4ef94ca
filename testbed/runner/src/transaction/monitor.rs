//! Feeds the audit of the stored state, and turns its breaches into findings.

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::rc::Rc;
use std::time::Duration;

use contract::{Batch, Bytes, GroupId, Time};
use harness::RunSpec;
use harness::audit::AuditCheck;
use harness::records::SharedRecords;
use harness::report::{ContestedKeys, Finding};
use protocols::percolator::{StoreAudit, StoreBreach, StoreOp, StoreRet};
use timeline::{Sentence, sentence};
use transaction::{Link, LocalBoxFuture};

/// The tables are checked after each commit, or less often if the store has more keys than this.
const KEYS_PER_COMMIT: u64 = 128;
/// How many keys of an anomaly are described.
const KEYS_MAX: usize = 3;

/// The layout of tables in the store.
#[derive(Clone, Copy)]
pub(crate) struct TableLayout {
    /// Describes the first fault in the tables.
    pub(crate) fault: fn(&BTreeMap<Bytes, Bytes>) -> Option<String>,
    pub(crate) is_key_of_number: fn(&[u8], i64) -> bool,
}

pub(crate) struct StoreMonitor {
    audit: RefCell<StoreAudit>,
    /// Otherwise the audit only remembers, for the evidence of other findings.
    judges_transactions: bool,
    judges_tables: bool,
    /// `None` without SQL.
    tables: Option<TableLayout>,
    /// The number of commits at which the tables are due.
    tables_due: Cell<u64>,
    records: SharedRecords,
}

impl StoreMonitor {
    /// `None` if the run has no store, or neither audits it nor `explains` its finding.
    pub(crate) fn new(
        spec: &RunSpec,
        explains: bool,
        tables: Option<TableLayout>,
        records: &SharedRecords,
    ) -> Option<Rc<Self>> {
        let judges_transactions = AuditCheck::StoredTransactions.is_among(&spec.checks.monitors);
        let judges_tables = AuditCheck::StoredTables.is_among(&spec.checks.monitors);
        let store =
            spec.transactions.as_ref().filter(|_| explains || judges_transactions || judges_tables)?;
        Some(Rc::new(Self {
            audit: StoreAudit::new(&store.regions()).into(),
            judges_transactions,
            judges_tables,
            tables,
            tables_due: Cell::new(1),
            records: Rc::clone(records),
        }))
    }

    pub(crate) fn on_changes(&self, now: Time, group: GroupId, batch: &Batch) {
        let checked = self.audit.borrow_mut().on_changes(now, group, batch);
        self.judge(checked);
        let audit = self.audit.borrow();
        let is_due = self.judges_tables && audit.commits() >= self.tables_due.get();
        let Some(tables) = self.tables.filter(|_| is_due) else { return };
        self.tables_due.set(audit.commits() + 1 + audit.keys().len() as u64 / KEYS_PER_COMMIT);
        if let Some(message) = (tables.fault)(&audit.latest_values()) {
            self.records.borrow_mut().report_finding(Finding::of_run(
                AuditCheck::StoredTables.name(),
                message,
                Vec::new(),
            ));
        }
    }

    fn judge(&self, checked: Result<(), StoreBreach>) {
        let Some(StoreBreach { rule, key, message, .. }) = checked.err().filter(|_| self.judges_transactions)
        else {
            return;
        };
        let evidence = self.audit.borrow().describe_key(&key, &key, Time::FAR);
        let finding = Finding::of_run(AuditCheck::StoredTransactions.name(), message, evidence);
        let signature = format!("{}/{rule}", finding.check);
        self.records.borrow_mut().report_finding_about(Finding { signature, ..finding }, vec![key]);
    }

    /// Describes a move that has not ended.
    pub(crate) fn unfinished_move(&self) -> Option<String> {
        let (group, span) = self.audit.borrow().unfinished_move().filter(|_| self.judges_transactions)?;
        Some(format!("{group} still keeps the frozen keys {span} of a move"))
    }

    /// The latest changes to the keys of an anomaly.
    pub(crate) fn describe(&self, contested: &ContestedKeys) -> Vec<Sentence> {
        let audit = self.audit.borrow();
        let key_of = |number: u64| match self.tables {
            Some(tables) => {
                audit.keys().find(|key| (tables.is_key_of_number)(key, number.cast_signed())).cloned()
            }
            None => contested.name_of(number),
        };
        let keys = contested.numbers.iter().filter_map(|number| Some((number, key_of(*number)?)));
        let mut lines = Vec::new();
        for (number, key) in keys.take(KEYS_MAX) {
            for (at, group, event) in audit.changes_of_key(&key, contested.until) {
                lines.push(sentence!("key {number} in {group} at {at}: {event}", at));
            }
        }
        lines
    }
}

/// A link that shows each answer to the audit.
pub(super) struct AuditedLink {
    pub(super) link: Rc<dyn Link>,
    pub(super) monitor: Rc<StoreMonitor>,
}

impl Link for AuditedLink {
    fn ask(&self, group: GroupId, op: StoreOp, timeout: Duration) -> LocalBoxFuture<'_, Option<StoreRet>> {
        Box::pin(async move {
            let answer = self.link.ask(group, op.clone(), timeout).await?;
            let checked = self.monitor.audit.borrow_mut().on_answer(&op, &answer);
            self.monitor.judge(checked);
            Some(answer)
        })
    }
}
