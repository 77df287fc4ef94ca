//! An async interface to a session: a task sends a request and awaits the answer.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::future::poll_fn;
use std::rc::Rc;
use std::task::{Poll, Waker};
use std::time::Duration;

use contract::{Address, GroupId, Response, Time, TimerId};
use protocols::percolator::{Op, Ret, StoreRet};
use rand::Rng;
use rand_chacha::ChaCha8Rng;

use crate::client_env::Env;
use crate::service::{AnyAnswer, AnyRequest};
use crate::session::{FinishedRequest, Session};

/// A client's link to all groups. Clones share the link.
#[derive(Clone)]
pub(crate) struct AsyncSession(Rc<AsyncSessionState>);

struct AsyncSessionState {
    env: Env,
    session: RefCell<Session>,
    draws: RefCell<ChaCha8Rng>,
    /// By the number of the request.
    waiting: RefCell<BTreeMap<u64, RequestState>>,
}

/// The state of a request that a task awaits.
enum RequestState {
    Pending(Waker),
    Finished(Option<AnyAnswer>),
}

impl AsyncSession {
    pub(crate) fn new(env: Env, session: Session, draws: ChaCha8Rng) -> Self {
        let (session, draws, waiting) = (session.into(), draws.into(), RefCell::default());
        Self(Rc::new(AsyncSessionState { env, session, draws, waiting }))
    }

    pub(crate) fn now(&self) -> Time {
        self.0.env.now()
    }

    pub(crate) fn spawn(&self, task: impl Future<Output = ()> + 'static) {
        self.0.env.spawn(Box::pin(task));
    }

    pub(crate) async fn sleep(&self, duration: Duration) {
        self.0.env.sleep(duration).await;
    }

    /// Waits for a time between two bounds.
    pub(crate) async fn pause(&self, least_ms: u64, most_ms: u64) {
        let millis = self.0.draws.borrow_mut().random_range(least_ms..=most_ms);
        self.sleep(Duration::from_millis(millis)).await;
    }

    /// An answer arrived.
    pub(crate) fn on_response(&self, from: Address, response: Response<AnyAnswer>) {
        let ended = self.0.session.borrow_mut().on_response(from, response);
        self.ended(ended);
    }

    /// A timer fired.
    pub(crate) fn on_timer(&self, timer: TimerId) {
        let ended = self.0.session.borrow_mut().on_timer(timer);
        self.ended(ended);
    }

    fn ended(&self, ended: Option<FinishedRequest>) {
        let Some(FinishedRequest { seq, answer, .. }) = ended else { return };
        if let Some(RequestState::Pending(waker)) =
            self.0.waiting.borrow_mut().insert(seq, RequestState::Finished(answer))
        {
            waker.wake();
        }
    }

    /// Returns a group's answer, or `None` if none arrives by `until`. The request may still take effect.
    pub(crate) async fn ask(&self, group: GroupId, op: Op, until: Time) -> Option<Ret> {
        let timeout = until.since(self.now());
        if timeout.is_zero() {
            return None;
        }
        let seq =
            self.0.session.borrow_mut().ask(group, AnyRequest::Percolator(Box::new(op.into())), timeout);
        let answer = poll_fn(|context| {
            let waiting = &mut *self.0.waiting.borrow_mut();
            if let Some(RequestState::Finished(answer)) = waiting.remove(&seq) {
                return Poll::Ready(answer);
            }
            waiting.insert(seq, RequestState::Pending(context.waker().clone()));
            Poll::Pending
        });
        match answer.await? {
            AnyAnswer::Percolator(answer) => match *answer {
                StoreRet::Percolator(answer) => Some(answer),
                other => unreachable!("expected a Percolator answer, got {other}"),
            },
            other => unreachable!("expected a Percolator answer, got {other}"),
        }
    }
}
