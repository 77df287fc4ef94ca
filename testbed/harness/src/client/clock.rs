//! The clock of a client's machine. It is exact, so it shows the time of the run.

use std::pin::pin;
use std::time::Duration;

use contract::Time;
use futures::future::{Either, select};
use program::Node;

use super::TimeoutRule;

#[expect(async_fn_in_trait, reason = "a run stays on one thread")]
pub trait Clock {
    fn now(&self) -> Time;

    fn sleep(&self, duration: Duration) -> impl Future<Output = ()>;

    async fn sleep_until(&self, time: Time) {
        if time > self.now() {
            self.sleep(time.since(self.now())).await;
        }
    }

    /// The result of the work, or `None` after the timeout.
    async fn within<T>(
        &self,
        timeout: Duration,
        rule: TimeoutRule,
        work: impl Future<Output = T>,
    ) -> Option<T> {
        // `select` polls its first argument first.
        match rule {
            TimeoutRule::AnswerFirst => match select(pin!(work), pin!(self.sleep(timeout))).await {
                Either::Left((result, _)) => Some(result),
                Either::Right(_) => None,
            },
            TimeoutRule::TimerFirst => match select(pin!(self.sleep(timeout)), pin!(work)).await {
                Either::Left(_) => None,
                Either::Right((result, _)) => Some(result),
            },
            TimeoutRule::EachRequest => Some(work.await),
        }
    }
}

impl Clock for Node {
    fn now(&self) -> Time {
        self.clock()
    }

    fn sleep(&self, duration: Duration) -> impl Future<Output = ()> {
        program::time::sleep(duration)
    }
}
