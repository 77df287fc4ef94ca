//! Records the operations of client programs. A key-value store uses the run's records. Any other model has its own
//! history.

use std::any::Any;
use std::cell::RefCell;
use std::fmt::Display;
use std::rc::Rc;

use checker::Spec;
use checker::models::Kv;
use contract::kv::{Op, Ret};
use contract::{ClientId, History, OpId, Outcome, Time};

use harness::history::judge::{HistoryCheckFn, model_check};
use harness::history::records::SharedRecords;
use harness::observe;

/// Records operations.
pub(crate) trait HistoryRecorder<O, R> {
    /// Records the invocation of one of a client's arrivals.
    fn invoke(&self, now: Time, client: ClientId, arrival: u64, op: O) -> OpId;
    /// Records the end of the operation `begun`.
    fn complete(&self, now: Time, client: ClientId, begun: (OpId, Time), outcome: Outcome<R>);
}

impl HistoryRecorder<Op, Ret> for SharedRecords {
    fn invoke(&self, now: Time, client: ClientId, arrival: u64, op: Op) -> OpId {
        self.borrow_mut().invoke(now, client, arrival, op)
    }

    fn complete(&self, now: Time, client: ClientId, begun: (OpId, Time), outcome: Outcome<Ret>) {
        self.borrow_mut().complete(now, client, begun, outcome);
    }
}

/// A separate history. The run's records only count its operations.
struct CustomModelRecorder<O, R> {
    records: SharedRecords,
    history: Rc<RefCell<History<O, R>>>,
}

impl<O: Display, R: Display> HistoryRecorder<O, R> for CustomModelRecorder<O, R> {
    fn invoke(&self, now: Time, client: ClientId, arrival: u64, op: O) -> OpId {
        self.records.borrow_mut().count_invocation(now, client, arrival);
        self.records
            .borrow()
            .recorder()
            .with(|timeline| timeline.invoke(now, client, Rc::new(op.to_string())));
        self.history.borrow_mut().invoke(now, client, op)
    }

    fn complete(&self, now: Time, client: ClientId, (id, since): (OpId, Time), outcome: Outcome<R>) {
        self.records.borrow_mut().count_outcome(now, client, since, &outcome);
        observe::complete(&self.records.borrow().recorder(), now, client, &outcome, |ret| {
            Rc::new(ret.to_string())
        });
        self.history.borrow_mut().complete(now, client, id, outcome);
    }
}

/// The ledger for operations on an object.
pub(crate) type SharedHistoryRecorder<S> = Rc<dyn HistoryRecorder<<S as Spec>::Op, <S as Spec>::Ret>>;

/// Returns the ledger and the history check for a model. `None` means that the spec's check applies.
pub(crate) fn ledger_of<S: Spec + 'static>(
    records: &SharedRecords,
    initial: S,
    consistency: checker::Consistency,
) -> (SharedHistoryRecorder<S>, Option<HistoryCheckFn>) {
    let of_store: Rc<dyn HistoryRecorder<Op, Ret>> = Rc::new(SharedRecords::clone(records));
    let is_store = (&initial as &dyn Any).downcast_ref() == Some(&Kv::default());
    if let (true, Some(ledger)) =
        (is_store, (&of_store as &dyn Any).downcast_ref::<SharedHistoryRecorder<S>>())
    {
        return (Rc::clone(ledger), None);
    }
    let history = Rc::new(RefCell::new(History::default()));
    let own = CustomModelRecorder { records: SharedRecords::clone(records), history: Rc::clone(&history) };
    (Rc::new(own), Some(model_check(history, initial, consistency)))
}
