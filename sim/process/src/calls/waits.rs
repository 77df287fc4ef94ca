//! Calls that wait for a child (wait(2)).

use std::rc::Rc;

use bytemuck::Zeroable as _;
use nix::errno::Errno;
use nix::libc;

use super::arguments::{Fd, Flags, Selector};
use super::machine::Usage;
use super::{Call, Exception, Patience, Reply};
use crate::abi::{Ptr, SignalRecord};
use crate::descriptor::Object;
use crate::process::{ChildEvent, Process};
use crate::signal::Signal;

const OPTIONS: i32 =
    libc::WNOHANG | libc::WSTOPPED | libc::WCONTINUED | libc::__WALL | libc::__WCLONE | libc::__WNOTHREAD;

impl Call<'_> {
    pub(super) async fn wait_for_child(
        &self,
        selector: Selector,
        status: Ptr<i32>,
        options: Flags,
        usage: Ptr<Usage>,
    ) -> Reply {
        let options = Flags(options.allow_only(OPTIONS)?.0 | libc::WEXITED);
        let Some((id, event)) = self.child_event(selector, options, usage).await? else { return Ok(0) };
        self.put(status, event.wait_status()).map(|_| id as u64)
    }

    /// `waitid`.
    pub(super) async fn wait_for_record(
        &self,
        kind: libc::idtype_t,
        id: i32,
        record: Ptr<SignalRecord>,
        options: Flags,
        usage: Ptr<Usage>,
    ) -> Reply {
        options.allow_only(OPTIONS | libc::WEXITED | libc::WNOWAIT)?;
        let selector = match (kind, id) {
            _ if !options.has(libc::WEXITED | libc::WSTOPPED | libc::WCONTINUED) => {
                return Err(Errno::EINVAL.into());
            }
            (libc::P_ALL, _) => -1,
            (libc::P_PID, 1..) => id,
            (libc::P_PGID, 0..) => -id,
            (libc::P_PIDFD, _) => self.process_of(Fd(id))?.id,
            _ => return Err(Errno::EINVAL.into()),
        };
        let found = self.child_event(Selector(selector), options, usage).await?;
        self.put(
            record,
            found.map_or(SignalRecord::zeroed(), |(id, event)| Signal::of_child(id, event).record()),
        )
    }

    /// The process of a `pidfd`.
    pub(super) fn process_of(&self, descriptor: Fd) -> Result<Rc<Process>, Exception> {
        match &self.description(descriptor)?.object {
            Object::Process(process) => Ok(Rc::clone(process)),
            _ => Err(Errno::EBADF.into()),
        }
    }

    /// Waits for an event of a child, and returns it with the child's id. Returns `None` if the call must not wait.
    async fn child_event(
        &self,
        selector: Selector,
        options: Flags,
        usage: Ptr<Usage>,
    ) -> Result<Option<(i32, ChildEvent)>, Exception> {
        let patience = Patience::of(!options.has(libc::WNOHANG));
        let (child, event) = match self.blocking(patience, || self.take_event(selector, options)).await {
            Err(Exception::Error(Errno::EAGAIN)) => return Ok(None),
            taken => taken?,
        };
        self.put(usage, Usage::of(child.cpu_nanos.get() + child.children_cpu_nanos.get()))?;
        Ok(Some((child.id, event)))
    }

    fn take_event(&self, selector: Selector, options: Flags) -> nix::Result<(Rc<Process>, ChildEvent)> {
        let parent = &self.thread.process;
        let mut children = self.kernel.all_processes();
        children.retain(|child| child.parent.get() == parent.id && self.selects(selector, child));
        let is_wanted = |event: &ChildEvent| match event {
            ChildEvent::Ended(_) => options.has(libc::WEXITED),
            ChildEvent::Stopped(_) => options.has(libc::WSTOPPED),
            ChildEvent::Continued => options.has(libc::WCONTINUED),
        };
        let found =
            children.iter().find_map(|child| Some((Rc::clone(child), child.event.get().filter(is_wanted)?)));
        let (child, event) = found.ok_or(if children.is_empty() { Errno::ECHILD } else { Errno::EAGAIN })?;
        if !options.has(libc::WNOWAIT) {
            child.event.set(None);
            if child.exit.get().is_some() {
                parent
                    .children_cpu_nanos
                    .update(|sum| sum + child.cpu_nanos.get() + child.children_cpu_nanos.get());
                self.kernel.processes.borrow_mut().remove(&child.id);
            }
        }
        Ok((child, event))
    }
}
