//! Fills the templates of a run.

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::net::{IpAddr, Ipv4Addr};
use std::path::{Path, PathBuf};

use contract::{Address, ClientId, NodeId};
use process::{Command, DATA, HERE, Project, SDK_FILE, SDK_FOLDER};
use program::ip_of;
use serde_json::Value;
use timeline::NodeNames;

use crate::model::Service;
use crate::template::{Bindings, Layout, Template, Vocabulary};
use harness::spec::{CommandSpec, RunSpec, ShelfSpec};

const CHECKED: &str = "templates are checked when a scenario or a replay is read";

/// Antithesis's SDKs write to the file that the first names, and scripts to `sdk.jsonl` in the second
/// (`_internal/handlers.py` of the Python SDK 0.4.0).
const SDK_VARIABLES: [(&str, &str); 2] =
    [("ANTITHESIS_SDK_LOCAL_OUTPUT", SDK_FILE), ("ANTITHESIS_OUTPUT_DIR", SDK_FOLDER)];
/// Tells the shelf's launchers of the scenario's own drivers (`testbed/shelf/src/install/python.rs`).
const DRIVERS_VARIABLE: &str = "SHELF_DRIVERS";

pub(crate) struct Expander {
    /// The folder of the scenario's file.
    pub(crate) project: Project,
    pub(crate) commands: CommandSpec,
    pub(crate) names: NodeNames,
    /// The addresses that differ from those of the simulated network.
    pub(super) addresses: RefCell<BTreeMap<Address, IpAddr>>,
    pub(super) interface_owners: sim::config::InterfaceOwners,
    /// The nodes whose addresses a placeholder has given away.
    revealed: RefCell<BTreeSet<NodeId>>,
    services: Vec<Service>,
    nodes: u16,
    options: BTreeMap<String, String>,
    takes_assertions: bool,
    /// Those of the shelf, and then those of [`RunSpec::extends_path`].
    path_folders: Vec<PathBuf>,
}

/// The addresses that services have chosen. A machine whose usual address is taken moves to `10.2.0.0/16`.
fn fixed_addresses(spec: &RunSpec, commands: &CommandSpec) -> BTreeMap<Address, IpAddr> {
    let chosen = commands
        .placed_services()
        .filter_map(|(service, nodes)| Some(((*nodes.first()?).into(), service.address?.into())));
    let mut addresses: BTreeMap<Address, IpAddr> = chosen.collect();
    let taken = BTreeSet::from_iter(addresses.values().copied());
    let free = (Ipv4Addr::new(10, 2, 0, 1)..).map(IpAddr::V4).filter(|ip| !taken.contains(ip));
    let nodes = (1..=spec.world.nodes).map(|number| Address::Node(NodeId(number)));
    let machines = nodes.chain((1..=spec.world.clients).map(|number| ClientId(number).into()));
    for (machine, ip) in machines.filter(|machine| taken.contains(&ip_of(*machine))).zip(free) {
        addresses.entry(machine).or_insert(ip);
    }
    addresses
}

impl Expander {
    pub(crate) fn new(spec: &RunSpec, commands: &CommandSpec) -> Self {
        let text = |value: &Value| value.as_str().map_or_else(|| value.to_string(), str::to_owned);
        let options = spec.system.options.as_object().into_iter().flatten();
        let mut expander = Self {
            project: Project::new(&commands.host, &commands.folder),
            commands: commands.clone(),
            names: commands.node_names(),
            addresses: fixed_addresses(spec, commands).into(),
            revealed: RefCell::default(),
            interface_owners: spec.settings.shared_interfaces.clone(),
            services: Service::all_of(commands),
            nodes: spec.world.nodes,
            options: options.map(|(key, value)| (key.clone(), text(value))).collect(),
            takes_assertions: spec.takes_assertions,
            path_folders: Vec::new(),
        };
        expander.path_folders = expander.shelf_folders().map(|it| commands.folder.join(it)).collect();
        if spec.extends_path {
            expander.path_folders.extend(expander.find_path_folders());
        }
        expander
    }

    fn shelf_folders(&self) -> impl Iterator<Item = &PathBuf> {
        self.commands.shelf.iter().flat_map(|shelf| &shelf.programs)
    }

    /// The guests' path of the shelf's program with this name.
    fn on_shelf(&self, name: &str) -> Option<String> {
        let mut paths = self.shelf_folders().map(|folder| folder.join(name));
        let found = paths.find(|path| self.commands.host.is_program(&self.commands.folder.join(path)))?;
        Some(self.project.guest_path(&found.to_string_lossy()))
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

    /// Each command of the run outside the images, with the paths of the host.
    pub(crate) fn host_commands(&self) -> Vec<Command> {
        let on_host = |word: &String| self.project.host_path(word).display().to_string();
        let mut operators = Vec::new();
        // An operator's command may be meant for an image.
        if self.commands.containers().next().is_none() {
            operators.extend(self.commands.operators.values().map(|operator| &operator.command));
        }
        let mut commands = Vec::new();
        for node in self.nodes() {
            let service = self.service(node);
            let processes = service.processes.iter().flat_map(|process| &process.versions);
            let of_test = self.commands.test_on(node).into_iter().flat_map(|test| test.commands());
            let own = processes.chain(service.rules.steps()).chain(of_test).chain(operators.iter().copied());
            // A container's programs come from its image.
            let own = if self.commands.container(node).is_none() { own.collect() } else { Vec::new() };
            let own = own.into_iter().map(|text| self.command(text, node));
            for command in
                own.chain(self.commands.client.command.iter().map(|text| self.client_command(text, node)))
            {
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

    /// The name of a node and its peers.
    pub(super) fn set_name(&self, node: NodeId) -> String {
        self.commands
            .replica(node)
            .map_or_else(|| "the cluster".to_owned(), |(service, _)| service.name.clone())
    }

    /// The host name of each named node, and then its other names.
    pub(super) fn host_names(&self) -> BTreeMap<Address, Vec<String>> {
        let names = |(node, own): (NodeId, &String)| {
            let Some((service, _)) = self.commands.replica(node) else {
                return (node.into(), vec![own.clone()]);
            };
            let aliases = service.aliases.iter().map(|alias| self.text(alias, node, &[]));
            let all = service.hostname.iter().chain([own, &service.name]).cloned().chain(aliases);
            let mut seen = BTreeSet::new();
            (node.into(), all.filter(|name| seen.insert(name.clone())).collect())
        };
        self.nodes().zip(self.names.all()).map(names).collect()
    }

    /// The further lines of a node's `/etc/hosts`. It also has those of the node whose interface it uses.
    pub(super) fn extra_hosts(&self, node: NodeId) -> impl Iterator<Item = &(String, Ipv4Addr)> {
        let owner = self.interface_owners.of(node.into());
        let nodes = self.nodes().filter(move |other| *other == node || owner == (*other).into());
        nodes.filter_map(|node| self.commands.container(node)).flat_map(|container| &container.extra_hosts)
    }

    /// The address at which guests see a machine now.
    pub(super) fn address_of(&self, machine: Address) -> IpAddr {
        let owner = self.interface_owners.of(machine);
        self.addresses.borrow().get(&owner).copied().unwrap_or(ip_of(owner))
    }

    /// Whether a placeholder has given a node's address away.
    pub(super) fn has_revealed(&self, node: NodeId) -> bool {
        // A rehearsal may have filled the texts of a set-up in our place.
        for other in self.nodes() {
            let service = self.service(other);
            let commands = service.processes.iter().flat_map(|process| &process.versions);
            for text in commands.chain(service.files.values()) {
                self.text(text, other, &[]);
            }
        }
        self.revealed.borrow().contains(&node)
    }

    /// The machines to which ports of the loopback lead.
    pub(super) fn local_ports(&self) -> BTreeMap<u16, Address> {
        let mut ports = BTreeMap::new();
        for node in self.nodes() {
            if let Some((service, 1)) = self.commands.replica(node) {
                ports.extend(service.local_ports.iter().map(|port| (*port, node.into())));
            }
        }
        ports
    }

    fn value(&self, name: &str) -> String {
        if let Some(variable) = self.commands.variables.get(name) {
            return variable.value.0.clone().unwrap_or_default();
        }
        match (name, &self.commands.shelf) {
            ("data", _) => DATA.to_owned(),
            ("here", _) => HERE.to_owned(),
            (ShelfSpec::PLACEHOLDER, Some(shelf)) => {
                shelf.package.clone().unwrap_or_default().display().to_string()
            }
            (option, _) => self.options[option].clone(),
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

    /// A command of a node.
    pub(crate) fn command(&self, text: &str, node: NodeId) -> Command {
        let words = self.words(text, node);
        let has_own_folder = self.commands.container(node).is_some() || self.working_folder(node).is_some();
        self.equipped(command_of(if has_own_folder { words } else { self.with_paths(words, node) }), node)
    }

    /// The folder of the host in which the commands of a node start, if they do so.
    pub(super) fn working_folder(&self, node: NodeId) -> Option<PathBuf> {
        let folder = self.commands.test_on(node)?.working_folder.as_ref()?;
        let host = &self.commands.host;
        Some(host.resolve_partly(&host.absolute(&self.commands.folder.join(folder))))
    }

    /// A command of a client that talks to a node. It runs on the host's files, so an image's variables would not fit.
    pub(crate) fn client_command(&self, text: &str, node: NodeId) -> Command {
        let mut command = self.equipped(command_of(self.with_paths(self.words(text, node), node)), node);
        if self.commands.container(node).is_some() {
            command.environment.retain(|name, _| !self.service(node).environment.contains_key(name));
        }
        command
    }

    fn words(&self, text: &str, node: NodeId) -> Vec<String> {
        let template = Template::parse_command_with(text, &self.vocabulary()).expect(CHECKED);
        template.words(Bindings { node, layout: self, value: &|name| self.value(name) }).expect(CHECKED)
    }

    /// A word that names a file beside the scenario becomes that file's path, because a guest starts in its own folder.
    fn with_paths(&self, words: Vec<String>, node: NodeId) -> Vec<String> {
        let own_files = Vec::from_iter(self.files(node).map(|(path, _)| Path::new(DATA).join(path)));
        let resolve = |(index, word): (usize, String)| {
            // As in a shell, a program's name without a slash is looked up: on the shelf, and later on the `PATH`.
            if index == 0 && !word.contains('/') {
                return self.on_shelf(&word).unwrap_or(word);
            }
            let beside = self.project.guest_path(&word);
            let on_host = self.project.host_path(&beside);
            // A server's word may name a folder of its disk, which has a namesake in the project.
            let may_be_folder =
                self.commands.test_on(node).is_some() && Path::new(&word).file_name().is_some();
            let host = &self.commands.host;
            let exists = host.is_file(&on_host) || may_be_folder && host.is_folder(&on_host);
            if exists && !own_files.contains(&Path::new(DATA).join(&word)) { beside } else { word }
        };
        words.into_iter().enumerate().map(resolve).collect()
    }

    /// Gives a command the variables and the `PATH` of a node.
    pub(crate) fn equipped(&self, mut command: Command, node: NodeId) -> Command {
        let of_sdk = if self.takes_assertions { &SDK_VARIABLES[..] } else { &[] };
        let of_sdk = of_sdk.iter().map(|&(name, value)| (name.to_owned(), value.to_owned()));
        command.environment.extend(of_sdk.clone());
        if let Some(folder) = self.commands.shelf.as_ref().and_then(|shelf| shelf.python_drivers.as_ref()) {
            let folder = self.project.guest_path(&folder.to_string_lossy());
            command.environment.insert(DRIVERS_VARIABLE.to_owned(), folder);
        }
        for (name, value) in &self.service(node).environment {
            command.environment.insert(name.clone(), self.text(value, node, &[]));
        }
        // A harness may name a folder of its own for the SDKs, where their assertions would be lost.
        if self.commands.container(node).is_some() {
            command.environment.extend(of_sdk);
        }
        command.path_folders.clone_from(&self.path_folders);
        command
    }
}

fn command_of(words: Vec<String>) -> Command {
    let (program, arguments) = words.split_first().expect("a command has at least one word");
    Command::new(program, arguments)
}

impl Layout for Expander {
    fn address(&self, node: NodeId) -> IpAddr {
        self.revealed.borrow_mut().insert(node);
        self.address_of(node.into())
    }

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
