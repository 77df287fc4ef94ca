//! A link on which some writes take effect, and their sender does not hear of it.
//!
//! The network loses answers too, but its retry follows at once and nearly always finds the state unchanged. Here a
//! request comes again after others have resolved its locks, or its sender gives up between two steps of an operation.

use std::cell::RefCell;
use std::rc::Rc;
use std::time::Duration;

use contract::{GroupId, Service, Time};
use protocols::percolator::{SchedulerOp, StoreOp, StoreRet, StoreService};
use rand::Rng;
use rand_chacha::ChaCha8Rng;
use transaction::{Link, LocalBoxFuture};

use crate::client_env::Env;

/// A pause is 1 ms, doubled up to this many times.
const DOUBLINGS_MAX: u32 = 10;

enum Mishap {
    /// The sender asks again after a pause.
    Retry,
    /// The sender gives up.
    Timeout,
    /// The sender has its answer, and a copy of the request arrives after a pause.
    Echo,
}

pub(super) struct ForgetfulLink {
    pub(super) link: Rc<dyn Link>,
    pub(super) env: Env,
    pub(super) share: f64,
    pub(super) quiet_from: Time,
    pub(super) draws: RefCell<ChaCha8Rng>,
}

impl ForgetfulLink {
    fn draw(&self, op: &StoreOp) -> Option<(Mishap, Duration)> {
        // A lost timestamp changes nothing, and would use up most of the share.
        if StoreService::is_read(op) || matches!(op, StoreOp::Scheduler(SchedulerOp::Timestamps { .. })) {
            return None;
        }
        let draws = &mut *self.draws.borrow_mut();
        if !draws.random_bool(self.share) {
            return None;
        }
        let pause = Duration::from_millis(1 << draws.random_range(0..=DOUBLINGS_MAX));
        let mishap = match draws.random_range(0..3) {
            0 => Mishap::Retry,
            1 => Mishap::Timeout,
            _ => Mishap::Echo,
        };
        Some((mishap, pause))
    }
}

impl Link for ForgetfulLink {
    fn ask(&self, group: GroupId, op: StoreOp, timeout: Duration) -> LocalBoxFuture<'_, Option<StoreRet>> {
        let Some((mishap, pause)) = self.draw(&op) else { return self.link.ask(group, op, timeout) };
        let deadline = self.env.now() + timeout;
        Box::pin(async move {
            let answer = self.link.ask(group, op.clone(), timeout).await?;
            let again = self.env.now() + pause;
            match mishap {
                _ if again >= self.quiet_from => Some(answer),
                Mishap::Retry if again < deadline => {
                    self.env.sleep(pause).await;
                    self.link.ask(group, op, deadline.since(again)).await
                }
                Mishap::Retry | Mishap::Timeout => None,
                Mishap::Echo => {
                    let link = Rc::clone(&self.link);
                    let sleep = self.env.sleep(pause);
                    let timeout = self.quiet_from.since(again);
                    self.env.spawn(Box::pin(async move {
                        sleep.await;
                        link.ask(group, op, timeout).await;
                    }));
                    Some(answer)
                }
            }
        })
    }
}
