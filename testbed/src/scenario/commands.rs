//! The keys of a cluster that runs commands: their tables, their checks, and the spec that they give.

use std::path::{Path, PathBuf};

use contract::NodeId;
use run::commands::{self, NODE_PLACEHOLDERS, REQUEST_PLACEHOLDERS, Template, Vocabulary};
use run::spec::{
    ClientProtocol, ClientSpec, CommandSpec, HttpRequest, NodeCommands, OperatorSpec, OutputPatterns,
    ShelfSpec,
};

use super::decode::{OneOrMany, TextTable, WithSpan, section};
use super::diagnostic::{ProblemList, SourceTexts, Span, nearest, suggest};
use super::names::{ClientProtocols, Encodings, ValidatedName};
use super::sections::{Cluster, File};
use super::sql;
use super::templates::TemplateReader;
use super::variables::{self, Variables};

type Text = WithSpan<String>;

section! {
    /// The commands of one node. Each key replaces that of its cluster or service, but variables and files are added.
    NodeOverrides {
        /// The node's command. A list gives its versions.
        "command" command: Option<WithSpan<OneOrMany>>,
        /// Commands that run once, on the empty disk.
        "setup" setup: Option<OneOrMany>,
        /// Further processes of the node.
        "beside" beside: Option<OneOrMany>,
        /// Words that follow the command at the node's first start.
        "first-flags" first_flags: Option<Text>,
        /// Environment variables.
        "environment" environment: TextTable<Text> = "{}",
        /// Files to write, by their paths.
        "files" files: TextTable<Text> = "{}",
    }

    /// The clients of commands, or the SQL clients of the built-in servers.
    Client {
        /// The protocol. One of `redis`, `http`, `postgres`, `lines` or `maelstrom`.
        "speaks" speaks: ValidatedName<ClientProtocols> = "lines",
        /// The nodes' port. `redis`, `http` and `postgres` need it for a Linux program.
        "port" port: Option<WithSpan<u16>>,
        /// The service that clients talk to. Required if there are several.
        "service" service: Option<Text>,
        /// The user for `postgres`, by default `postgres`. The server must ask for no password.
        "user" user: Option<Text>,
        /// The database for `postgres`, by default `postgres`.
        "database" database: Option<Text>,
        /// A command that answers lines of JSON. Without it, the node's own command answers them.
        "command" command: Option<Text>,
        /// The HTTP request of a read.
        "get" get: Option<WithSpan<Request>>,
        /// The HTTP request of a write.
        "put" put: Option<WithSpan<Request>>,
        /// The HTTP request of an append.
        "append" append: Option<WithSpan<Request>>,
        /// The HTTP request of a delete.
        "delete" delete: Option<WithSpan<Request>>,
        /// The HTTP request of a compare-and-set. It needs `create`.
        "cas" cas: Option<WithSpan<Request>>,
        /// The HTTP request of a compare-and-set on a missing key.
        "create" create: Option<WithSpan<Request>>,
        /// Further headers of each HTTP request.
        "headers" headers: TextTable<Text> = "{}",
        /// The encoding of keys and values in HTTP. Either `text` or `base64`.
        "encoding" encoding: ValidatedName<Encodings> = "text",
    }

    /// The HTTP request of an operation.
    Request {
        /// The method and the path. Example: `GET /keys/{key}`.
        "request" request: Text,
        /// The body.
        "body" body: Option<Text>,
        /// The JSON path of the result. Example: `kvs.0.value`. Without it, the body is the result.
        "result" result: Option<String>,
    }

    /// Regular expressions for the nodes' output.
    Output {
        /// A line that makes its node the leader. The first group, if there is one, is the term.
        "leader" leader: Option<Text>,
        /// A line that ends its node's leadership.
        "follower" follower: Option<Text>,
        /// Lines that fail the run.
        "fail" fail: Option<OneOrMany>,
        /// Lines that mark a situation, by its name.
        "sometimes" sometimes: TextTable<Text> = "{}",
        /// Whether the states that nodes publish must be equal after the faults heal.
        "converges" converges: bool = "false",
    }
}

impl NodeOverrides {
    /// Adds only variables and files.
    pub(super) fn of_tables(environment: &TextTable<Text>, files: &TextTable<Text>) -> Self {
        let environment = environment.clone();
        Self {
            command: None,
            setup: None,
            beside: None,
            first_flags: None,
            environment,
            files: files.clone(),
        }
    }
}

impl File {
    /// The place of the first key that makes the nodes run commands.
    pub(super) fn first_command(&self) -> Option<&Span> {
        let of_service = self
            .services
            .0
            .first()
            .map(|(name, service)| service.command.as_ref().map_or(&name.span, |it| &it.span));
        let of_cluster = self.cluster.command.as_ref().map(|command| &command.span);
        of_cluster.or(of_service).or(self.test.as_ref().map(|test| &test.span))
    }
}

/// Checks the keys, and converts them. `None` if the nodes run no commands.
pub(super) fn spec(
    file: &File,
    sources: &SourceTexts,
    variables: Variables,
    problems: &mut ProblemList,
) -> Option<CommandSpec> {
    let cluster = &file.cluster;
    let Some(first_command) = file.first_command() else {
        refuse_stray_keys(file, problems);
        return None;
    };
    if let Some(why) = commands::UNAVAILABLE {
        problems.add::<()>(first_command.clone(), why);
    }
    let options =
        Vec::from_iter(cluster.options.0.value.as_table().into_iter().flat_map(|table| table.keys()));
    let of_shelf = cluster.shelf.as_ref().map(|_| ShelfSpec::PLACEHOLDER);
    let built_in =
        [&NODE_PLACEHOLDERS[..], &REQUEST_PLACEHOLDERS, &commands::placeholders([]), of_shelf.as_slice()]
            .concat();
    if let Some(name) = options.iter().find(|name| built_in.contains(&name.as_str())) {
        let message = format!("the option `{name}` has the name of a placeholder");
        problems.add_with_help::<()>(cluster.options.0.span.clone(), message, "rename it");
    }
    let mut known = Vocabulary::default();
    known.values = commands::placeholders(options.clone());
    known.values.extend(of_shelf);
    known.services = file.services.0.iter().map(|(name, _)| name.value.as_str()).collect();
    known.variables = variables.keys().map(String::as_str).collect();
    let mut reader = TemplateReader { known, used: Some(Vec::new()), problems };
    let mut spec = CommandSpec::default();
    spec.folder = folder_of(sources.file());
    spec.hides_own_output = true;
    spec.use_live_host();
    spec.install = cluster.install.as_ref().map(|install| install.value.clone());
    // The scenario of a replay or a built-in one has no file, and so no folder to look into.
    let here = Path::new(sources.file()).is_file().then(|| spec.folder.clone());
    #[cfg(feature = "commands")]
    if let Some(given) = &cluster.shelf {
        match given.value.parse::<shelf::Release>() {
            Ok(release) => spec.shelf = Some(crate::shelf::locate(&release, here.as_deref())),
            Err(error) => reader.refuse(&given.span, error.to_string(), error.remedy()),
        }
    }
    reader.machines(file, &mut spec, here.as_deref());
    for (name, given) in &file.operators.0 {
        let mut operator = OperatorSpec::default();
        operator.command = reader.command(&given.command);
        operator.timeout = given.timeout;
        spec.operators.insert(name.value.clone(), operator);
    }
    spec.client = cluster.client.as_ref().map(|client| reader.client(client)).unwrap_or_default();
    spec.output = cluster.output.as_ref().map(|output| reader.output(&output.value)).unwrap_or_default();
    spec.variables = variables::in_use(&variables, reader.used.as_deref().unwrap_or_default());
    // A command from `--set` need not use the options of the command that it replaces.
    if let Some(used) = reader.used.take().filter(|_| !sources.is_override(first_command))
        && let Some(name) = options.iter().find(|name| !used.contains(name))
    {
        let help = match nearest(name, used.iter().map(String::as_str)) {
            Some(meant) => format!("did you mean `{meant}`?"),
            None => format!("write `{{{name}}}` in a command, a variable or a file, or leave the option out"),
        };
        reader.refuse(&cluster.options.0.span, format!("nothing uses the option `{name}`"), help);
    }
    Some(spec)
}

/// A replay must find the folder from any other, and as JSON holds only text, the path is made lossless first.
pub(super) fn folder_of(file: &str) -> PathBuf {
    let path = std::path::absolute(Path::new(file)).unwrap_or_default();
    let folder = path.parent().unwrap_or(&path);
    // The folder of a built-in scenario does not exist.
    let folder = folder.canonicalize().unwrap_or_else(|_| folder.to_owned());
    folder.to_string_lossy().into_owned().into()
}

fn refuse_stray_keys(file: &File, problems: &mut ProblemList) {
    let cluster = &file.cluster;
    let lists = [&cluster.setup, &cluster.beside].into_iter().flatten().flat_map(|list| list.0.first());
    let names = [&cluster.environment.0, &cluster.files.0].into_iter().flatten().map(|(name, _)| name);
    let texts = lists.chain(names).chain(cluster.node.0.iter().map(|(name, _)| name)).chain(&cluster.install);
    let texts = texts
        .chain(&cluster.shelf)
        .chain(&cluster.state)
        .chain(file.operators.0.iter().map(|(name, _)| name));
    let tables = [
        cluster.client.as_ref().filter(|_| sql::client(cluster).is_none()).map(|it| &it.span),
        cluster.output.as_ref().map(|it| &it.span),
        cluster.ready.as_ref().map(|it| &it.span),
    ];
    if let Some(span) = texts.map(|text| &text.span).chain(tables.into_iter().flatten()).next() {
        problems.add_with_help::<()>(
            span.clone(),
            "this applies only to Linux programs",
            "add `cluster.command`, or leave it out",
        );
    }
}

impl TemplateReader<'_> {
    /// Reads the commands of the cluster or the services, and of the test.
    fn machines(&mut self, file: &File, spec: &mut CommandSpec, here: Option<&Path>) {
        let cluster = &file.cluster;
        let shared = self
            .node(NodeCommands::default(), &NodeOverrides::of_tables(&cluster.environment, &cluster.files));
        for (name, service) in &file.services.0 {
            spec.services.push(self.service(&name.value, service, &shared));
        }
        let mut nodes = spec.fixed_nodes().unwrap_or(0);
        if cluster.command.is_some() {
            self.cluster(cluster, spec, shared.clone());
            nodes = cluster.nodes.value.max();
        }
        spec.test = file.test.as_ref().map(|test| {
            self.test(test, NodeId(nodes.saturating_add(1)), &shared, here, spec.has_templates())
        });
        spec.setup_within = file.setup_within.filter(|limit| !limit.is_zero());
    }

    fn cluster(&mut self, cluster: &Cluster, spec: &mut CommandSpec, shared: NodeCommands) {
        let Cluster { command, setup, beside, .. } = cluster.clone();
        let none = TextTable(Vec::new());
        spec.usual = self.node(
            shared,
            &NodeOverrides { command, setup, beside, ..NodeOverrides::of_tables(&none, &none) },
        );
        if let Some(given) = &cluster.ready {
            let probe = self.probe(given);
            if probe.has_exited {
                self.refuse(&given.span, "a node of a cluster must not exit", "write a table [service.NAME]");
            }
            spec.ready = Some(probe);
        }
        spec.state = cluster.state.as_ref().map(|command| self.command(command));
        for (name, overrides) in &cluster.node.0 {
            let number = name.value.strip_prefix('n').and_then(|number| number.parse().ok());
            match number.filter(|number| (1..=cluster.nodes.value.max()).contains(number)) {
                Some(number) => _ = spec.of_nodes.insert(number, self.node(spec.usual.clone(), overrides)),
                None => self.refuse(
                    &name.span,
                    format!("there is no node `{}`", name.value),
                    "nodes are called n1, n2 and so on",
                ),
            }
        }
    }

    fn served(&mut self, WithSpan { value: given, span }: &WithSpan<Client>) -> Option<String> {
        let services = self.known.services.clone();
        match &given.service {
            Some(name) if !services.contains(&name.value.as_str()) => {
                self.refuse(
                    &name.span,
                    format!("there is no service `{}`", name.value),
                    suggest(&name.value, services),
                );
            }
            None if services.len() > 1 => {
                let help = format!("name one, as in service = \"{}\"", services[0]);
                self.refuse(span, "the clients could talk to any service", help);
            }
            _ => {}
        }
        given.service.as_ref().map(|name| name.value.clone())
    }

    fn client(&mut self, table: &WithSpan<Client>) -> ClientSpec {
        let WithSpan { value: given, span } = table;
        let mut client = ClientSpec::default();
        client.service = self.served(table);
        client.speaks =
            ClientProtocol::named(given.speaks.text).expect("the protocol was validated during decoding");
        let (speaks, is_lines) = (given.speaks.text, client.speaks == ClientProtocol::Lines);
        let has_port = client.speaks.has_port();
        match (&given.port, &given.command) {
            (None, _) if has_port => self.refuse(
                span,
                format!("a client that speaks {speaks} needs a `port`"),
                "give the port on which the nodes listen",
            ),
            (Some(port), _) if !has_port => self.refuse(
                &port.span,
                "lines of JSON need no port",
                "add speaks = \"redis\", \"http\" or \"postgres\", or leave it out",
            ),
            (_, Some(command)) if !is_lines => self.refuse(
                &command.span,
                format!("the client for {speaks} is built in"),
                "leave out `command` or `speaks`",
            ),
            _ => {}
        }
        client.port = given.port.as_ref().map_or(0, |port| port.value);
        client.command = given.command.as_ref().map(|command| self.command(command));
        (client.headers, client.is_base64) = (self.table(&given.headers), given.encoding.text == "base64");
        let Client { get, put, append, delete, cas, create, .. } = given;
        let requests = [
            ("get", get),
            ("put", put),
            ("append", append),
            ("delete", delete),
            ("cas", cas),
            ("create", create),
        ];
        self.known.values.extend(REQUEST_PLACEHOLDERS);
        for (name, request) in
            requests.into_iter().filter_map(|(name, request)| Some((name, request.as_ref()?)))
        {
            if client.speaks != ClientProtocol::Http {
                self.refuse(&request.span, "only HTTP takes requests", "add speaks = \"http\"");
            }
            client.requests.insert(name.to_owned(), self.request(&request.value));
        }
        if client.speaks == ClientProtocol::Http && get.is_none() {
            self.refuse(
                span,
                "a client that speaks http needs a request `get`",
                "for example get = { request = \"GET /keys/{key}\" }",
            );
        }
        if let (Some(alone), None) | (None, Some(alone)) = (cas, create) {
            self.refuse(
                &alone.span,
                "`cas` and `create` go together",
                "`create` is the compare-and-set that expects a missing key",
            );
        }
        client
    }

    fn request(&mut self, given: &Request) -> HttpRequest {
        if !matches!(Vec::from_iter(given.request.value.split(' '))[..], [_, path] if path.starts_with('/')) {
            self.refuse(
                &given.request.span,
                "a request is a method and a path",
                "for example \"GET /keys/{key}\"",
            );
        }
        let mut request = HttpRequest::default();
        request.request = self.checked(&given.request, Template::parse_with);
        request.body =
            given.body.as_ref().map(|body| self.checked(body, Template::parse_with)).unwrap_or_default();
        request.result.clone_from(&given.result);
        request
    }

    fn output(&mut self, given: &Output) -> OutputPatterns {
        let mut output = OutputPatterns::default();
        output.converges = given.converges;
        [output.leader, output.follower] =
            [&given.leader, &given.follower].map(|text| Some(self.pattern(text.as_ref()?)));
        output.fail = given.fail.iter().flat_map(|list| &list.0).map(|text| self.pattern(text)).collect();
        output.sometimes =
            given.sometimes.0.iter().map(|(name, text)| (name.value.clone(), self.pattern(text))).collect();
        output
    }
}
