//! Presents a [`SystemUnderTest`] as a [`System`], and a [`FaultTarget`] as [`Nodes`] with every capability.

use std::cell::{Ref, RefCell, RefMut};
use std::fmt::Display;
use std::hash::Hash;
use std::rc::Rc;

use contract::{Control, Membership, NodeId, Seed, Time, WireSize};
use sim::code::StallRule;
use sim::fault::Fault;
use sim::{Event, Injected, World};
use timeline::{Sentence, sentence};

use super::{FaultTarget, SystemUnderTest};
use crate::harness::Harness;
use crate::harness::context::RunResult;
use crate::harness::system::{Laggard, Phases, Recovery, Remains, System, SystemProfile};
use crate::history::records::Records;
use crate::measure::Sample;
use crate::nemesis::{
    Calendar, Capabilities, Durability, Files, GracefulStop, Nemesis, Nodes, OwnFault, OwnFaults, Requests,
    SetUp, Stalls, Stop, Upgrades, Wake,
};
use crate::report::limit::{Ask, Unfinished};
use crate::report::panics::Caught;
use crate::report::{Ending, Fact, Fired, FiredFault, Violation};
use crate::spec::RunSpec;
use crate::spec::plan::Kind;

impl<M: Clone + Display + Hash + WireSize + 'static> Harness<M> {
    /// Like [`run_system`](Self::run_system), for the released interface.
    ///
    /// # Errors
    /// If a limit was reached.
    pub fn run<S: SystemUnderTest<Message = M>>(
        self,
        system: S,
        exceeded: &mut Ask<'_>,
    ) -> Result<RunResult, Unfinished> {
        self.run_system(Adapter(RefCell::new(Access::Owned(system))), exceeded)
    }
}

impl Nemesis {
    /// Handles a wake-up from the world.
    pub fn on_wake(&mut self, wake: Wake, system: &mut impl FaultTarget) {
        self.wake(wake, &mut Adapter(RefCell::new(Access::Exclusive(system))));
    }
}

/// The released functions take a system in each of these ways.
pub(super) enum Access<'a, S> {
    Owned(S),
    Exclusive(&'a mut S),
    Shared(&'a S),
}

/// Capabilities take `&self`, but some released methods take `&mut self`.
pub(super) struct Adapter<'a, S>(pub(super) RefCell<Access<'a, S>>);

impl<S> Adapter<'_, S> {
    fn get(&self) -> Ref<'_, S> {
        Ref::map(self.0.borrow(), |access| match access {
            Access::Owned(system) => system,
            Access::Exclusive(system) => &**system,
            Access::Shared(system) => *system,
        })
    }

    fn get_mut(&self) -> RefMut<'_, S> {
        RefMut::map(self.0.borrow_mut(), |access| match access {
            Access::Owned(system) => system,
            Access::Exclusive(system) => *system,
            Access::Shared(_) => unreachable!("a new nemesis must not change its system"),
        })
    }
}

/// Implements methods by those of the released trait. Each line ends with the access and the released name.
macro_rules! forward {
    ($(fn $name:ident(&self $(, $argument:ident: $type:ty)*) $(-> $result:ty)? = $access:ident.$released:ident;)*) => {$(
        fn $name(&self $(, $argument: $type)*) $(-> $result)? {
            self.$access().$released($($argument),*)
        }
    )*};
}

impl<S: FaultTarget> Calendar for Adapter<'_, S> {
    forward! {
        fn now(&self) -> Time = get.now;
        fn wake_at(&self, at: Time, wake: Wake) = get.wake_at;
        fn note(&self, text: &str) = get.note;
    }
}

impl<S: FaultTarget> Nodes for Adapter<'_, S> {
    forward! {
        fn is_up(&self, node: NodeId) -> bool = get.is_up;
        fn stop(&self, node: NodeId) -> Option<Stop> = get.stop;
        fn leader(&self) -> Option<NodeId> = get.leader;
    }

    fn calendar(&self) -> &dyn Calendar {
        self
    }

    fn inject(&mut self, fault: &Fault) -> (Injected, Option<timeline::Sentence>) {
        let (injected, damage) = self.get_mut().inject(fault);
        (injected, damage.map(Into::into))
    }

    fn recover(&mut self, injected: Injected) {
        self.get_mut().recover(injected);
    }

    fn restart(&mut self, node: NodeId) {
        self.get_mut().restart(node);
    }

    fn reseed(&mut self, seed: Seed) {
        self.get_mut().reseed(seed);
    }

    fn capabilities(&self) -> Capabilities<'_> {
        Capabilities {
            quiet: None,
            requests: Some(self),
            durability: Some(self),
            files: Some(self),
            upgrades: Some(self),
            set_up: Some(self),
            stops: Some(self),
            stalls: Some(self),
            own_faults: Some(self),
        }
    }
}

impl<S: FaultTarget> Requests for Adapter<'_, S> {
    forward! {
        fn membership(&self) -> Membership = get.membership;
        fn steps(&self, node: NodeId, to: &Membership) -> Vec<Membership> = get.steps;
        fn control(&self, node: NodeId, control: Control) = get_mut.control;
    }
}

impl<S: FaultTarget> Durability for Adapter<'_, S> {
    forward! {
        fn is_loading_log(&self, node: NodeId, damage: Kind) -> bool = get.is_loading_log;
        fn detects_lost_files(&self) -> bool = get.detects_lost_files;
        fn has_replaced(&self, nodes: &[NodeId]) -> bool = get.has_replaced;
    }

    fn lacks_memory(&self, node: NodeId) -> bool {
        !self.get().remembers(node)
    }
}

impl<S: FaultTarget> Files for Adapter<'_, S> {
    forward! {
        fn paths(&self, node: NodeId) -> Vec<Rc<str>> = get.paths;
        fn confine_damage(&self, node: NodeId, paths: Option<Vec<Rc<str>>>) = get_mut.confine_damage;
    }
}

impl<S: FaultTarget> Upgrades for Adapter<'_, S> {
    forward! { fn upgrade(&self, node: NodeId) -> Option<String> = get_mut.upgrade; }
}

impl<S: FaultTarget> SetUp for Adapter<'_, S> {
    forward! { fn is_under_way(&self) -> bool = get.is_being_set_up; }
}

impl<S: FaultTarget> GracefulStop for Adapter<'_, S> {
    forward! {
        fn begin_stop(&self, node: NodeId) = get_mut.begin_stop;
        fn is_stopping(&self, node: NodeId) -> bool = get.is_stopping;
        fn is_ready(&self, node: NodeId) -> bool = get.is_ready;
    }
}

impl<S: FaultTarget> Stalls for Adapter<'_, S> {
    forward! {
        fn begin_stalls(&self, node: NodeId, id: u32, rule: &StallRule, key: u64) = get_mut.begin_stalls;
        fn end_stalls(&self, node: NodeId, id: u32) = get_mut.end_stalls;
    }
}

/// An operator's command is the only such fault that the released interface has.
impl<S: FaultTarget> OwnFaults for Adapter<'_, S> {
    fn refusal(&self, fault: &OwnFault) -> Option<Sentence> {
        let Some(operator) = &fault.details.operator else { return Some("it names no command".into()) };
        self.get().is_operating(operator).then(|| sentence!("`{operator}` is still running"))
    }

    fn describe(&self, fault: &OwnFault, node: NodeId) -> Sentence {
        let operator = fault.details.operator.as_deref().unwrap_or_default();
        sentence!("run `{operator}` on {node}", node)
    }

    fn begin(&self, fault: &OwnFault, node: NodeId) {
        self.get_mut().operate(node, fault.details.operator.as_deref().unwrap_or_default());
    }

    fn end(&self, _: &OwnFault, _: NodeId) {}
}

impl<S: SystemUnderTest> System for Adapter<'_, S> {
    type Message = S::Message;

    forward! {
        fn ending(&self) -> Option<Ending> = get.ending;
        fn violation_of_panic(&self, panic: &Caught) -> Violation = get.violation_of_panic;
        fn measure(&self, sample: &mut Sample) = get.measure;
    }

    fn profile(&self) -> SystemProfile {
        let system = self.get();
        SystemProfile {
            clock_drift_bound: system.clock_drift_bound(),
            has_slow_events: system.has_slow_events(),
            ..SystemProfile::new(system.failure_model())
        }
    }

    fn start(&mut self) {
        self.get_mut().start();
    }

    fn deliver(&mut self, event: Event<S::Message>) {
        self.get_mut().deliver(event);
    }

    fn next_event(&mut self, world: &World<S::Message>, until: Time) -> Option<Event<S::Message>> {
        self.get_mut().next_event(world, until)
    }

    fn on_faults_changed(&mut self, nemesis: &Nemesis) {
        self.get_mut().on_faults_changed(nemesis);
    }

    fn phases(&self) -> Option<&dyn Phases> {
        Some(self)
    }

    fn recovery(&self) -> Option<&dyn Recovery> {
        Some(self)
    }

    fn close(&mut self) {
        self.get_mut().close();
    }

    fn remains(&self, records: &Records) -> Remains {
        let system = self.get();
        let mut remains = Remains { order: system.operation_order(records), ..Remains::default() };
        remains.faults.faults = system.fired().into_iter().map(fault_of_words).collect();
        remains.facts = system.lost_writes().into_iter().map(Fact::from).collect();
        remains
    }
}

fn fault_of_words(Fired { at, name, because, what, action, cause }: Fired) -> FiredFault {
    FiredFault { at, name, trigger: Some(because.into()), effect: what.into(), action, cause }
}

impl<S: SystemUnderTest> Phases for Adapter<'_, S> {
    forward! {
        fn is_ready_for_load(&self) -> bool = get.is_ready_for_load;
        fn begin_load(&self, spec: &Rc<RunSpec>) = get_mut.begin_load;
        fn has_load_ended(&self) -> bool = get.has_load_ended;
        fn end_load(&self) = get_mut.end_load;
        fn needs_overtime(&self, now: Time) -> bool = get.needs_overtime;
        fn run_shell(&self) -> bool = get_mut.run_shell;
    }
}

impl<S: SystemUnderTest> Recovery for Adapter<'_, S> {
    forward! { fn owes_progress(&self) -> bool = get.owes_progress; }

    fn describe_nodes(&self) -> Vec<Sentence> {
        self.get().describe_nodes().into_iter().map(Sentence::from).collect()
    }

    fn laggard(&self) -> Option<Laggard> {
        let system = self.get();
        Some(Laggard::new(system.laggard()?, system.lagging_node()))
    }

    fn last_ending(&self) -> Option<Ending> {
        self.get().last_verdict().map(Ending::from)
    }
}
