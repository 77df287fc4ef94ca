//! The faults that are in force, and their ends.

use std::collections::{BTreeMap, BTreeSet};

use contract::{NodeId, Time};
use sim::config::Links;
use sim::fault::{self, Fault};
use sim::{Blocking, Injected};

use super::Wake;
use super::context::FaultContext;
use super::fault_limit::FaultLimiter;
use super::own::ActiveOwnFault;
use super::stalls::ActiveStalls;
use crate::spec::plan::Kind;

/// A fault of the world that is in force.
pub(super) struct ActiveFault {
    pub(super) kind: Kind,
    pub(super) fault: Fault,
    /// The affected node, if the fault targets one.
    pub(super) node: Option<NodeId>,
    pub(super) injected: Injected,
}

/// The effect of one strike, until its end.
pub(super) enum Lasting {
    World(Vec<ActiveFault>),
    Stalls(ActiveStalls),
    Own(Box<ActiveOwnFault>),
}

#[derive(Default)]
pub(super) struct FaultsInForce {
    by_number: BTreeMap<u32, Lasting>,
    /// The number of the next strike that lasts.
    pub(super) next: u32,
}

impl FaultsInForce {
    /// Adds the strike with the next number, and asks for a wake-up at its end.
    pub(super) fn add(&mut self, lasting: Lasting, until: Time, context: &FaultContext<'_>) {
        assert!(until >= context.now(), "a fault must not end before it begins");
        let earlier = self.by_number.insert(self.next, lasting);
        assert!(earlier.is_none(), "two faults in force must not share a number");
        context.wake_at(until, Wake::End(self.next));
        self.next += 1;
    }

    pub(super) fn of_world(&self) -> impl Iterator<Item = &ActiveFault> {
        self.by_number.values().flat_map(|lasting| match lasting {
            Lasting::World(faults) => &faults[..],
            Lasting::Stalls(_) | Lasting::Own(_) => &[],
        })
    }

    /// Ends the strike with this number, unless the quiet tail has done so.
    pub(super) fn end(&mut self, number: u32, limiter: &FaultLimiter, context: &mut FaultContext<'_>) {
        match self.by_number.remove(&number) {
            Some(Lasting::World(faults)) => {
                for active in faults {
                    heal(&active, limiter, context);
                }
            }
            Some(Lasting::Stalls(stalls)) => stalls.end(number, context),
            Some(Lasting::Own(own)) => own.end(context),
            None => {}
        }
    }

    /// Ends all strikes, and starts the nodes of `core`. The world's faults on the other `nodes` last until the run ends.
    pub(super) fn end_all(
        &mut self,
        nodes: u16,
        core: &BTreeSet<NodeId>,
        limiter: &FaultLimiter,
        context: &mut FaultContext<'_>,
    ) {
        assert!(context.tail.has_begun, "only a quiet period ends all faults");
        let mut of_world = Vec::new();
        for (number, lasting) in std::mem::take(&mut self.by_number) {
            match lasting {
                Lasting::World(faults) => of_world.extend(faults),
                Lasting::Stalls(stalls) => stalls.end(number, context),
                Lasting::Own(own) => own.end(context),
            }
        }
        of_world.retain(|active| active.node.is_none_or(|node| core.contains(&node)));
        for active in of_world {
            heal(&active, limiter, context);
            if let Some(rest) = cut_outside_core(&active.fault, nodes, core) {
                let _ = context.system.inject(&rest);
            }
        }
        for node in core {
            start(*node, limiter, context);
        }
    }
}

fn heal(active: &ActiveFault, limiter: &FaultLimiter, context: &mut FaultContext<'_>) {
    match (&active.fault, active.injected) {
        (_, Injected::Nothing) => {}
        (_, Injected::Crash(node)) => start(node, limiter, context),
        // The world would restart the node by itself, even one that is written off.
        (Fault::Rollback(fault::Rollback { node, .. }), injected) if context.is_up(*node) => {
            context.crash(*node);
            context.system.recover(injected);
            start(*node, limiter, context);
        }
        (_, injected) => context.system.recover(injected),
    }
}

/// Starts a node that is down, unless it is written off.
pub(super) fn start(node: NodeId, limiter: &FaultLimiter, context: &mut FaultContext<'_>) {
    if !context.is_up(node) && !limiter.is_written_off(node) {
        context.system.restart(node);
    }
}

/// Returns the part of a cut that remains after the links within a core are healed.
fn cut_outside_core(fault: &Fault, nodes: u16, core: &BTreeSet<NodeId>) -> Option<Fault> {
    let (cut, blocking) = match fault {
        Fault::Partition(partition) => (Links::between_groups(&partition.groups), Blocking::Drop),
        Fault::Cut(cut) => (cut.links.clone(), cut.blocking),
        _ => return None,
    };
    let all = || (1..=nodes).map(NodeId);
    let pairs = all().flat_map(|from| all().map(move |to| (from, to)));
    let stays = pairs.filter(|(from, to)| {
        let within = core.contains(from) && core.contains(to);
        !within && cut.iter().any(|links| links.covers((*from).into(), (*to).into()))
    });
    let links: Vec<Links> = stays.map(|(from, to)| Links::one_way(from, to)).collect();
    (!links.is_empty()).then_some(Fault::Cut(fault::Cut { links, blocking }))
}
