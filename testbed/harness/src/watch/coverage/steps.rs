//! Takes the steps of Linux programs. It records their points, and lets a search aim faults at them.
//!
//! Those faults are ordinary timed ones. A spec that lists them repeats the run, and needs no guide.

use std::time::Duration;

use contract::{NodeId, Time};
use sim::fault::FileCall;

use super::points::{NodeTask, Occurrence, Occurrences, Point, PointLog, SentMessage};
use super::{Coverage, CoverageCollector};
use crate::spec::ScheduleEntry;

/// Sees each step of a run. It returns the faults to add, none of them earlier than the step.
pub type StepGuide = Box<dyn FnMut(&Point, &Occurrence) -> Vec<ScheduleEntry>>;

pub(super) struct GuideLog {
    new_guide: Box<dyn Fn() -> StepGuide>,
    guide: Option<StepGuide>,
    /// The faults that it has added, in the time of the spec.
    aimed: Vec<ScheduleEntry>,
}

impl GuideLog {
    pub(super) fn reset(&mut self) {
        self.guide = None;
        self.aimed.clear();
    }

    fn ask(&mut self, point: &Point, occurrence: &Occurrence) -> Wakes {
        let faults = self.guide.get_or_insert_with(&self.new_guide)(point, occurrence);
        let wake = |fault: &ScheduleEntry| Some((fault.time()?.since(occurrence.at), fault.id()));
        let wakes = Vec::from_iter(faults.iter().filter_map(wake));
        self.aimed.extend(faults);
        wakes
    }
}

/// The delay and the id of each new fault. The caller must wake the nemesis for it.
type Wakes = Vec<(Duration, u32)>;

impl Coverage {
    /// Lets a guide add faults. A run that starts again gets a new guide.
    pub fn set_guide(&self, new_guide: Box<dyn Fn() -> StepGuide>) {
        if let Some(collector) = &self.0 {
            collector.borrow_mut().guide = Some(GuideLog { new_guide, guide: None, aimed: Vec::new() });
        }
    }

    /// A node of a service begins a call on its disk. Returns the delay and the id of each fault that the guide adds.
    pub fn file_call(&self, service: &str, node: NodeId, call: FileCall, path: &str) -> Wakes {
        self.step(|log, at| log.file_call(service, node, at, call, path))
    }

    /// The same for a message to another machine.
    pub fn message(&self, service: &str, node: NodeId, message: SentMessage<'_>) -> Wakes {
        self.step(|log, at| log.message(service, node, at, message))
    }

    /// The same for a read that misses the page cache.
    pub fn read(&self, service: &str, node: NodeId) -> Wakes {
        self.step(|log, at| log.read(service, node, at))
    }

    /// The output of a node says that it leads.
    pub fn lead(&self, node: NodeId) {
        self.0.iter().for_each(|collector| collector.borrow_mut().points.leader = Some(node));
    }

    /// A call of a node has met a failing or full disk.
    pub fn disk_error(&self, node: NodeId) {
        self.0.iter().for_each(|collector| collector.borrow_mut().points.disk_error(node));
    }

    /// A node has gone down.
    pub fn restart(&self, node: NodeId) {
        self.0.iter().for_each(|collector| collector.borrow_mut().points.restart(node));
    }

    /// Takes the points.
    pub fn take_points(&self) -> Vec<(Point, Occurrences)> {
        let taken =
            self.0.iter().flat_map(|collector| std::mem::take(&mut collector.borrow_mut().points.points));
        taken.collect()
    }

    /// Takes the faults that the guide has added.
    pub fn take_aimed(&self) -> Vec<ScheduleEntry> {
        let log = self.0.as_ref().and_then(|collector| collector.borrow_mut().guide.take());
        log.map(|log| log.aimed).unwrap_or_default()
    }

    /// The fault with an id, if the guide has added it.
    pub(crate) fn aimed_fault(&self, id: u32) -> Option<ScheduleEntry> {
        let collector = self.0.as_ref()?.borrow();
        collector.guide.as_ref()?.aimed.iter().rfind(|fault| fault.id() == id).cloned()
    }

    fn step(&self, take: impl FnOnce(&mut PointLog, Time) -> (Point, Occurrence)) -> Wakes {
        let Some(collector) = &self.0 else { return Wakes::new() };
        let CoverageCollector { interest, clock: Some(clock), points, guide, .. } =
            &mut *collector.borrow_mut()
        else {
            return Wakes::new();
        };
        // An earlier step is still the context of the next one.
        let (mut point, occurrence) = take(points, clock().0);
        if !interest.within.contains(&occurrence.at) {
            return Wakes::new();
        }
        if point.task == NodeTask::Work && points.leader == Some(occurrence.node) {
            point.task = NodeTask::Leading;
        }
        let wakes = guide.as_mut().map(|guide| guide.ask(&point, &occurrence)).unwrap_or_default();
        points.record(point, occurrence);
        wakes
    }
}
