//! Tasks, each bound to the machine that it runs on.

use std::cell::RefCell;
use std::fmt;
use std::future::Future;
use std::pin::Pin;
use std::rc::Rc;
use std::task::{Context, Poll, Waker};

use contract::Address;

use crate::local::{ThreadBound, local};
use crate::machine::{Machine, MachineState, Node};

thread_local! {
    /// It holds no [`Node`], because each use of one checks the thread.
    static CURRENT: RefCell<Option<Machine>> = const { RefCell::new(None) };
}

/// A task's future. Boxing it compiles the code around it once for each `T`, and not for each `async` block of a program.
pub(crate) type BoxedTask<T = ()> = Pin<Box<dyn Future<Output = T>>>;

const OUTSIDE: &str = "this function must be called from a program on a simulated machine: see `Testbed`";

/// The machine of the task that is polled.
pub(crate) fn current() -> Node {
    running().expect(OUTSIDE)
}

/// Lends the machine of the task that is polled. `read` must not poll a task.
#[inline]
pub(crate) fn with_current<T>(read: impl FnOnce(&MachineState) -> T) -> T {
    CURRENT.with_borrow(|machine| read(&machine.as_ref().expect(OUTSIDE).0))
}

/// The machine of the task being polled, or `None` outside a program.
pub(crate) fn running() -> Option<Node> {
    // Use `try_with`, because the thread-local may already be destroyed while the thread exits.
    CURRENT.try_with(|machine| machine.try_borrow().ok()?.as_ref().map(Machine::node)).ok().flatten()
}

/// The caller's machine, if the caller is a program.
pub fn who_runs() -> Option<Address> {
    running().map(|node| node.0.address)
}

/// The machine on which a program panicked. Call it after catching the panic.
pub fn who_panicked() -> Option<Node> {
    CURRENT.take().as_ref().map(Machine::node)
}

/// Sets the machine whose tasks are being polled.
#[cfg(feature = "tokio")]
pub(crate) fn set_current(machine: Option<Machine>) {
    machine.iter().for_each(Machine::note_activity);
    CURRENT.set(machine);
}

/// A future that finds its machine by [`Node::current`].
pub(crate) fn within<T>(machine: Machine, mut future: BoxedTask<T>) -> impl Future<Output = T> + Unpin {
    let mut machine = Some(machine);
    std::future::poll_fn(move |context| {
        machine.iter().for_each(Machine::note_activity);
        CURRENT.with(|current| {
            let before = current.replace(machine.take());
            let polled = future.as_mut().poll(context);
            machine = current.replace(before);
            polled
        })
    })
}

struct JoinState<T> {
    /// The task's result, until it is fetched.
    done: Option<Result<T, Aborted>>,
    awaiting: Option<Waker>,
    aborted: bool,
    task: Option<Waker>,
}

/// The error for a task that was aborted before it finished.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Aborted;

impl fmt::Display for Aborted {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("the task was aborted")
    }
}

impl std::error::Error for Aborted {}

/// A handle on a spawned task. The task continues if the handle is dropped, and dies with its machine.
#[must_use = "dropping the handle detaches the task; call `drop` if that is intended"]
pub struct JoinHandle<T>(ThreadBound<Rc<RefCell<JoinState<T>>>>);

/// Spawns a task on the caller's machine.
///
/// # Panics
/// Outside of a program of a simulated machine.
pub fn spawn<T: 'static>(future: impl Future<Output = T> + 'static) -> JoinHandle<T> {
    spawn_boxed(Box::pin(future))
}

/// Runs a blocking function as a task of the caller's machine. It gets no thread, and takes no simulated time.
///
/// # Panics
/// Outside of a program of a simulated machine.
pub fn spawn_blocking<T: 'static>(work: impl FnOnce() -> T + 'static) -> JoinHandle<T> {
    spawn(async move { work() })
}

/// Lets the other ready tasks run. No simulated time passes, so a loop must also wait for something else.
pub async fn yield_now() {
    let mut has_yielded = false;
    std::future::poll_fn(|context| {
        if std::mem::replace(&mut has_yielded, true) {
            return Poll::Ready(());
        }
        context.waker().wake_by_ref();
        Poll::Pending
    })
    .await;
}

fn spawn_boxed<T: 'static>(future: BoxedTask<T>) -> JoinHandle<T> {
    let machine = current().machine();
    let state = Rc::new(RefCell::new(JoinState { done: None, awaiting: None, aborted: false, task: None }));
    let handle = JoinHandle(local(Rc::clone(&state)));
    let mut future = within(machine.clone(), future);
    machine.0.spawn(Box::pin(async move {
        let done = std::future::poll_fn(|context| {
            {
                let mut state = state.borrow_mut();
                if state.aborted {
                    return Poll::Ready(Err(Aborted));
                }
                state.task.get_or_insert_with(|| context.waker().clone()).clone_from(context.waker());
            }
            Pin::new(&mut future).poll(context).map(Ok)
        })
        .await;
        // Drop the future first, so that its sockets and files are released before the joining task wakes.
        drop(future);
        let awaiting = {
            let mut state = state.borrow_mut();
            state.done = Some(done);
            state.awaiting.take()
        };
        awaiting.into_iter().for_each(Waker::wake);
    }));
    handle
}

impl<T> JoinHandle<T> {
    /// Aborts the task at its current await point.
    pub fn abort(&self) {
        let task = {
            let mut state = self.0.borrow_mut();
            state.aborted = true;
            state.task.take()
        };
        task.into_iter().for_each(Waker::wake);
    }

    /// Whether the task has finished.
    pub fn is_finished(&self) -> bool {
        self.0.borrow().done.is_some()
    }
}

impl<T> Future for JoinHandle<T> {
    type Output = Result<T, Aborted>;

    fn poll(self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Self::Output> {
        let mut state = self.0.borrow_mut();
        match state.done.take() {
            Some(done) => Poll::Ready(done),
            None => {
                state.awaiting = Some(context.waker().clone());
                Poll::Pending
            }
        }
    }
}

impl<T> fmt::Debug for JoinHandle<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("JoinHandle").field("finished", &self.is_finished()).finish()
    }
}
