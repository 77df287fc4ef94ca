//! The way from the services back to the harness: the time, wake-ups and the early end of a run.

use std::cell::RefCell;
use std::rc::{Rc, Weak};
use std::time::Duration;

use contract::{Address, NodeId, Time};
use harness::nemesis::Wake;
use harness::report::limit::{Exceeded, Unfinished};
use harness::report::{Ending, Explanation, Violation};
use program::Packet;
use sim::{DiskEntry, World};
use timeline::{NodeNames, Recorder, Sentence, What, sentence};

pub(crate) struct RunControl {
    /// The world's tasks hold this value. A strong reference would keep them, and their processes, alive for ever.
    world: Weak<World<Packet>>,
    names: NodeNames,
    pub(crate) recorder: Recorder,
    /// The first reason to end the run before its time.
    pub(crate) ending: RefCell<Option<Ending>>,
}

impl RunControl {
    pub(super) fn new(world: &Rc<World<Packet>>, names: NodeNames, recorder: Recorder) -> Self {
        Self { world: Rc::downgrade(world), names, recorder, ending: RefCell::default() }
    }

    pub(crate) fn now(&self) -> Time {
        self.world.upgrade().map_or(Time::ZERO, |world| world.now())
    }

    pub(super) fn disk(&self, node: NodeId) -> Vec<DiskEntry> {
        self.world.upgrade().expect("faults strike only while the world exists").disk_entries(node)
    }

    pub(crate) fn events(&self) -> u64 {
        self.world.upgrade().map_or(0, |world| world.stats().events)
    }

    pub(crate) fn has_files(&self, node: NodeId) -> bool {
        self.world.upgrade().is_some_and(|world| world.disk_bytes(node) > 0)
    }

    /// Makes the harness look at the run. It does that only after an event, and a system call is none.
    pub(super) fn alert(&self) {
        self.wake_nemesis(Wake::Alarm);
    }

    pub(super) fn wake_nemesis(&self, wake: Wake) {
        self.wake_nemesis_after(Duration::ZERO, wake);
    }

    pub(super) fn wake_nemesis_after(&self, delay: Duration, wake: Wake) {
        if let Some(world) = self.world.upgrade() {
            world.schedule(world.now() + delay, wake.encode());
        }
    }

    /// Records a step that a story must not leave out. The words follow the machine's name in a sentence.
    pub(crate) fn mark(&self, machine: Address, step: impl Into<Sentence>) {
        self.recorder
            .with(|timeline| timeline.push(self.now(), Some(machine), What::Prompt(timeline.text(step))));
    }

    pub(crate) fn end(&self, ending: Ending) {
        self.ending.borrow_mut().get_or_insert(ending);
        self.alert();
    }

    /// Ends the run with a violation that a machine has just shown. A story then ends there.
    pub(crate) fn fail(&self, machine: Address, violation: Violation) {
        if self.ending.borrow().is_none() {
            self.mark(machine, sentence!("fails: {statement}", statement = violation.account().statement));
        }
        self.end(Ending::Violation(violation));
    }

    pub(super) fn end_at_limit(&self, limit: Exceeded) {
        self.end(Ending::Limit(Unfinished::during(limit, self.now())));
    }

    /// The ending in place of a violation that these gaps of Seedbed may have caused on a node.
    pub(crate) fn blame_gaps(&self, node: NodeId, gaps: &[String], violation: &Violation) -> Ending {
        let gaps = gaps.join(", ");
        let statement = sentence!("{node} may need what Seedbed does not support: {gaps}", node);
        let account = violation.account();
        let doubt = Violation::stating(&violation.check, statement).with_facts([account.statement]);
        self.undecided(doubt.with_facts(account.facts))
    }

    /// Before any fault, the facts of a violation show only that the scenario does not work.
    pub(crate) fn undecided(&self, mut violation: Violation) -> Ending {
        violation.name_nodes(&self.names);
        let Explanation { message, mut evidence, .. } = violation.account().for_people();
        evidence.insert(0, message);
        Ending::Undecided(evidence.join("\n  "))
    }
}
