//! Reads a service's `volumes` and `tmpfs`.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use crate::context::Context;
use crate::keys::{self, Fields};
use crate::node::Node;
use crate::report::Report;
use crate::{Located, Mount, MountSource, Problem, Service};

/// Options for SELinux, propagation, caching and a volume's first content.
const IGNORED_OPTIONS: [&str; 12] = [
    "z",
    "Z",
    "shared",
    "rshared",
    "slave",
    "rslave",
    "private",
    "rprivate",
    "cached",
    "delegated",
    "consistent",
    "nocopy",
];

type Outcome = Result<Located<Mount>, Problem>;

/// The result includes the mounts `of_configs`.
pub(crate) fn read(
    service: Fields<'_>,
    of_configs: Vec<Located<Mount>>,
    context: &Context<'_>,
) -> Vec<Located<Mount>> {
    let report = context.report;
    let volumes = service.list("volumes", |node| {
        if node.is_mapping() { long_form(node, context) } else { short_form(node, context) }
    });
    let mut mounts = last_of_each_target(volumes, |mount| &mount.value.target);
    let mut targets = BTreeSet::from_iter(mounts.iter().map(|mount| mount.value.target.clone()));
    let in_memory = service.one_or_many("tmpfs").iter().filter_map(|node| report.check(tmpfs(node, context)));
    for mount in in_memory.chain(of_configs) {
        let target = &mount.value.target;
        if !targets.insert(target.clone()) {
            report.refuse(Problem::new(
                &mount.span,
                format!("`{target}` is mounted twice"),
                "remove one mount",
            ));
        }
        mounts.push(mount);
    }
    mounts
}

pub(crate) fn warn_of_socket(service: &Service, report: &Report) {
    const SOCKET: &str = "docker.sock";
    let has_socket = |mount: &Located<Mount>| match &mount.value.source {
        MountSource::Host(path) => {
            let holds_socket = path == Path::new("/run") || path == Path::new("/var/run");
            holds_socket || path.ends_with(SOCKET) || Path::new(&mount.value.target).ends_with(SOCKET)
        }
        _ => false,
    };
    if service.mounts.iter().any(has_socket) {
        report.warn(
            format!("the service `{}` mounts Docker's socket", service.name.value),
            "no Docker runs in a simulation, so its requests will fail; leave the service out if it needs them",
        );
    }
}

/// Compose keeps the last of a list's mounts with one target (compose-go, `override/uncity.go`).
pub(crate) fn last_of_each_target<T>(mut mounts: Vec<T>, target_of: fn(&T) -> &String) -> Vec<T> {
    let mut targets = BTreeSet::new();
    mounts.reverse();
    mounts.retain(|mount| targets.insert(target_of(mount).clone()));
    mounts.reverse();
    mounts
}

fn short_form(node: &Node, context: &Context<'_>) -> Outcome {
    let parts: Vec<&str> = node.text()?.split(':').collect();
    let (source, target, options) = match parts[..] {
        [target] => return mount(node, MountSource::Anonymous, target, false),
        [source, target] if !source.is_empty() => (source, target, "rw"),
        [source, target, options] if !source.is_empty() => (source, target, options),
        _ => return Err(node.expected("a mount", "write `SOURCE:TARGET` or `SOURCE:TARGET:ro`")),
    };
    let mut is_read_only = false;
    for option in options.split(',') {
        match option {
            "ro" => is_read_only = true,
            "rw" => is_read_only = false,
            _ if IGNORED_OPTIONS.contains(&option) => {
                context.report.ignore(format!("the mount option `{option}`"))
            }
            _ => return Err(node.problem(format!("unknown mount option `{option}`"), "write `ro` or `rw`")),
        }
    }
    let source = if source.starts_with(['.', '/', '~']) {
        MountSource::Host(host_path(source, node, context)?)
    } else {
        volume(source, node, context)?
    };
    mount(node, source, target, is_read_only)
}

fn long_form(node: &Node, context: &Context<'_>) -> Outcome {
    let fields = keys::MOUNT.open(node, context.report)?;
    fields.read("volume", |options| keys::MOUNT_VOLUME.open(options, context.report));
    let kind = node.require("type")?;
    let source = match (kind.text()?, fields.string("source")) {
        ("volume", Some(name)) => volume(&name.value, node, context)?,
        ("volume", None) => MountSource::Anonymous,
        ("bind", Some(path)) => MountSource::Host(host_path(&path.value, node, context)?),
        ("bind", None) => {
            return Err(node.problem("`source` is missing", "name a file or folder of the host"));
        }
        ("tmpfs", _) => MountSource::Memory,
        _ => return Err(kind.expected("a supported type of mount", "write `volume`, `bind` or `tmpfs`")),
    };
    let is_read_only = fields.read("read_only", Node::boolean).unwrap_or(false);
    mount(node, source, node.require("target")?.text()?, is_read_only)
}

fn volume(name: &str, node: &Node, context: &Context<'_>) -> Result<MountSource, Problem> {
    if name.contains('/') {
        return Err(node.problem(
            format!("`{name}` is no name of a volume"),
            format!("write `./{name}` for a path of the host"),
        ));
    }
    context.volumes.find(name, &node.span)?;
    Ok(MountSource::Volume(name.to_owned()))
}

fn tmpfs(node: &Node, context: &Context<'_>) -> Outcome {
    let text = node.text()?;
    let (target, options) = text.split_once(':').unwrap_or((text, "rw"));
    if !matches!(options, "ro" | "rw") {
        context.report.ignore("options of `tmpfs`");
    }
    mount(node, MountSource::Memory, target, options.split(',').any(|option| option == "ro"))
}

fn mount(node: &Node, source: MountSource, target: &str, is_read_only: bool) -> Outcome {
    Ok(node.locate(Mount { source, target: target_path(node, target)?, is_read_only }))
}

/// The form that [`Mount::target`] has.
pub(crate) fn target_path(node: &Node, target: &str) -> Result<String, Problem> {
    let mut names = Vec::new();
    for name in target.split('/') {
        match name {
            "" | "." => {}
            ".." => drop(names.pop()),
            _ => names.push(name),
        }
    }
    if !target.starts_with('/') || names.is_empty() {
        return Err(node.problem(format!("cannot mount at `{target}`"), "write an absolute path below `/`"));
    }
    Ok(format!("/{}", names.join("/")))
}

/// Expands a leading `~`. A relative result starts at the main file's folder.
pub(crate) fn host_path(path: &str, node: &Node, context: &Context<'_>) -> Result<PathBuf, Problem> {
    let Some(rest) = path.strip_prefix('~') else {
        return Ok(context.files.resolve(path.as_ref(), &node.span));
    };
    match context.variables.get("HOME", &node.span)? {
        Some(home) if !home.is_empty() => Ok(PathBuf::from(home).join(rest.trim_start_matches('/'))),
        _ => Err(node.problem("`~` needs the variable `HOME`", "set it, or write the full path")),
    }
}
