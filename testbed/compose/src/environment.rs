//! Combines a service's `env_file` and `environment`.

use std::collections::BTreeMap;

use crate::context::Context;
use crate::env_file::EnvFile;
use crate::keys::{self, Fields};
use crate::node::Node;
use crate::variables::Variables;
use crate::{Problem, mounts};

pub(crate) fn read(service: Fields<'_>, context: &Context<'_>) -> BTreeMap<String, String> {
    let outer = context.variables;
    let own = service.read("environment", |node| own_values(node, outer)).unwrap_or_default();
    // Compose lets an env file refer to `environment`.
    let lookup = |name: &str| (outer.lookup)(name).or_else(|| own.get(name)?.clone());
    let variables = Variables { lookup: &lookup, ..outer };
    let mut values = BTreeMap::new();
    for node in service.one_or_many("env_file") {
        context.report.check(read_file(node, context, variables, &mut values));
    }
    for (name, value) in own {
        match value {
            Some(value) => values.insert(name, value),
            // It wins even if it is undefined (Compose Specification, "env_file").
            None => values.remove(&name),
        };
    }
    values
}

fn own_values(node: &Node, variables: Variables<'_>) -> Result<BTreeMap<String, Option<String>>, Problem> {
    let mut values = BTreeMap::new();
    for (name, written) in node.assignments()? {
        let value = match written.value {
            Some(_) if name.is_empty() => {
                return Err(Problem::new(&written.span, "the variable has no name", "write `NAME=value`"));
            }
            Some(value) => Some(value.to_owned()),
            None => variables.get(name, &written.span)?,
        };
        values.insert(name.to_owned(), value);
    }
    Ok(values)
}

fn read_file(
    node: &Node,
    context: &Context<'_>,
    variables: Variables<'_>,
    values: &mut BTreeMap<String, String>,
) -> Result<(), Problem> {
    let mut name = node;
    let mut is_required = true;
    let mut is_raw = false;
    if node.is_mapping() {
        let fields = keys::ENV_FILE.open(node, context.report)?;
        name = node.require("path")?;
        is_required = fields.read("required", Node::boolean).unwrap_or(true);
        is_raw = fields.read("format", |format| format.choice(&[("raw", true)])).unwrap_or(false);
    }
    let path = context.folder.join(mounts::host_path(name.text()?, name, context)?);
    if !is_required && !path.exists() {
        return Ok(());
    }
    EnvFile { path: &path, span: &name.span, is_raw }.read(variables, values)
}
