//! The keys of a cluster that runs commands: their tables, their checks, and the spec that they give.

use std::collections::BTreeMap;
use std::path::Path;

use run::commands::{self, NODE_PLACEHOLDERS, REQUEST_PLACEHOLDERS, Template, TemplateError};
use run::spec::{ClientProtocol, ClientSpec, CommandSpec, HttpRequest, NodeCommands, OutputPatterns};

use super::decode::{OneOrMany, TextTable, WithSpan, section};
use super::diagnostic::{ProblemList, SourceTexts, Span, nearest};
use super::names::{ClientProtocols, Encodings, ValidatedName};
use super::sections::Cluster;
use super::sql;

type Text = WithSpan<String>;

section! {
    /// The commands of one node. Each key replaces that of `cluster`, but variables and files are added.
    NodeOverrides {
        /// The node's command. A list gives its versions.
        "command" command: Option<WithSpan<OneOrMany>>,
        /// Commands that run once, on the empty disk.
        "setup" setup: Option<OneOrMany>,
        /// Further processes of the node.
        "beside" beside: Option<OneOrMany>,
        /// Environment variables.
        "environment" environment: TextTable<Text> = "{}",
        /// Files to write, by their paths.
        "files" files: TextTable<Text> = "{}",
    }

    /// The clients of commands, or the SQL clients of the built-in servers.
    Client {
        /// The protocol. One of `redis`, `http`, `postgres`, `lines` or `maelstrom`.
        "speaks" speaks: ValidatedName<ClientProtocols> = "lines",
        /// The nodes' port. `redis`, `http` and `postgres` need it for a command.
        "port" port: Option<WithSpan<u16>>,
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

/// Checks the keys, and converts them. `None` if the cluster runs no commands.
pub(super) fn spec(
    cluster: &Cluster,
    sources: &SourceTexts,
    problems: &mut ProblemList,
) -> Option<CommandSpec> {
    let Some(command) = &cluster.command else {
        refuse_stray_keys(cluster, problems);
        return None;
    };
    if let Some(why) = commands::UNAVAILABLE {
        problems.add::<()>(command.span.clone(), why);
    }
    let options =
        Vec::from_iter(cluster.options.0.value.as_table().into_iter().flat_map(|table| table.keys()));
    let built_in = [&NODE_PLACEHOLDERS[..], &REQUEST_PLACEHOLDERS, &commands::placeholders([])].concat();
    if let Some(name) = options.iter().find(|name| built_in.contains(&name.as_str())) {
        let message = format!("the option `{name}` has the name of a placeholder");
        problems.add_with_help::<()>(cluster.options.0.span.clone(), message, "rename it");
    }
    let mut reader =
        TemplateReader { known: commands::placeholders(options.clone()), used: Some(Vec::new()), problems };
    let Cluster { setup, beside, environment, files, .. } = cluster.clone();
    let usual = NodeOverrides { command: Some(command.clone()), setup, beside, environment, files };
    let mut spec = CommandSpec::default();
    spec.usual = reader.node(NodeCommands::default(), &usual);
    for (name, overrides) in &cluster.node.0 {
        let number = name.value.strip_prefix('n').and_then(|number| number.parse().ok());
        match number.filter(|number| (1..=cluster.nodes.value.max()).contains(number)) {
            Some(number) => _ = spec.of_nodes.insert(number, reader.node(spec.usual.clone(), overrides)),
            None => reader.refuse(
                &name.span,
                format!("there is no node `{}`", name.value),
                "nodes are called n1, n2 and so on",
            ),
        }
    }
    match &cluster.client {
        Some(client) => spec.client = reader.client(client),
        None => reader.refuse(
            &command.span,
            "a command needs a `client`",
            "for example client = { speaks = \"redis\", port = 6379 }",
        ),
    }
    spec.output = cluster.output.as_ref().map(|output| reader.output(&output.value)).unwrap_or_default();
    // A command from `--set` need not use the options of the command that it replaces.
    if let Some(used) = reader.used.take().filter(|_| !sources.is_override(&command.span))
        && let Some(name) = options.iter().find(|name| !used.contains(name))
    {
        let help = match nearest(name, used.iter().map(String::as_str)) {
            Some(meant) => format!("did you mean `{meant}`?"),
            None => format!("write `{{{name}}}` in a command, a variable or a file, or leave the option out"),
        };
        reader.refuse(&cluster.options.0.span, format!("nothing uses the option `{name}`"), help);
    }
    spec.install = cluster.install.as_ref().map(|install| install.value.clone());
    // A replay must find the folder from any other, and as JSON holds only text, the path is made lossless first.
    let path = std::path::absolute(Path::new(sources.file())).unwrap_or_default();
    let folder = path.parent().unwrap_or(&path);
    // The folder of a built-in scenario does not exist.
    let folder = folder.canonicalize().unwrap_or_else(|_| folder.to_owned());
    spec.folder = folder.to_string_lossy().into_owned().into();
    Some(spec)
}

fn refuse_stray_keys(cluster: &Cluster, problems: &mut ProblemList) {
    let lists = [&cluster.setup, &cluster.beside].into_iter().flatten().flat_map(|list| list.0.first());
    let names = [&cluster.environment.0, &cluster.files.0].into_iter().flatten().map(|(name, _)| name);
    let texts = lists.chain(names).chain(cluster.node.0.iter().map(|(name, _)| name)).chain(&cluster.install);
    let tables = [
        cluster.client.as_ref().filter(|_| sql::client(cluster).is_none()).map(|it| &it.span),
        cluster.output.as_ref().map(|it| &it.span),
    ];
    if let Some(span) = texts.map(|text| &text.span).chain(tables.into_iter().flatten()).next() {
        problems.add_with_help::<()>(
            span.clone(),
            "this applies only to commands",
            "add `cluster.command`, or leave it out",
        );
    }
}

/// Takes the texts of templates and patterns, and reports those that are invalid.
struct TemplateReader<'a> {
    known: Vec<&'a str>,
    /// The placeholders so far. `None` after an invalid template, whose placeholders are unknown.
    used: Option<Vec<String>>,
    problems: &'a mut ProblemList,
}

impl TemplateReader<'_> {
    fn refuse(&mut self, span: &Span, message: impl Into<String>, help: impl Into<String>) {
        self.problems.add_with_help::<()>(span.clone(), message, help);
    }

    fn checked(
        &mut self,
        text: &Text,
        parse: fn(&str, &[&str]) -> Result<Template, TemplateError>,
    ) -> String {
        let parsed = parse(&text.value, &self.known);
        self.used =
            self.used.take().zip(parsed.as_ref().ok()).map(|(used, it)| [used, it.placeholders()].concat());
        match parsed {
            Err(ref error @ TemplateError::UnknownPlaceholder(ref name)) => {
                let known = [&NODE_PLACEHOLDERS[..], &self.known].concat();
                let guess = match nearest(name, known.iter().copied()) {
                    Some(meant) => format!("did you mean `{{{meant}}}`?"),
                    None => format!("known are {}.", known.join(", ")),
                };
                self.refuse(
                    &text.span,
                    error.to_string(),
                    format!("{guess} `{{{{{name}}}}}` keeps the braces"),
                );
            }
            Err(error) => _ = self.problems.add::<()>(text.span.clone(), error.to_string()),
            Ok(_) => {}
        }
        text.value.clone()
    }

    fn commands(&mut self, list: &OneOrMany) -> Vec<String> {
        if let Some(flag) = list.0.iter().find(|text| text.value.starts_with('-')) {
            self.refuse(
                &flag.span,
                "each item of this list is a whole command",
                "write a command and its arguments as one string",
            );
        }
        list.0.iter().map(|text| self.checked(text, Template::parse_command)).collect()
    }

    fn table(&mut self, table: &TextTable<Text>) -> BTreeMap<String, String> {
        table
            .0
            .iter()
            .map(|(name, text)| (self.checked(name, Template::parse), self.checked(text, Template::parse)))
            .collect()
    }

    fn node(&mut self, mut node: NodeCommands, given: &NodeOverrides) -> NodeCommands {
        if let Some(command) = given.command.as_ref().filter(|command| command.value.0.is_empty()) {
            self.refuse(
                &command.span,
                "the list of commands is empty",
                "give the node's command as a string",
            );
        }
        let versions = given.command.as_ref().map(|command| &command.value);
        for (list, field) in [
            (versions, &mut node.versions),
            (given.setup.as_ref(), &mut node.setup),
            (given.beside.as_ref(), &mut node.beside),
        ] {
            list.into_iter().for_each(|list| *field = self.commands(list));
        }
        for (path, _) in &given.files.0 {
            let is_absolute_elsewhere = path.value.starts_with('/')
                && !["/data/", "/tmp/"].iter().any(|it| path.value.starts_with(it));
            if is_absolute_elsewhere || path.value.split('/').any(|name| name == "..") {
                self.refuse(
                    &path.span,
                    "a node can write only to {data} and /tmp",
                    "give a relative path, which lies in {data}",
                );
            }
        }
        node.environment.extend(self.table(&given.environment));
        node.files.extend(self.table(&given.files));
        node
    }

    fn client(&mut self, WithSpan { value: given, span }: &WithSpan<Client>) -> ClientSpec {
        let mut client = ClientSpec::default();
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
        client.command = given.command.as_ref().map(|command| self.checked(command, Template::parse_command));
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
        self.known.extend(REQUEST_PLACEHOLDERS);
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
        request.request = self.checked(&given.request, Template::parse);
        request.body =
            given.body.as_ref().map(|body| self.checked(body, Template::parse)).unwrap_or_default();
        request.result.clone_from(&given.result);
        request
    }

    fn pattern(&mut self, text: &Text) -> String {
        if let Err(why) = commands::check_pattern(&text.value) {
            self.refuse(&text.span, why, "in a TOML string in single quotes, \\( matches a parenthesis");
        }
        text.value.clone()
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
