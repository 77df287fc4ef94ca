//! Reads a service's `configs` and `secrets`.
//!
//! Compose mounts one that has a `file`, and copies any other into the container (its `pkg/compose/secrets.go`).

use crate::context::{Context, Section};
use crate::insertion::Expansion;
use crate::keys::{self, Fields};
use crate::mounts::{self, host_path};
use crate::node::Node;
use crate::{CopiedFile, Located, Mount, MountSource, Problem};

const SOURCES: [&str; 3] = ["file", "content", "environment"];
const FILE_REMEDY: &str = "save the content in a file, and name it with `file`";

/// The configs and the secrets of a service.
#[derive(Default)]
pub(crate) struct Configs {
    pub(crate) mounts: Vec<Located<Mount>>,
    pub(crate) copies: Vec<Located<CopiedFile>>,
}

enum Source {
    Host(MountSource),
    Text(Expansion),
}

pub(crate) fn read(service: Fields<'_>, context: &Context<'_>) -> Configs {
    let mut configs = Configs::default();
    // The default folders are from the Compose Specification, "configs" and "secrets".
    for (key, section, folder) in
        [("configs", &context.configs, ""), ("secrets", &context.secrets, "/run/secrets")]
    {
        let entries = service.list(key, |node| entry(node, section, folder, context));
        for (target, source) in mounts::last_of_each_target(entries, |(target, _)| &target.value) {
            let Located { value: target, span, origin, .. } = target;
            match source {
                Source::Host(source) => {
                    let value = Mount { source, target, is_read_only: true };
                    configs.mounts.push(Located { value, span, origin, insertions: Vec::new() });
                }
                Source::Text(Expansion { text: content, insertions }) => {
                    configs.copies.push(Located {
                        value: CopiedFile { target, content },
                        span,
                        origin,
                        insertions,
                    });
                }
            }
        }
    }
    if let Some(copy) = configs.copies.first()
        && service.flag("read_only")
    {
        let message = format!("`{}` cannot be written in a read-only service", copy.value.target);
        context.report.refuse(Problem::new(&copy.span, message, FILE_REMEDY));
    }
    configs
}

/// Returns the target and the source. A relative target lies in `folder`.
fn entry(
    node: &Node,
    section: &Section<'_>,
    folder: &str,
    context: &Context<'_>,
) -> Result<(Located<String>, Source), Problem> {
    let mut name = node;
    if node.is_mapping() {
        keys::FILE_MOUNT.open(node, context.report)?;
        name = node.require("source")?;
    }
    let source = source(section.find(name.text()?, &name.span)?, context)?;
    let target = match node.get("target").unwrap_or(name).text()? {
        target if target.starts_with('/') => mounts::target_path(node, target)?,
        target => mounts::target_path(node, &format!("{folder}/{target}"))?,
    };
    Ok((node.locate(target), source))
}

fn source(declaration: &Node, context: &Context<'_>) -> Result<Source, Problem> {
    if let Some(external) = declaration.get("external") {
        return Err(external.problem("`external` is not supported", FILE_REMEDY));
    }
    let given = Vec::from_iter(SOURCES.iter().filter_map(|key| Some((*key, declaration.get(key)?))));
    let [(key, node)] = given[..] else {
        return Err(
            declaration.problem("it needs exactly one source", "give `file`, `content` or `environment`")
        );
    };
    let text = node.text()?;
    context.variables.charge(text.len(), &node.span)?;
    match key {
        "file" => Ok(Source::Host(MountSource::Host(host_path(text, node, context)?))),
        "content" => {
            Ok(Source::Text(Expansion { text: text.to_owned(), insertions: node.insertions.clone() }))
        }
        _ => context.with_variables_at(&node.span, |variables| match variables.get(text, &node.span)? {
            Some(value) => Ok(Source::Text(variables.inserted(text, value))),
            None => {
                Err(node.problem(format!("the variable `{text}` is not set"), "set it, or add it to `.env`"))
            }
        }),
    }
}
