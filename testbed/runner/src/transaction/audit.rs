//! The read of all keys in the quiet tail, which checks that no lock blocks for ever.

use std::cell::Cell;
use std::rc::Rc;
use std::time::Duration;

use contract::{GroupId, Time};
use harness::RunSpec;
use harness::records::SharedRecords;
use protocols::percolator::{Ret, StoreOp, StoreRet, Timestamp};
use transaction::{Link, LocalBoxFuture, Order, Span};

use super::store::StoreClient;
use crate::client_env::Env;

/// The times of the read.
#[derive(Clone, Copy)]
pub(crate) struct AuditSchedule {
    begins: Time,
    /// A read that still advances after this time is slow, and not blocked.
    late: Time,
}

impl AuditSchedule {
    pub(super) fn new(RunSpec { quiet_from, recovery, .. }: &RunSpec, tail: Duration) -> Self {
        let (quiet_from, shortest_tail) = (*quiet_from, recovery.ends_after.unwrap_or(tail).min(tail));
        Self { begins: quiet_from + shortest_tail / 2, late: quiet_from + tail * 3 / 4 }
    }

    /// Wraps the reader's link, so that a read which still advances late does not count as blocked.
    pub(super) fn watch(self, link: Rc<dyn Link>, env: Env, records: SharedRecords) -> Rc<dyn Link> {
        Rc::new(ProgressWatch { link, env, records, late: self.late, locker: Cell::new(None) })
    }
}

pub(super) async fn run(StoreClient { database, records, .. }: StoreClient, schedule: AuditSchedule) {
    database.sleep(schedule.begins.since(database.now())).await;
    records.borrow_mut().audit_finished = Some(false);
    let mut transaction =
        database.begin(Time::FAR).await.expect("a request without a deadline cannot time out");
    transaction
        .scan(&Span::all(), Order::Ascending, usize::MAX)
        .await
        .expect("a request without a deadline cannot time out");
    records.borrow_mut().audit_finished = Some(true);
}

struct ProgressWatch {
    link: Rc<dyn Link>,
    env: Env,
    records: SharedRecords,
    late: Time,
    /// The transaction whose lock the read has met last.
    locker: Cell<Option<Timestamp>>,
}

impl ProgressWatch {
    /// Whether a scan has read a region, or has passed one transaction's locks and met another's.
    fn advances(&self, answer: &Ret) -> bool {
        match answer {
            Ret::Pairs(_) => true,
            Ret::Locked(lock) => self.locker.replace(Some(lock.start)) != Some(lock.start),
            _ => false,
        }
    }
}

impl Link for ProgressWatch {
    fn ask(&self, group: GroupId, op: StoreOp, timeout: Duration) -> LocalBoxFuture<'_, Option<StoreRet>> {
        Box::pin(async move {
            let answer = self.link.ask(group, op, timeout).await;
            let advances = matches!(&answer, Some(StoreRet::Percolator(ret)) if self.advances(ret));
            if advances && self.env.now() > self.late {
                self.records.borrow_mut().audit_finished = None;
            }
            answer
        })
    }
}
