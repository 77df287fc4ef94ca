//! The folders of test commands that images hold. Antithesis calls each a *template*.
//!
//! A run uses one template. Several services may hold parts of it, and a command runs on the service that holds it.

use std::collections::BTreeMap;
use std::path::Path;
use std::rc::Rc;

use contract::NodeId;
use process::Command;
use program::Node;
use rand::seq::IteratorRandom;

use super::folder::{Folder, FolderError, Role};
use super::step::Step;
use crate::nodes::deployment::Deployment;
use crate::nodes::machine::GuestMachine;
use harness::spec::ServiceSpec;

/// Chooses the template of a run. The services must be up, because a volume may hold the commands.
pub(super) fn draw(deployment: &Rc<Deployment>, wanted: Option<&String>) -> Result<Folder, FolderError> {
    let mut templates = BTreeMap::new();
    for (_, nodes) in
        deployment.expander.commands.placed_services().filter(|(service, _)| service.has_templates)
    {
        // Commands leave files for each other, so all run on one replica.
        collect(deployment, nodes[0], &mut templates)?;
    }
    templates.retain(|_, folder| folder.has_load());
    if let Some(name) = wanted {
        let known = Vec::from_iter(templates.keys().cloned());
        return templates.remove(name).ok_or_else(|| FolderError::NoTemplate(name.clone(), known));
    }
    // A sweep must try the commands of each.
    templates.values().for_each(|folder| folder.declare(deployment));
    let drawn = templates.into_values().choose(&mut Node::current().rng());
    drawn.ok_or_else(|| FolderError::NoDriver(Path::new(ServiceSpec::TEMPLATES).join("*")))
}

fn collect(
    deployment: &Rc<Deployment>,
    node: NodeId,
    templates: &mut BTreeMap<String, Folder>,
) -> Result<(), FolderError> {
    let Some(GuestMachine { linux, .. }) = GuestMachine::of_node(deployment, node) else { return Ok(()) };
    let root = Path::new(ServiceSpec::TEMPLATES);
    for template in linux.names_in(root).into_iter().filter(|name| !name.starts_with("helper_")) {
        for name in linux.names_in(&root.join(&template)) {
            let path = root.join(&template).join(&name);
            let Some((role, is_executable)) = Role::of(&name).zip(linux.is_executable(&path)) else {
                continue;
            };
            if !is_executable {
                return Err(FolderError::NotExecutable(path));
            }
            let command = deployment.expander.equipped(Command::new(path.to_string_lossy(), [""; 0]), node);
            let step = Step::of_file(&format!("{template}/{name}"), command, node);
            templates.entry(template.clone()).or_default().0.push((role, step));
        }
    }
    Ok(())
}
