//! Coalesced heartbeats. All groups of a server send their heartbeats at the same time, in one packet per peer. The
//! replies to such a packet share one packet too.
//!
//! With many groups, most are usually idle, so heartbeats dominate a server's traffic. Without coalescing, each group
//! would send its own packet to the same peer.

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::ops::RangeInclusive;
use std::rc::Rc;
use std::time::Duration;

use contract::{Env, GroupId, NodeId, TimerId};

/// The messages collected for each peer.
type Outbox<M> = BTreeMap<NodeId, Vec<(GroupId, M)>>;

/// A handle shared by a server and its groups. Clones share the same state.
pub(crate) struct HeartbeatCoalescer<M>(Rc<CoalescerState<M>>);

impl<M> Clone for HeartbeatCoalescer<M> {
    fn clone(&self) -> Self {
        Self(Rc::clone(&self.0))
    }
}

struct CoalescerState<M> {
    groups: u32,
    /// The server's own timers, in order of first use.
    timers: RefCell<Vec<ServerTimer>>,
    /// `Some` while messages are being collected.
    outbox: RefCell<Option<Outbox<M>>>,
}

/// A timer of the server.
enum ServerTimer {
    /// Fires for all groups that wait for it. There is one for each heartbeat interval.
    Heartbeat(HeartbeatTimer),
    /// It is time to report.
    Report,
}

struct HeartbeatTimer {
    within: RangeInclusive<Duration>,
    waiting: BTreeSet<GroupId>,
    armed: bool,
}

/// The owner of a timer.
pub(crate) enum TimerOwner {
    /// A group's timer, with its index among that group's timers.
    Group(GroupId, u32),
    /// The server's heartbeat timer, with the groups that waited for it.
    Heartbeat(BTreeSet<GroupId>),
    /// The server's report timer.
    Report,
}

impl<M> HeartbeatCoalescer<M> {
    /// A coalescer for a server with `groups` groups.
    pub(crate) fn new(groups: u32) -> Self {
        assert!(groups > 0, "a server needs at least one group");
        Self(Rc::new(CoalescerState { groups, timers: RefCell::default(), outbox: RefCell::default() }))
    }

    /// Whether the server has several groups. A single group has nothing to coalesce.
    pub(crate) fn is_shared(&self) -> bool {
        self.0.groups > 1
    }

    /// The stride of timer ids. Ids are dense and interleaved: one for each group, then one for the server if it has
    /// timers of its own.
    fn stride(&self) -> u32 {
        self.0.groups + u32::from(self.is_shared())
    }

    fn timer_id(&self, owner: u32, index: usize) -> TimerId {
        let index = u32::try_from(index).expect("a timer index fits in u32");
        TimerId(index * self.stride() + owner)
    }

    pub(crate) fn timer_of_group(&self, group: GroupId, index: usize) -> TimerId {
        self.timer_id(group.0, index)
    }

    /// Returns the owner of a timer that has fired.
    pub(crate) fn owner_of(&self, timer: TimerId) -> TimerOwner {
        let (owner, index) = (timer.0 % self.stride(), timer.0 / self.stride());
        if owner < self.0.groups {
            return TimerOwner::Group(GroupId(owner), index);
        }
        match &mut self.0.timers.borrow_mut()[index as usize] {
            ServerTimer::Report => TimerOwner::Report,
            ServerTimer::Heartbeat(heartbeat) => {
                assert!(heartbeat.armed, "a heartbeat timer fired without being armed");
                heartbeat.armed = false;
                TimerOwner::Heartbeat(std::mem::take(&mut heartbeat.waiting))
            }
        }
    }

    /// Arms the report timer.
    pub(crate) fn await_report<P>(&self, within: RangeInclusive<Duration>, env: &impl Env<P>) {
        let timers = &mut *self.0.timers.borrow_mut();
        let index =
            timers.iter().position(|timer| matches!(timer, ServerTimer::Report)).unwrap_or_else(|| {
                timers.push(ServerTimer::Report);
                timers.len() - 1
            });
        env.set_timer(self.timer_id(self.0.groups, index), within);
    }

    /// Registers a group for the next heartbeat of this interval. If the timer is already armed, it fires early for
    /// this group.
    pub(crate) fn await_heartbeat<P>(
        &self,
        group: GroupId,
        within: RangeInclusive<Duration>,
        env: &impl Env<P>,
    ) {
        let timers = &mut *self.0.timers.borrow_mut();
        let is_heartbeat =
            |timer: &ServerTimer| matches!(timer, ServerTimer::Heartbeat(beat) if beat.within == within);
        let index = timers.iter().position(is_heartbeat).unwrap_or_else(|| {
            let (waiting, armed) = (BTreeSet::new(), false);
            timers.push(ServerTimer::Heartbeat(HeartbeatTimer { within: within.clone(), waiting, armed }));
            timers.len() - 1
        });
        let ServerTimer::Heartbeat(heartbeat) = &mut timers[index] else {
            unreachable!("the timer that was just found or added must be a heartbeat timer")
        };
        heartbeat.waiting.insert(group);
        if !heartbeat.armed {
            heartbeat.armed = true;
            env.set_timer(self.timer_id(self.0.groups, index), within);
        }
    }

    /// Removes a group from all heartbeats. The server's timer may then fire with no group waiting.
    pub(crate) fn leave_heartbeats(&self, group: GroupId) {
        for timer in self.0.timers.borrow_mut().iter_mut() {
            if let ServerTimer::Heartbeat(heartbeat) = timer {
                heartbeat.waiting.remove(&group);
            }
        }
    }

    /// Runs `act` and returns the messages that the groups sent during it, by peer.
    pub(crate) fn gather(&self, act: impl FnOnce()) -> impl Iterator<Item = (NodeId, Vec<(GroupId, M)>)> {
        let before = self.0.outbox.borrow_mut().replace(Outbox::new());
        assert!(before.is_none(), "calls to HeartbeatCoalescer::gather must not be nested");
        act();
        self.0
            .outbox
            .borrow_mut()
            .take()
            .expect("the outbox must exist until HeartbeatCoalescer::gather returns")
            .into_iter()
    }

    /// Adds a message to the packet being collected. Returns the message if there is no such packet.
    #[inline]
    pub(crate) fn keep(&self, to: NodeId, group: GroupId, message: M) -> Option<M> {
        match &mut *self.0.outbox.borrow_mut() {
            Some(outbox) => {
                outbox.entry(to).or_default().push((group, message));
                None
            }
            None => Some(message),
        }
    }
}
