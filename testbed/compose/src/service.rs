//! Reads one entry of `services`.

use std::collections::BTreeMap;

use crate::context::Context;
use crate::dependencies::{self, Reference};
use crate::keys::{self, Fields};
use crate::network_mode::{self, NetworkMode};
use crate::node::Node;
use crate::report::Report;
use crate::{
    Hook, Insertion, Located, Problem, Restart, Service, configs, duration, environment, extra_hosts, health,
    mounts, networks, resources, words,
};

/// A service before it is checked against the others.
pub(crate) struct Draft {
    pub(crate) service: Service,
    pub(crate) references: Vec<Reference>,
    pub(crate) network_mode: Option<NetworkMode>,
}

/// Returns `None` for a service without replicas.
pub(crate) fn read(
    name: &Located<String>,
    node: &Node,
    context: &Context<'_>,
) -> Result<Option<Draft>, Problem> {
    let report = context.report;
    let fields = keys::SERVICE.open(node, report)?;
    let deploy = fields.read("deploy", |node| keys::DEPLOY.open(node, report));
    let replicas = report.check(replicas(fields, deploy)).flatten();
    if replicas.as_ref().is_some_and(|count| count.value == 0) {
        return Ok(None);
    }
    fields.read("platform", check_platform);
    let policy = deploy.and_then(|deploy| deploy.read("restart_policy", |node| restart_policy(node, report)));
    let environment = environment::read(fields, context);
    let resources = resources::read(fields, deploy, report);
    let configs = configs::read(fields, context);
    let mut service = Service {
        name: name.clone(),
        image: report.check(image(name, fields, context)).unwrap_or_default(),
        is_built: fields.get("build").is_some(),
        entrypoint: fields.read("entrypoint", |node| entrypoint(node, report)),
        command: fields.read("command", |node| words::read(node, report)),
        environment: environment.iter().map(|(name, value)| (name.clone(), value.text.clone())).collect(),
        environment_insertions: environment
            .into_iter()
            .map(|(name, value)| (name, value.insertions))
            .collect(),
        other_insertions: other_insertions(fields),
        hostname: fields.string("hostname"),
        aliases: Vec::from_iter(fields.string("container_name")),
        address: None,
        user: fields.string("user"),
        groups: fields.list("group_add", Node::string),
        working_folder: fields.string("working_dir"),
        replicas,
        mounts: mounts::read(fields, configs.mounts, context),
        copied_files: configs.copies,
        dependencies: Vec::new(),
        health_check: fields.read("healthcheck", |node| health::read(node, report)),
        post_start: fields.list("post_start", |node| hook(node, report)),
        restart: policy.or(fields.read("restart", |node| restart(node, report))).unwrap_or_default(),
        stop_signal: fields.string("stop_signal"),
        stop_timeout: fields.read("stop_grace_period", duration::read),
        labels: labels(fields),
        is_read_only: fields.flag("read_only"),
        is_stdin_open: [fields.flag("stdin_open"), fields.flag("tty")].contains(&true),
        has_init: fields.flag("init"),
        extra_hosts: fields.read("extra_hosts", |node| extra_hosts::read(node, report)).unwrap_or_default(),
        network_of: None,
        memory_limit: resources.memory_bytes,
        cpu_limit: resources.cpus,
        networks: Vec::new(),
        has_container_name: fields.string("container_name").is_some(),
    };
    mounts::warn_of_socket(&service, report);
    let mut references = dependencies::read(fields, report);
    let network_mode = report.check(network_mode::read(fields, context)).flatten();
    match &network_mode {
        None => networks::read(fields, &mut service, context),
        Some(NetworkMode::Shared(owner)) => references.push(dependencies::on_start_of(owner.clone())),
        Some(NetworkMode::Own | NetworkMode::Host(_)) => {}
    }
    if let Some(count) = &service.replicas
        && count.value > 1
        && (service.address.is_some() || service.has_container_name)
    {
        let message = "replicas cannot share a `container_name` or an `ipv4_address`";
        report.refuse(Problem::new(
            &count.span,
            message,
            "remove that key, or write one service for each replica",
        ));
    }
    Ok(Some(Draft { service, references, network_mode }))
}

fn other_insertions(fields: Fields<'_>) -> Vec<Insertion> {
    const KEYS: &str = "configs container_name env_file extra_hosts group_add hostname image links \
                        networks secrets tmpfs user volumes working_dir";
    let hook_users = fields.one_or_many("post_start").iter().filter_map(|hook| hook.get("user"));
    KEYS.split(' ')
        .filter_map(|key| fields.get(key))
        .chain(hook_users)
        .flat_map(Node::all_insertions)
        .collect()
}

fn image(
    name: &Located<String>,
    fields: Fields<'_>,
    context: &Context<'_>,
) -> Result<Located<String>, Problem> {
    let is_built = fields.get("build").is_some();
    if is_built {
        context.report.ignore("`build`");
    }
    match fields.get("image").map(Node::string).transpose()? {
        Some(image) if !image.value.is_empty() => Ok(image),
        // `docker compose build` gives the image this name.
        _ if is_built => Ok(Located { value: format!("{}-{}", context.name, name.value), ..name.clone() }),
        _ => Err(Problem::new(
            &name.span,
            format!("the service `{}` has no image", name.value),
            "add `image: NAME`",
        )),
    }
}

/// One empty word clears the entry point (Docker Engine API, `Entrypoint` of a container's configuration).
fn entrypoint(node: &Node, report: &Report) -> Result<Located<Vec<String>>, Problem> {
    let mut words = words::read(node, report)?;
    if words.value == [""] {
        words.value.clear();
    }
    Ok(words)
}

/// The names of this machine's platform, the usual one first (`Normalize` in containerd's package `platforms`).
pub(crate) const PLATFORMS: [&str; 4] = if cfg!(target_arch = "aarch64") {
    ["linux/arm64", "linux/arm64/v8", "linux/aarch64", "arm64"]
} else {
    ["linux/amd64", "linux/amd64/v1", "linux/x86_64", "amd64"]
};

fn check_platform(node: &Node) -> Result<(), Problem> {
    match node.text()? {
        "" | "linux" => Ok(()),
        own if PLATFORMS.contains(&own) => Ok(()),
        other => Err(node.problem(
            format!("the platform `{other}` is not supported"),
            format!("use an image for `{}`", PLATFORMS[0]),
        )),
    }
}

fn replicas(fields: Fields<'_>, deploy: Option<Fields<'_>>) -> Result<Option<Located<u16>>, Problem> {
    let count =
        |node: &Node| Ok(node.locate(node.parse::<u16>("a count", "write a number from 0 to 65535")?));
    match (fields.read("scale", count), deploy.and_then(|deploy| deploy.read("replicas", count))) {
        (Some(scale), Some(replicas)) if scale.value != replicas.value => {
            Err(Problem::new(&scale.span, "`scale` and `deploy.replicas` differ", "remove one"))
        }
        (scale, replicas) => Ok(scale.or(replicas)),
    }
}

fn restart(node: &Node, report: &Report) -> Result<Restart, Problem> {
    match node.text()? {
        "" | "no" => Ok(Restart::No),
        "always" | "unless-stopped" => Ok(Restart::Always),
        "on-failure" => Ok(Restart::OnFailure),
        text if text.strip_prefix("on-failure:").is_some_and(|count| count.parse::<u32>().is_ok()) => {
            report.ignore("the count of `on-failure`");
            Ok(Restart::OnFailure)
        }
        _ => Err(node.expected("a restart policy", "write `no`, `on-failure`, `always` or `unless-stopped`")),
    }
}

fn restart_policy(node: &Node, report: &Report) -> Result<Restart, Problem> {
    const CONDITIONS: [(&str, Restart); 3] =
        [("none", Restart::No), ("on-failure", Restart::OnFailure), ("any", Restart::Always)];
    let fields = keys::RESTART_POLICY.open(node, report)?;
    // The default is `any` (Compose Deploy Specification, "restart_policy").
    fields.get("condition").map_or(Ok(Restart::Always), |node| node.choice(&CONDITIONS))
}

fn hook(node: &Node, report: &Report) -> Result<Located<Hook>, Problem> {
    let fields = keys::HOOK.open(node, report)?;
    let command = words::read(node.require("command")?, report)?;
    if command.value.is_empty() {
        return Err(Problem::new(
            &command.span,
            "the command is empty",
            "name a program, or remove the hook",
        ));
    }
    let hook = Hook { command: command.value, user: fields.string("user").map(|user| user.value) };
    Ok(Located { insertions: command.insertions, ..node.locate(hook) })
}

fn labels(fields: Fields<'_>) -> BTreeMap<String, Located<String>> {
    let mut labels = BTreeMap::new();
    for key in ["labels", "annotations"] {
        for (name, Located { value, span, origin, insertions }) in
            fields.read(key, Node::assignments).unwrap_or_default()
        {
            labels.insert(
                name.to_owned(),
                Located { value: value.unwrap_or_default().to_owned(), span, origin, insertions },
            );
        }
    }
    labels
}
