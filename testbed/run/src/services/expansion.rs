//! Fills the templates of a run.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use contract::{Address, NodeId};
use process::{Command, DATA, HERE, Project, SDK_FILE, SDK_FOLDER};
use serde_json::Value;
use timeline::NodeNames;

use super::model::Service;
use super::template::{Bindings, Layout, Template, Vocabulary};
use crate::spec::{CommandSpec, RunSpec};

const CHECKED: &str = "templates are checked when a scenario or a replay is read";

/// Antithesis's SDKs write to the file that the first names, and scripts to `sdk.jsonl` in the second
/// (`_internal/handlers.py` of the Python SDK 0.4.0).
const SDK_VARIABLES: [(&str, &str); 2] =
    [("ANTITHESIS_SDK_LOCAL_OUTPUT", SDK_FILE), ("ANTITHESIS_OUTPUT_DIR", SDK_FOLDER)];

pub(crate) struct Expander {
    /// The folder of the scenario's file.
    pub(crate) project: Project,
    pub(crate) commands: CommandSpec,
    pub(crate) names: NodeNames,
    services: Vec<Service>,
    nodes: u16,
    options: BTreeMap<String, String>,
    takes_assertions: bool,
    /// See [`RunSpec::extends_path`].
    path_folders: Vec<PathBuf>,
}

impl Expander {
    pub(crate) fn new(spec: &RunSpec, commands: &CommandSpec) -> Self {
        let text = |value: &Value| value.as_str().map_or_else(|| value.to_string(), str::to_owned);
        let options = spec.system.options.as_object().into_iter().flatten();
        let mut expander = Self {
            project: Project::new(&commands.host, &commands.folder),
            commands: commands.clone(),
            names: commands.node_names(),
            services: Service::all_of(commands),
            nodes: spec.world.nodes,
            options: options.map(|(key, value)| (key.clone(), text(value))).collect(),
            takes_assertions: spec.takes_assertions,
            path_folders: Vec::new(),
        };
        if spec.extends_path {
            expander.path_folders = expander.find_path_folders();
        }
        expander
    }

    /// The folders of the user's `PATH` that a script may need: those of virtual environments, and those in which a
    /// program of the run was found. The whole `PATH` would make a run depend on the user's shell.
    fn find_path_folders(&self) -> Vec<PathBuf> {
        let host = &self.commands.host;
        let is_looked_up = |command: &Command| !command.program.contains('/');
        let located =
            self.host_commands().into_iter().filter(is_looked_up).filter_map(|it| it.locate_on(host).ok());
        let programs = Vec::from_iter(located);
        // PEP 405 marks a virtual environment with the first, and conda marks its own with the second.
        let is_environment = |folder: &Path| {
            ["pyvenv.cfg", "conda-meta"]
                .iter()
                .any(|mark| host.follow(&folder.with_file_name(mark)).is_some())
        };
        let mut folders = Vec::new();
        for folder in host.search_path() {
            let is_needed = is_environment(&folder) || programs.iter().any(|it| it.parent() == Some(&folder));
            if is_needed && !Command::is_system_folder(&folder) && !folders.contains(&folder) {
                folders.push(folder);
            }
        }
        folders
    }

    /// Each command of the run, with the paths of the host.
    pub(crate) fn host_commands(&self) -> Vec<Command> {
        let on_host = |word: &String| self.project.host_path(word).display().to_string();
        let operators = self.commands.operators.values().map(|operator| &operator.command);
        let of_any_node = Vec::from_iter(operators.chain(&self.commands.client.command));
        let mut commands = Vec::new();
        for node in self.nodes() {
            let service = self.service(node);
            let processes = service.processes.iter().flat_map(|process| &process.versions);
            let of_test = self.commands.test_on(node).into_iter().flat_map(|test| test.commands());
            for text in
                processes.chain(service.rules.steps()).chain(of_test).chain(of_any_node.iter().copied())
            {
                let command = self.command(text, node);
                commands.push(Command::new(on_host(&command.program), command.arguments.iter().map(on_host)));
            }
        }
        commands
    }

    pub(crate) fn nodes(&self) -> impl Iterator<Item = NodeId> + use<> {
        (1..=self.nodes).map(NodeId)
    }

    pub(crate) fn service(&self, node: NodeId) -> &Service {
        self.services
            .iter()
            .find(|service| service.replicas.contains(node))
            .expect("each node is a replica of a service")
    }

    /// The host name of each named node, and then the name of its service.
    pub(super) fn host_names(&self) -> BTreeMap<Address, Vec<String>> {
        let names = |(node, own): (NodeId, &String)| {
            let shared = self.commands.replica(node).map(|(service, _)| service.name.clone());
            (node.into(), [own.clone()].into_iter().chain(shared).collect())
        };
        self.nodes().zip(self.names.all()).map(names).collect()
    }

    fn value(&self, name: &str) -> String {
        match name {
            "data" => DATA.to_owned(),
            "here" => HERE.to_owned(),
            option => self.options[option].clone(),
        }
    }

    fn vocabulary(&self) -> Vocabulary<'_> {
        Vocabulary::of_run(self.options.keys(), &self.commands)
    }

    /// Fills a text for a node. `more` has further placeholders with their values.
    pub(crate) fn text(&self, text: &str, node: NodeId, more: &[(&str, String)]) -> String {
        let mut known = self.vocabulary();
        known.values.extend(more.iter().map(|(name, _)| *name));
        let value = |name: &str| {
            more.iter().find(|(own, _)| *own == name).map_or_else(|| self.value(name), |(_, it)| it.clone())
        };
        Template::parse_with(text, &known).expect(CHECKED).text(Bindings {
            node,
            layout: self,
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
        let template = Template::parse_command_with(text, &self.vocabulary()).expect(CHECKED);
        let words = template.words(Bindings { node, layout: self, value: &|name| self.value(name) });
        let own_files = Vec::from_iter(self.files(node).map(|(path, _)| Path::new(DATA).join(path)));
        let resolve = |(index, word): (usize, String)| {
            let beside = self.project.guest_path(&word);
            // As in a shell, a program's name without a slash is looked up on the `PATH`.
            let is_path = index > 0 || word.contains('/');
            let on_host = self.project.host_path(&beside);
            // A server's word may name a folder of its disk, which has a namesake in the project.
            let may_be_folder =
                self.commands.test_on(node).is_some() && Path::new(&word).file_name().is_some();
            let host = &self.commands.host;
            let exists = is_path && (host.is_file(&on_host) || may_be_folder && host.is_folder(&on_host));
            if exists && !own_files.contains(&Path::new(DATA).join(&word)) { beside } else { word }
        };
        let mut words = words.expect(CHECKED).into_iter().enumerate().map(resolve);
        self.equipped(Command::new(words.next().expect("a command has at least one word"), words), node)
    }

    /// Gives a command the variables and the `PATH` of a node.
    pub(crate) fn equipped(&self, mut command: Command, node: NodeId) -> Command {
        let of_sdk = SDK_VARIABLES.into_iter().filter(|_| self.takes_assertions);
        command.environment.extend(of_sdk.map(|(name, value)| (name.to_owned(), value.to_owned())));
        for (name, value) in &self.service(node).environment {
            command.environment.insert(name.clone(), self.text(value, node, &[]));
        }
        command.path_folders.clone_from(&self.path_folders);
        command
    }
}

impl Layout for Expander {
    fn number(&self, node: NodeId) -> u16 {
        self.commands.replica(node).map_or(node.0, |(_, number)| number)
    }

    fn name(&self, node: NodeId) -> String {
        self.names.of(node)
    }

    fn members(&self, service: Option<&str>, own: NodeId) -> Vec<NodeId> {
        let named = service.and_then(|name| self.commands.nodes_of(name));
        named.unwrap_or_else(|| self.commands.peers(own, self.nodes))
    }
}
