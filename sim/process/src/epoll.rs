//! The interest list of an epoll instance (epoll(7)).

use std::cell::RefCell;
use std::rc::{Rc, Weak};

use bytemuck::{Pod, Zeroable};
use nix::errno::Errno;
use nix::libc;

use crate::arch::layouts::EpollPadding;
use crate::descriptor::{Description, Object};
use crate::thread::Thread;

/// `struct epoll_event` of `include/uapi/linux/eventpoll.h`.
#[derive(Clone, Copy, Pod, Zeroable)]
#[repr(C, packed)]
pub(crate) struct EpollEvent {
    events: u32,
    padding: EpollPadding,
    data: u64,
}
const _: () = assert!(size_of::<EpollEvent>() == size_of::<libc::epoll_event>());

struct Watch {
    number: i32,
    /// A watch ends when the last descriptor of its description is closed.
    description: Weak<Description>,
    /// `None` once a one-shot watch has fired.
    events: Option<u32>,
    data: u64,
    /// The description's count of edges at the last report.
    reported: Option<u64>,
}

impl Watch {
    fn events(&self, thread: &Thread) -> Option<u32> {
        let description = self.description.upgrade()?;
        let wanted = self.events?;
        if wanted & libc::EPOLLET as u32 != 0
            && self.reported.is_some()
            && self.reported == description.edges(thread)
        {
            return None;
        }
        let events =
            description.readiness(thread) as u32 & (wanted | (libc::EPOLLERR | libc::EPOLLHUP) as u32);
        (events != 0).then_some(events)
    }
}

#[derive(Default)]
pub(crate) struct Epoll(RefCell<Vec<Watch>>);

impl Epoll {
    pub(crate) fn control(
        &self,
        operation: i32,
        number: i32,
        target: &Rc<Description>,
        EpollEvent { events, data, .. }: EpollEvent,
    ) -> nix::Result<()> {
        match &target.object {
            Object::File(_) => return Err(Errno::EPERM),
            Object::Epoll(other) if std::ptr::eq(other, self) => return Err(Errno::EINVAL),
            Object::Epoll(other) if other.reaches(self) => return Err(Errno::ELOOP),
            _ => {}
        }
        let description = Rc::downgrade(target);
        let mut watches = self.0.borrow_mut();
        watches.retain(|watch| watch.description.strong_count() > 0);
        let index =
            watches.iter().position(|watch| watch.number == number && watch.description.ptr_eq(&description));
        let watch = Watch { number, description, events: Some(events), data, reported: None };
        match (operation, index) {
            (libc::EPOLL_CTL_ADD, None) => watches.push(watch),
            (libc::EPOLL_CTL_ADD, Some(_)) => return Err(Errno::EEXIST),
            (libc::EPOLL_CTL_MOD, Some(index)) => watches[index] = watch,
            (libc::EPOLL_CTL_DEL, Some(index)) => drop(watches.remove(index)),
            (libc::EPOLL_CTL_MOD | libc::EPOLL_CTL_DEL, None) => return Err(Errno::ENOENT),
            _ => return Err(Errno::EINVAL),
        }
        Ok(())
    }

    fn reaches(&self, other: &Self) -> bool {
        let leads_there =
            |target: Rc<Description>| matches!(&target.object, Object::Epoll(next) if next.reaches(other));
        std::ptr::eq(self, other)
            || self.0.borrow().iter().filter_map(|watch| watch.description.upgrade()).any(leads_there)
    }

    /// The descriptors whose input it waits for.
    pub(crate) fn inputs(&self) -> Vec<i32> {
        let wants_input = |watch: &&Watch| watch.events.is_some_and(|it| it & libc::EPOLLIN as u32 != 0);
        self.0.borrow().iter().filter(wants_input).map(|watch| watch.number).collect()
    }

    pub(crate) fn has_events(&self, thread: &Thread) -> bool {
        self.0.borrow().iter().any(|watch| watch.events(thread).is_some())
    }

    /// Reports up to `most` watches.
    pub(crate) fn take_events(&self, thread: &Thread, most: usize) -> Vec<EpollEvent> {
        let mut reports = Vec::new();
        let mut watches = self.0.borrow_mut();
        for (index, watch) in watches.iter_mut().enumerate() {
            let Some(events) = watch.events(thread) else { continue };
            reports.push(EpollEvent { events, data: watch.data, ..EpollEvent::zeroed() });
            watch.reported = watch.description.upgrade().and_then(|description| description.edges(thread));
            watch.events = watch.events.filter(|wanted| wanted & libc::EPOLLONESHOT as u32 == 0);
            if reports.len() == most {
                // The next call begins with the watches that did not fit, so none starves.
                watches.rotate_left(index + 1);
                break;
            }
        }
        reports
    }
}
