//! The keys of each mapping: taken, ignored with a warning, or refused with a remedy.

use crate::node::{Node, Value};
use crate::report::Report;
use crate::{Located, Problem};

pub(crate) const FLATTEN_HELP: &str =
    "merge the files with `docker compose config > merged.yaml`, and pass that file";

/// The keys of one kind of mapping. Spaces separate the keys of a list.
pub(crate) struct Keys {
    /// Messages show it before a key.
    prefix: &'static str,
    taken: &'static str,
    /// These have no meaning in a simulation.
    ignored: &'static str,
    /// Ignoring these would test another system than the file describes. Each list has its remedy.
    refused: &'static [(&'static str, &'static str)],
}

pub(crate) const PROJECT: Keys = Keys {
    prefix: "",
    taken: "configs include name networks secrets services version volumes",
    ignored: "",
    refused: &[("models", "run the model as a service with an image")],
};

pub(crate) const SERVICE: Keys = Keys {
    prefix: "",
    taken: "annotations build command configs container_name cpus depends_on deploy entrypoint env_file \
        environment extends extra_hosts group_add healthcheck hostname image init labels links mem_limit \
        network_mode networks platform post_start profiles read_only restart scale secrets stdin_open \
        stop_grace_period stop_signal tmpfs tty user volumes working_dir",
    ignored: "attach blkio_config cap_add cap_drop cgroup cgroup_parent cpu_count cpu_percent cpu_period \
        cpu_quota cpu_rt_period cpu_rt_runtime cpu_shares cpuset develop dns dns_opt dns_search \
        expose logging mac_address mem_reservation mem_swappiness memswap_limit \
        oom_kill_disable oom_score_adj pids_limit ports privileged pull_policy pull_refresh_after \
        security_opt shm_size storage_opt sysctls ulimits",
    refused: &[
        ("external_links", "add the other host as a service, with `aliases` under `networks`"),
        ("volumes_from", "mount a named volume in both services"),
        ("pid ipc uts userns_mode", "remove it: each service is a machine of its own"),
        (
            "devices device_cgroup_rules gpus use_api_socket",
            "remove it: a simulated service cannot reach the host",
        ),
        ("runtime isolation provider credential_spec", "remove it: no container engine runs"),
        ("domainname", "write the full name in `hostname`"),
        ("label_file", "write the labels under `labels`"),
        ("pre_stop", "do this work when the program gets its `stop_signal`"),
    ],
};

pub(crate) const INCLUDE: Keys =
    Keys { prefix: "include.", taken: "env_file path project_directory", ignored: "", refused: &[] };

pub(crate) const EXTENDS: Keys =
    Keys { prefix: "extends.", taken: "file service", ignored: "", refused: &[] };

pub(crate) const DEPLOY: Keys = Keys {
    prefix: "deploy.",
    taken: "replicas resources restart_policy",
    ignored: "endpoint_mode labels mode placement rollback_config update_config",
    refused: &[],
};

pub(crate) const RESOURCES: Keys =
    Keys { prefix: "deploy.resources.", taken: "limits", ignored: "reservations", refused: &[] };

pub(crate) const RESOURCE_LIMITS: Keys =
    Keys { prefix: "deploy.resources.limits.", taken: "cpus memory", ignored: "pids", refused: &[] };

pub(crate) const RESTART_POLICY: Keys = Keys {
    prefix: "deploy.restart_policy.",
    taken: "condition",
    ignored: "delay max_attempts window",
    refused: &[],
};

pub(crate) const DEPENDENCY: Keys =
    Keys { prefix: "depends_on.", taken: "condition required", ignored: "restart", refused: &[] };

pub(crate) const ENV_FILE: Keys =
    Keys { prefix: "env_file.", taken: "format path required", ignored: "", refused: &[] };

pub(crate) const HEALTH_CHECK: Keys = Keys {
    prefix: "healthcheck.",
    taken: "disable interval retries start_period test timeout",
    ignored: "start_interval",
    refused: &[],
};

pub(crate) const HOOK: Keys = Keys {
    prefix: "post_start.",
    taken: "command user",
    ignored: "privileged",
    refused: &[("environment working_dir", "set it inside the command, with `sh -c '…'`")],
};

pub(crate) const MOUNT: Keys = Keys {
    prefix: "volumes.",
    taken: "read_only source target type volume",
    ignored: "bind consistency tmpfs",
    refused: &[],
};

pub(crate) const MOUNT_VOLUME: Keys = Keys {
    prefix: "volumes.volume.",
    taken: "",
    ignored: "labels nocopy",
    refused: &[("subpath", "mount the whole volume, or declare one for this folder")],
};

pub(crate) const VOLUME: Keys = Keys {
    prefix: "volumes.",
    taken: "",
    ignored: "driver external labels name",
    refused: &[("driver_opts", "remove it, or mount a folder of the host or a `tmpfs`")],
};

pub(crate) const FILE: Keys = Keys {
    prefix: "configs/secrets.",
    taken: "content environment external file",
    ignored: "labels name",
    refused: &[],
};

pub(crate) const FILE_MOUNT: Keys =
    Keys { prefix: "configs/secrets.", taken: "source target", ignored: "gid mode uid", refused: &[] };

pub(crate) const NETWORK: Keys = Keys {
    prefix: "networks.",
    taken: "external name",
    ignored: "attachable driver driver_opts enable_ipv4 enable_ipv6 internal ipam labels",
    refused: &[],
};

pub(crate) const ATTACHMENT: Keys = Keys {
    prefix: "networks.",
    taken: "aliases ipv4_address",
    ignored: "driver_opts gw_priority interface_name mac_address priority",
    refused: &[("ipv6_address link_local_ips", "use `ipv4_address`, or the service's name")],
};

impl Keys {
    /// Reports the keys of a mapping that are not taken, and gives access to the others.
    pub(crate) fn open<'a>(&self, node: &'a Node, report: &'a Report) -> Result<Fields<'a>, Problem> {
        for (key, _) in node.entries()? {
            if has(self.taken, &key.value) || key.value.starts_with("x-") {
                continue;
            }
            if has(self.ignored, &key.value) {
                report.ignore(format!("`{}{}`", self.prefix, key.value));
            } else if !report.is_full() {
                report.refuse(self.refusal(key, report));
            }
        }
        Ok(Fields { node, taken: self.taken, report })
    }

    /// A copy without other keys. Each use of a declaration searches its keys, so they must be few.
    pub(crate) fn taken_part(&self, node: &Node) -> Node {
        let Value::Mapping(entries) = &node.value else { return node.clone() };
        let taken = entries.iter().filter(|(key, _)| has(self.taken, &key.value));
        let entries = taken.map(|(key, value)| (key.clone(), self.taken_part(value))).collect();
        Node::new(Value::Mapping(entries), node.span.clone())
    }

    fn refusal(&self, key: &Located<String>, report: &Report) -> Problem {
        let name = &key.value;
        if let Some((_, help)) = self.refused.iter().find(|(list, _)| has(list, name)) {
            return Problem::new(&key.span, format!("`{name}` is not supported"), *help);
        }
        let known = self.taken.split_ascii_whitespace().chain(self.ignored.split_ascii_whitespace());
        let suggestion = report.suggest(name, known);
        let help =
            suggestion.as_deref().unwrap_or("check its indentation, remove it, or start its name with `x-`");
        Problem::new(&key.span, format!("unknown key `{name}`"), help)
    }
}

fn has(list: &str, key: &str) -> bool {
    list.split_ascii_whitespace().any(|known| known == key)
}

/// A mapping with checked keys. A bad value is reported, and then counts as absent.
#[derive(Clone, Copy)]
pub(crate) struct Fields<'a> {
    node: &'a Node,
    taken: &'static str,
    report: &'a Report,
}

impl<'a> Fields<'a> {
    pub(crate) fn get(self, key: &str) -> Option<&'a Node> {
        let node = self.node.get(key)?;
        assert!(self.taken.contains(key), "`{key}` is read, but not listed as taken");
        Some(node)
    }

    pub(crate) fn read<T>(self, key: &str, read: impl FnOnce(&'a Node) -> Result<T, Problem>) -> Option<T> {
        self.report.check(read(self.get(key)?))
    }

    /// Compose treats an empty string as absent. An unset variable gives one.
    pub(crate) fn string(self, key: &str) -> Option<Located<String>> {
        self.read(key, Node::string).filter(|text| !text.value.is_empty())
    }

    /// An absent key is false.
    pub(crate) fn flag(self, key: &str) -> bool {
        self.read(key, Node::boolean).unwrap_or(false)
    }

    pub(crate) fn list<T>(self, key: &str, read: impl Fn(&'a Node) -> Result<T, Problem>) -> Vec<T> {
        let items = self.read(key, Node::list).unwrap_or_default();
        items.iter().filter_map(|item| self.report.check(read(item))).collect()
    }

    pub(crate) fn one_or_many(self, key: &str) -> &'a [Node] {
        self.get(key).map(Node::one_or_many).unwrap_or_default()
    }
}
