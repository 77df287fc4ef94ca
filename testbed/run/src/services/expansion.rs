//! Fills the templates of a run.

use std::collections::BTreeMap;
use std::path::Path;

use contract::NodeId;
use process::{Command, DATA, HERE, Project};
use serde_json::Value;

use super::model::Service;
use super::template::{Bindings, Template, placeholders};
use crate::spec::{CommandSpec, RunSpec};

const CHECKED: &str = "templates are checked when a scenario or a replay is read";

pub(crate) struct Expander {
    /// The folder of the scenario's file.
    pub(crate) project: Project,
    services: Vec<Service>,
    nodes: u16,
    options: BTreeMap<String, String>,
}

impl Expander {
    pub(crate) fn new(spec: &RunSpec, commands: &CommandSpec) -> Self {
        let text = |value: &Value| value.as_str().map_or_else(|| value.to_string(), str::to_owned);
        let options = spec.system.options.as_object().into_iter().flatten();
        Self {
            project: Project::new(&commands.folder),
            services: Service::all_of(commands),
            nodes: spec.world.nodes,
            options: options.map(|(key, value)| (key.clone(), text(value))).collect(),
        }
    }

    pub(crate) fn service(&self, node: NodeId) -> &Service {
        self.services
            .iter()
            .find(|service| service.replicas.contains(node))
            .expect("each node is a replica of a service")
    }

    fn value(&self, name: &str) -> String {
        match name {
            "data" => DATA.to_owned(),
            "here" => HERE.to_owned(),
            option => self.options[option].clone(),
        }
    }

    /// Fills a text for a node. `more` has further placeholders with their values.
    pub(crate) fn text(&self, text: &str, node: NodeId, more: &[(&str, String)]) -> String {
        let known =
            [placeholders(self.options.keys()), more.iter().map(|(name, _)| *name).collect()].concat();
        let value = |name: &str| {
            more.iter().find(|(own, _)| *own == name).map_or_else(|| self.value(name), |(_, it)| it.clone())
        };
        Template::parse(text, &known).expect(CHECKED).text(Bindings {
            node,
            nodes: self.nodes,
            value: &value,
        })
    }

    /// The files of a node, each with its path and content.
    pub(crate) fn files(&self, node: NodeId) -> impl Iterator<Item = (String, String)> {
        let files = self.service(node).files.iter();
        files.map(move |(path, content)| (self.text(path, node, &[]), self.text(content, node, &[])))
    }

    /// A command of a node, or of a client that talks to it. A word that names a file beside the scenario becomes that
    /// file's path, because a guest starts in its own folder.
    pub(crate) fn command(&self, text: &str, node: NodeId) -> Command {
        let template = Template::parse_command(text, &placeholders(self.options.keys())).expect(CHECKED);
        let words = template
            .words(Bindings { node, nodes: self.nodes, value: &|name| self.value(name) })
            .expect(CHECKED);
        let own_files = Vec::from_iter(self.files(node).map(|(path, _)| Path::new(DATA).join(path)));
        let resolve = |(index, word): (usize, String)| {
            let beside = self.project.guest_path(&word);
            // As in a shell, a program's name without a slash is looked up on the `PATH`.
            let is_file = (index > 0 || word.contains('/')) && self.project.host_path(&beside).is_file();
            if is_file && !own_files.contains(&Path::new(DATA).join(&word)) { beside } else { word }
        };
        let mut words = words.into_iter().enumerate().map(resolve);
        let mut command = Command::new(words.next().expect("a command has at least one word"), words);
        let variables = self.service(node).environment.iter();
        command.environment =
            variables.map(|(name, value)| (name.clone(), self.text(value, node, &[]))).collect();
        command
    }
}
