//! Carries out a resolved action, as far as the fault limit admits it.

use std::collections::BTreeSet;

use contract::{ClientId, Control, FailureModel, NodeId};
use rand::seq::SliceRandom;
use sim::Injected;
use sim::fault::Fault;
use sim::rng::Purpose;
use timeline::{Sentence, sentence};

use super::context::{Effect, FaultContext, NO_SUCH_NODE};
use super::fault_limit::{FaultLimiter, FaultRefusalReason};
use super::healing::{ActiveFault, FaultsInForce, Lasting};
use super::own::{ActiveOwnFault, accompany_kill};
use super::stops::GracefulStops;
use super::triggers::Firing;
use super::{Nodes, OwnFault, requests, stalls, strike};
use crate::observe::{self, fault_sentence};
use crate::spec::plan::{Action, Core, Draw, Kind, Length, Targets, origin, swarm_name};
use crate::spec::{Exposure, FaultDetails, RunSpec};

pub(super) struct Executor {
    nodes: u16,
    core: Core,
    exposure: Exposure,
    pub(super) limiter: FaultLimiter,
    pub(super) in_force: FaultsInForce,
    pub(super) stops: GracefulStops,
    /// The number of the system's own faults so far.
    own_faults: u32,
}

/// The outcome of the fault limit's look at the nodes of an action.
#[derive(Default)]
struct Admission {
    /// Why the last of the dropped nodes was dropped.
    refusal: Option<Sentence>,
    /// The versions with which upgraded nodes come back.
    versions: Vec<Sentence>,
}

fn core_of(spec: &RunSpec) -> Core {
    spec.checks.liveness.map_or(Core::All, |liveness| liveness.core)
}

impl Executor {
    pub(super) fn new(
        spec: &RunSpec,
        model: FailureModel,
        drift_bound: Option<u32>,
        system: &dyn Nodes,
    ) -> Self {
        let mut limiter =
            FaultLimiter::new(spec.limits, model, spec.replica_groups()).with_clocks(drift_bound);
        limiter.detects_lost_files =
            system.capabilities().durability.is_some_and(|it| it.detects_lost_files());
        limiter.replaced = spec.placement.map(|_| 0);
        Self {
            nodes: spec.world.nodes,
            core: core_of(spec),
            exposure: Exposure::of(spec),
            limiter,
            in_force: FaultsInForce::default(),
            stops: GracefulStops::default(),
            own_faults: 0,
        }
    }

    /// See [`Nemesis::adopt`](super::Nemesis::adopt).
    pub(super) fn adopt(&mut self, spec: &RunSpec) {
        self.core = core_of(spec);
        self.exposure = Exposure::of(spec);
    }

    /// Carries out a fault. Its action keeps only the targets that the fault limit has admitted.
    pub(super) fn strike(
        &mut self,
        firing: &mut Firing,
        clients: &[Vec<ClientId>],
        context: &mut FaultContext<'_>,
    ) -> Effect {
        if !self.limiter.admits_clock(&firing.action) {
            return Err("withheld: promises rest on clocks".into());
        }
        if let Some(durability) = context.system.capabilities().durability {
            self.limiter.note_repairs(|damaged| durability.has_replaced(damaged));
        }
        let details = self.exposure.details(&firing.name).cloned().unwrap_or_default();
        let Admission { refusal, versions } = self.admit_targets(&mut firing.action, &details, context);
        let action = &firing.action;
        let effect = match action.kind {
            kind if kind.is_request() => return self.request(action, context),
            Kind::Operator => {
                let fault = self.own_fault(details, action);
                return self.begin_own(fault, context);
            }
            Kind::Kill if details.own_kind.is_some() => {
                let fault = self.own_fault(details, action);
                let is_drawn = origin(&firing.name) == swarm_name(Kind::Kill);
                accompany_kill(&fault, is_drawn, context)
                    .and_then(|effects| self.inject_all(action, clients, &fault.details, effects, context))
            }
            Kind::Stop | Kind::RollingRestart => self.stops.begin(action, context),
            kind if kind.stalls_threads() => {
                stalls::begin(firing, details.places, &mut self.in_force, context)
            }
            _ => self.inject_all(action, clients, &details, versions, context),
        };
        // A dropped node is the better explanation of a fault that did nothing.
        effect.map_err(|why| refusal.unwrap_or(why))
    }

    /// Drops the nodes that an action cannot or must not strike.
    fn admit_targets(
        &mut self,
        action: &mut Action,
        details: &FaultDetails,
        context: &FaultContext<'_>,
    ) -> Admission {
        let mut admission = Admission::default();
        let mut stateless = self.stateless(context);
        let Targets::Nodes(mut targets) = action.aim.clone() else { return admission };
        targets.retain(|target| {
            let Some(node) = target.node() else { return true };
            match self.admit(node, action, details, &mut stateless, context) {
                Ok(version) => {
                    admission.versions.extend(version);
                    true
                }
                Err(refusal) => {
                    admission.refusal = Some(refusal);
                    false
                }
            }
        });
        action.aim = Targets::Nodes(targets);
        admission
    }

    /// Counts a node as struck. Returns the version with which it comes back, if the action is an upgrade.
    fn admit(
        &mut self,
        node: NodeId,
        Action { kind, settings, .. }: &Action,
        details: &FaultDetails,
        stateless: &mut BTreeSet<NodeId>,
        context: &FaultContext<'_>,
    ) -> Result<Option<Sentence>, Sentence> {
        let capabilities = context.system.capabilities();
        if kind.info().length == Length::Restart && !context.is_up(node) {
            return Err(sentence!("nothing: {node} is down already", node));
        }
        let has_match = |files: &dyn super::Files| files.paths(node).iter().any(|path| details.covers(path));
        if details.files.is_some() && !capabilities.files.is_some_and(has_match) {
            return Err(sentence!("nothing: no file of {node} matches", node));
        }
        if capabilities.durability.is_some_and(|it| it.is_loading_log(node, *kind))
            && !self.limiter.admits_while_loading(*kind, settings)
        {
            return Err(sentence!("withheld: {node} is reading its log", node));
        }
        self.limiter.admits(*kind, settings, node, stateless).map_err(|why| match why {
            FaultRefusalReason::Disk => sentence!("withheld: it would take the disk of {node} too", node),
            FaultRefusalReason::Memory => sentence!("withheld: it could take the memory of {node} too", node),
        })?;
        let mut comeback = None;
        if *kind == Kind::Upgrade {
            let version = capabilities.upgrades.and_then(|upgrades| upgrades.upgrade(node));
            let version = version.ok_or("nothing: there is no other version")?;
            comeback = Some(sentence!("{node} comes back as {version}", node));
        }
        if kind.may_stop(settings) {
            stateless.insert(node);
        }
        Ok(comeback)
    }

    /// The nodes that lack their in-memory state, or may lose it at any moment.
    fn stateless(&self, context: &FaultContext<'_>) -> BTreeSet<NodeId> {
        let durability = context.system.capabilities().durability;
        let lacks_memory =
            |node: &NodeId| !context.is_up(*node) || durability.is_some_and(|it| it.lacks_memory(*node));
        let troubled = self.in_force.of_world().filter(|fault| fault.kind.troubles_disk());
        (1..=self.nodes)
            .map(NodeId)
            .filter(lacks_memory)
            .chain(troubled.filter_map(|fault| fault.node))
            .collect()
    }

    /// Injects the faults of the world that an action consists of.
    fn inject_all(
        &mut self,
        action: &Action,
        clients: &[Vec<ClientId>],
        details: &FaultDetails,
        versions: Vec<Sentence>,
        context: &mut FaultContext<'_>,
    ) -> Effect {
        let faults = strike::faults(action, clients);
        if faults.is_empty() {
            let why = if clients.is_empty() { NO_SUCH_NODE } else { "nothing: there is no such client now" };
            return Err(why.into());
        }
        let mut effects = Vec::new();
        let mut active = Vec::new();
        for (fault, node) in faults {
            let (injected, damage) = inject(&fault, node, details, context.system);
            let mut effect = fault_sentence(&fault);
            if let Some(damage) = damage {
                effect.push(sentence!(", {damage}", damage));
            }
            effects.push(effect);
            active.push(ActiveFault { kind: action.kind, fault, node, injected });
        }
        effects.extend(versions);
        Ok(self.keep_in_force(Lasting::World(active), action, Sentence::join(effects, "; "), context))
    }

    fn own_fault(&mut self, details: FaultDetails, action: &Action) -> OwnFault {
        self.own_faults += 1;
        OwnFault { id: self.own_faults, details, action: action.clone() }
    }

    fn begin_own(&mut self, fault: OwnFault, context: &FaultContext<'_>) -> Effect {
        let action = fault.action.clone();
        let mut active = ActiveOwnFault { fault, nodes: action.nodes() };
        let effect = active.begin(context)?;
        Ok(self.keep_in_force(Lasting::Own(Box::new(active)), &action, effect, context))
    }

    /// Plans the end of an action that has a length, and adds it to the effect.
    fn keep_in_force(
        &mut self,
        lasting: Lasting,
        action: &Action,
        effect: Sentence,
        context: &FaultContext<'_>,
    ) -> Sentence {
        let Some(Draw::Fixed(lasts)) = action.lasts else { return effect };
        let until = context.now() + lasts;
        assert!(lasts.is_zero() || until <= context.tail.from, "a fault must not last into the quiet tail");
        self.in_force.add(lasting, until, context);
        sentence!("{effect}; until {until}", effect, until)
    }

    /// Sends an operator's request.
    fn request(&mut self, action: &Action, context: &FaultContext<'_>) -> Effect {
        let first_up = || (1..=self.nodes).map(NodeId).find(|node| context.is_up(*node));
        let leader = context.system.leader().or_else(first_up);
        let (leader, system) =
            leader.zip(context.system.capabilities().requests).ok_or("nothing: there is nobody to ask")?;
        let stateless = self.stateless(context);
        let requests = requests::requests(action, leader, &system.membership());
        if requests.is_empty() {
            return Err(NO_SUCH_NODE.into());
        }
        let mut effects = Vec::new();
        for (node, control) in requests {
            if let Control::Reconfigure { to } = &control
                && !self.limiter.admits_memberships(&system.steps(node, to), &stateless)
            {
                return Err(sentence!("withheld: too many of {to} may have lost something"));
            }
            effects.push(sentence!("asks {node} to {control}", node));
            observe::prompt(&context.recorder, context.now(), node, || format!("is asked to {control}"));
            system.control(node, control);
        }
        Ok(Sentence::join(effects, "; "))
    }

    /// Heals the faults of all nodes, or those of a core.
    pub(super) fn end_all(&mut self, context: &mut FaultContext<'_>) {
        let core = self.draw_core(context);
        self.in_force.end_all(self.nodes, &core, &self.limiter, context);
    }

    pub(super) fn heal_every_node(&mut self, context: &mut FaultContext<'_>) {
        let all = (1..=self.nodes).map(NodeId).collect();
        self.in_force.end_all(self.nodes, &all, &self.limiter, context);
    }

    /// Draws the nodes whose faults end.
    fn draw_core(&self, context: &FaultContext<'_>) -> BTreeSet<NodeId> {
        let all = (1..=self.nodes).map(NodeId);
        // The voters are unknown if a membership change was requested or a scheduler places them. So heal all nodes.
        if self.core == Core::All || self.limiter.memberships().len() > 1 || self.limiter.replaced.is_some() {
            return all.collect();
        }
        let mut healthy: Vec<NodeId> = all.filter(|node| !self.limiter.may_stay_down(*node)).collect();
        healthy.shuffle(&mut context.keys.stream(Purpose::new("core"), 0));
        healthy.truncate(usize::from(self.nodes / 2 + 1));
        healthy.into_iter().collect()
    }
}

/// Injects a fault. One with a pattern damages only the files that match.
fn inject(
    fault: &Fault,
    node: Option<NodeId>,
    details: &FaultDetails,
    system: &mut dyn Nodes,
) -> (Injected, Option<Sentence>) {
    const ADMITTED: &str = "a fault with a pattern is admitted only if the system lists its files";
    let Some((node, pattern)) = node.zip(details.files.as_ref()) else { return system.inject(fault) };
    let files = system.capabilities().files.expect(ADMITTED);
    let mut paths = files.paths(node);
    paths.retain(|path| details.covers(path));
    files.confine_damage(node, Some(paths));
    let (injected, damage) = system.inject(fault);
    system.capabilities().files.expect(ADMITTED).confine_damage(node, None);
    (injected, damage.or_else(|| Some(format!("within {pattern}").into())))
}
