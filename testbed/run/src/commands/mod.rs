//! Runs unmodified Linux programs as nodes and clients.
//!
//! A command is a [program](crate::programs) that owns its node's processes. So faults, workloads, checks and shrinking
//! are those of any program. `supervised/` needs the feature `commands` and x86-64 Linux. The rest builds everywhere.

#[cfg_attr(not(supervises), path = "unavailable.rs")]
mod supervised;
mod template;

use contract::kv::Op;

pub use self::supervised::{HostFacts, check_pattern, examine_host, missing_program, run, run_with_setup};
pub use self::template::{NODE_PLACEHOLDERS, Template, TemplateError};
use crate::spec::{ClientProtocol, ClientSpec, CommandSpec};

/// The [name](crate::spec::SystemSpec::name) of a system of commands.
pub const SYSTEM_NAME: &str = "command";
/// The further placeholders of an HTTP request.
pub const REQUEST_PLACEHOLDERS: [&str; 3] = ["key", "value", "expected"];

/// Why this build cannot run commands. `None` if it can.
pub const UNAVAILABLE: Option<&str> = if cfg!(supervises) {
    None
} else if cfg!(feature = "commands") {
    Some("commands run only on x86-64 Linux")
} else {
    Some("this build lacks the feature `commands`")
};

/// The placeholders of every template beside [`NODE_PLACEHOLDERS`]: two folders, and the keys of `cluster.options`.
pub fn placeholders<'a>(options: impl IntoIterator<Item = &'a String>) -> Vec<&'a str> {
    ["data", "here"].into_iter().chain(options.into_iter().map(String::as_str)).collect()
}

/// The operations that a client can perform, and those among them that a workload uses unless it has a mix.
pub fn operations(client: &ClientSpec) -> (Vec<&'static str>, Vec<&'static str>) {
    match client.speaks {
        // Not every server that speaks Redis's protocol has `WATCH`.
        ClientProtocol::Redis => {
            (vec!["get", "put", "append", "cas", "delete"], vec!["get", "put", "append", "delete"])
        }
        ClientProtocol::Lines | ClientProtocol::Postgres | ClientProtocol::Maelstrom => {
            (Op::NAMES.to_vec(), vec!["get", "put"])
        }
        ClientProtocol::Http => {
            let given =
                Vec::from_iter(Op::NAMES.into_iter().filter(|name| client.requests.contains_key(*name)));
            (given.clone(), given)
        }
    }
}

/// Checks commands that did not come from a scenario, such as those of a replay.
///
/// # Errors
/// The first mistake, or [`UNAVAILABLE`].
pub fn check(commands: &CommandSpec, options: &serde_json::Value) -> Result<(), String> {
    UNAVAILABLE.map_or(Ok(()), Err)?;
    let CommandSpec { client, output, .. } = commands;
    if [&commands.usual].into_iter().chain(commands.of_nodes.values()).any(|node| node.versions.is_empty()) {
        return Err("a node has no command".to_owned());
    }
    let known = placeholders(options.as_object().into_iter().flat_map(|options| options.keys()));
    let of_requests = [&known[..], &REQUEST_PLACEHOLDERS].concat();
    let texts =
        commands.variables_and_files().flat_map(|(name, text)| [name, text]).chain(client.headers.values());
    let requests = client.requests.values().flat_map(|request| [&request.request, &request.body]);
    let parsed = commands.commands().map(|text| Template::parse_command(text, &known));
    let parsed = parsed.chain(texts.map(|text| Template::parse(text, &known)));
    let mut parsed = parsed.chain(requests.map(|text| Template::parse(text, &of_requests)));
    parsed.try_for_each(|template| template.map(drop).map_err(|error| error.to_string()))?;
    let patterns = output.leader.iter().chain(&output.follower).chain(&output.fail);
    patterns.chain(output.sometimes.values()).try_for_each(|pattern| check_pattern(pattern))
}
