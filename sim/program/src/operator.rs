//! Operator requests to a program: the faults `campaign`, `transfer`, `reconfigure` and `compact`.

use std::collections::VecDeque;
use std::future::poll_fn;
use std::task::{Poll, Waker};

use contract::Control;

use crate::machine::{Machine, Node, Shared};

/// The requests that wait at one machine.
#[derive(Default)]
pub(crate) struct OperatorInbox {
    waiting: VecDeque<Control>,
    readers: Vec<Waker>,
}

/// An operator's request. Dropping it refuses it.
#[derive(Debug)]
pub struct OperatorRequest {
    node: Node,
    control: Control,
}

impl OperatorRequest {
    /// The requested action.
    pub fn control(&self) -> &Control {
        &self.control
    }

    /// Reports that it was carried out. The run counts it, and the next change of the membership starts from this one.
    pub fn done(self) {
        self.node.0.shared.carried_out.borrow_mut().push(self.control);
    }
}

impl Node {
    /// Waits for the next operator request. A node receives no requests until it first calls this.
    pub async fn operator(&self) -> OperatorRequest {
        poll_fn(|context| {
            let mut inbox = self.0.operator.borrow_mut();
            let OperatorInbox { waiting, readers } = inbox.get_or_insert_default();
            if let Some(control) = waiting.pop_front() {
                return Poll::Ready(OperatorRequest { node: self.clone(), control });
            }
            if !readers.iter().any(|reader| reader.will_wake(context.waker())) {
                readers.push(context.waker().clone());
            }
            Poll::Pending
        })
        .await
    }
}

impl Machine {
    /// Passes an operator's request to the program. Returns whether the program accepts requests.
    pub fn ask(&self, control: &Control) -> bool {
        let listens =
            self.0.operator.borrow_mut().as_mut().map(|inbox| inbox.waiting.push_back(control.clone()));
        self.wake_for_operator();
        listens.is_some()
    }

    /// Wakes the tasks that wait for a request. A paused machine receives its requests when it resumes.
    pub(crate) fn wake_for_operator(&self) {
        if let Some(inbox) = &mut *self.0.operator.borrow_mut()
            && !inbox.waiting.is_empty()
            && !self.0.env.is_paused()
        {
            inbox.readers.drain(..).for_each(Waker::wake);
        }
    }
}

impl Shared {
    /// The requests of operators that programs have reported as done, in order.
    pub fn carried_out(&self) -> Vec<Control> {
        self.carried_out.borrow().clone()
    }
}
