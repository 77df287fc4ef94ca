//! Carries out a resolved action, as far as the fault limit admits it.

use contract::{ClientId, Control, NodeId};
use sim::Injected;
use sim::fault::Fault;

use super::fault_limit::FaultRefusalReason;
use super::{ActiveFault, FaultTarget, Nemesis, Wake, requests, strike};
use crate::observe;
use crate::spec::FaultDetails;
use crate::spec::plan::{Action, Draw, Kind, Length, Target, Targets};

/// What an action did, in words. The error says why it did nothing.
type Effect = Result<String, String>;

impl Nemesis {
    /// Carries out the action of the fault with this name. It keeps only the targets that it has struck.
    pub(super) fn strike(
        &mut self,
        name: &str,
        action: &mut Action,
        clients: &[Vec<ClientId>],
        system: &mut dyn FaultTarget,
    ) -> Effect {
        if !self.limiter.admits_clock(action) {
            return Err("withheld: promises rest on clocks".to_owned());
        }
        self.limiter.note_repairs(|damaged| system.has_replaced(damaged));
        let details = self.exposure.details(name).cloned().unwrap_or_default();
        let (skip_reason, versions) = self.admit_targets(action, &details, system);
        let nodes = || Vec::from_iter(action.aim.targets().into_iter().filter_map(Target::node));
        match action.kind {
            kind if kind.is_request() => return self.request(action, system),
            Kind::Stop | Kind::RollingRestart => {
                return self
                    .stop_gracefully(action, nodes(), system)
                    .map_err(|why| skip_reason.unwrap_or(why));
            }
            kind if kind.stalls_threads() => {
                return self
                    .begin_stalls(name, action, nodes(), system)
                    .map_err(|why| skip_reason.unwrap_or(why));
            }
            Kind::Operator => return self.operate(&details, nodes(), system),
            _ => {}
        }
        let faults = strike::faults(action, clients);
        if faults.is_empty() {
            let target = if clients.is_empty() { "node" } else { "client" };
            return Err(skip_reason.unwrap_or_else(|| format!("nothing: there is no such {target} now")));
        }
        let mut texts = Vec::new();
        let mut in_force = Vec::new();
        for (fault, node) in faults {
            let (injected, more) = inject(&fault, node, &details, system);
            texts.push(more.map_or_else(|| fault.to_string(), |more| format!("{fault}, {more}")));
            in_force.push(ActiveFault { kind: action.kind, fault, node, injected });
        }
        texts.extend(versions);
        let mut what = texts.join("; ");
        if let Some(Draw::Fixed(lasts)) = &action.lasts {
            let until = system.now() + *lasts;
            what = format!("{what}; until {until}");
            self.in_force.insert(self.begun, in_force);
            system.wake_at(until, Wake::End(self.begun));
            self.begun += 1;
        }
        Ok(what)
    }

    /// Drops the nodes that an action cannot or must not strike. Returns the last reason for that, and the versions with
    /// which upgraded nodes come back.
    fn admit_targets(
        &mut self,
        action: &mut Action,
        details: &FaultDetails,
        system: &mut dyn FaultTarget,
    ) -> (Option<String>, Vec<String>) {
        let goes_down = action.kind.info().length == Length::Restart;
        let mut stateless = self.stateless(system);
        let mut skip_reason = None;
        let mut versions = Vec::new();
        let Targets::Nodes(targets) = &mut action.aim else { return (skip_reason, versions) };
        let mut admit = |node: NodeId| {
            if goes_down && !system.is_up(node) {
                return Err(format!("nothing: {node} is down already"));
            }
            if details.files.is_some() && !system.paths(node).iter().any(|path| details.covers(path)) {
                return Err(format!("nothing: no file of {node} matches"));
            }
            if system.is_loading_log(node, action.kind)
                && !self.limiter.admits_while_loading(action.kind, &action.settings)
            {
                return Err(format!("withheld: {node} is reading its log"));
            }
            self.limiter.admits(action.kind, &action.settings, node, &stateless).map_err(
                |why| match why {
                    FaultRefusalReason::Disk => format!("withheld: it would take the disk of {node} too"),
                    FaultRefusalReason::Memory => format!("withheld: it could take the memory of {node} too"),
                },
            )?;
            if action.kind == Kind::Upgrade {
                let version = system.upgrade(node).ok_or("nothing: there is no other version")?;
                versions.push(format!("{node} comes back as {version}"));
            }
            if action.kind.may_stop(&action.settings) {
                stateless.insert(node);
            }
            Ok(())
        };
        targets.retain(|target| match target.node().map(&mut admit) {
            Some(Err(why)) => {
                skip_reason = Some(why);
                false
            }
            Some(Ok(())) | None => true,
        });
        (skip_reason, versions)
    }

    /// Starts an operator's command on each of these nodes that is up.
    fn operate(
        &self,
        details: &FaultDetails,
        mut nodes: Vec<NodeId>,
        system: &mut dyn FaultTarget,
    ) -> Effect {
        let operator = details.operator.as_deref().ok_or("nothing: it names no command")?;
        // A command that takes long would otherwise pile up.
        if system.is_operating(operator) {
            return Err(format!("nothing: `{operator}` is still running"));
        }
        nodes.retain(|node| system.is_up(*node) && !system.is_stopping(*node));
        let mut texts = Vec::new();
        for node in nodes {
            let text = format!("run `{operator}` on {node}");
            observe::fault(&self.recorder, system.now(), &text);
            system.operate(node, operator);
            texts.push(text);
        }
        if texts.is_empty() {
            Err("nothing: there is no such node now".to_owned())
        } else {
            Ok(texts.join("; "))
        }
    }

    /// Sends an operator's request.
    fn request(&mut self, action: &Action, system: &mut dyn FaultTarget) -> Effect {
        let leader = system.leader().or_else(|| (1..=self.nodes).map(NodeId).find(|n| system.is_up(*n)));
        let leader = leader.ok_or("nothing: there is nobody to ask")?;
        let stateless = self.stateless(system);
        let requests = requests::requests(action, leader, &system.membership());
        if requests.is_empty() {
            return Err("nothing: there is no such node now".to_owned());
        }
        let mut texts = Vec::new();
        for (node, control) in requests {
            if let Control::Reconfigure { to } = &control
                && !self.limiter.admits_memberships(&system.steps(node, to), &stateless)
            {
                return Err(format!("withheld: too many of {to} may have lost something"));
            }
            texts.push(format!("asks {node} to {control}"));
            observe::prompt(&self.recorder, system.now(), node, || format!("is asked to {control}"));
            system.control(node, control);
        }
        Ok(texts.join("; "))
    }
}

/// Injects a fault. One with a pattern damages only the files that match.
fn inject(
    fault: &Fault,
    node: Option<NodeId>,
    details: &FaultDetails,
    system: &mut dyn FaultTarget,
) -> (Injected, Option<String>) {
    let Some((node, pattern)) = node.zip(details.files.as_ref()) else { return system.inject(fault) };
    let mut paths = system.paths(node);
    paths.retain(|path| details.covers(path));
    system.confine_damage(node, Some(paths));
    let (injected, more) = system.inject(fault);
    system.confine_damage(node, None);
    (injected, more.or_else(|| Some(format!("within {pattern}"))))
}
