//! The typed content of a Compose file.

use std::collections::BTreeMap;
use std::fmt;
use std::net::Ipv4Addr;
use std::ops::Range;
use std::path::PathBuf;
use std::time::Duration;

use crate::{Insertion, Warning};

/// Bytes of the Compose file's text. Both ends lie between characters.
pub type Span = Range<usize>;

/// A value and its place.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct Located<T> {
    /// The value, with variables expanded.
    pub value: T,
    /// For a value from an alias or a merge, this lies at the anchor. For a value from another file, it lies at the
    /// path in `include` or `extends` that leads there.
    pub span: Span,
    /// The place of a value from another file.
    pub origin: Option<Origin>,
    /// The parts that come from variables, if the value is a command or has one.
    pub insertions: Vec<Insertion>,
}

/// A line of a file that `include` or `extends` names. It prints as `FILE:LINE`.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Origin {
    /// An absolute path.
    pub file: PathBuf,
    /// The first line is 1.
    pub line: usize,
}

impl fmt::Display for Origin {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(formatter, "{}:{}", self.file.display(), self.line)
    }
}

/// A whole Compose file.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct Project {
    /// `COMPOSE_PROJECT_NAME`, or else `name`, or else the folder's name. It has only `a-z`, `0-9`, `-` and `_`.
    pub name: String,
    /// The enabled services, in the file's order, after those of `include`. There is at least one.
    pub services: Vec<Service>,
    /// Parts of the file that may not work as its author expects.
    pub warnings: Vec<Warning>,
}

/// An entry of `services`. `None` keeps the setting of the image, or the default.
#[derive(Clone, Debug, Default)]
#[non_exhaustive]
pub struct Service {
    /// Its key.
    pub name: Located<String>,
    /// `image`. With only `build`, it is `PROJECT-SERVICE`.
    pub image: Located<String>,
    /// Whether it has `build`.
    pub is_built: bool,
    /// `entrypoint`, as arguments. An empty list clears the image's.
    pub entrypoint: Option<Located<Vec<String>>>,
    /// `command`, as arguments.
    pub command: Option<Located<Vec<String>>>,
    /// `environment`, on top of `env_file`.
    pub environment: BTreeMap<String, String>,
    /// The parts of those values that come from variables or env files.
    pub environment_insertions: BTreeMap<String, Vec<Insertion>>,
    /// The variables in its image, names, users and paths. Their ranges refer to the Compose file's own strings.
    pub other_insertions: Vec<Insertion>,
    /// `hostname`.
    pub hostname: Option<Located<String>>,
    /// Its other names, each once: `container_name`, its networks' `aliases`, and those in `links` to it.
    pub aliases: Vec<Located<String>>,
    /// `ipv4_address`. No other service has the same.
    pub address: Option<Located<Ipv4Addr>>,
    /// `user`: `USER` or `USER:GROUP`, as names or numbers.
    pub user: Option<Located<String>>,
    /// `group_add`, as names or numbers.
    pub groups: Vec<Located<String>>,
    /// `working_dir`.
    pub working_folder: Option<Located<String>>,
    /// `scale` or `deploy.replicas`. A service with 0 is left out of the project.
    pub replicas: Option<Located<u16>>,
    /// `volumes`, `tmpfs`, and the `configs` and `secrets` that have a `file`. Their targets differ.
    pub mounts: Vec<Located<Mount>>,
    /// The other `configs` and `secrets`. The insertions are those of the content.
    pub copied_files: Vec<Located<CopiedFile>>,
    /// `depends_on`, `links` and `network_mode`. They name services of the project, and form no cycle.
    pub dependencies: Vec<Dependency>,
    /// `healthcheck`.
    pub health_check: Option<Located<HealthCheck>>,
    /// `post_start`.
    pub post_start: Vec<Located<Hook>>,
    /// `deploy.restart_policy`, or else `restart`.
    pub restart: Restart,
    /// `stop_signal`, as written.
    pub stop_signal: Option<Located<String>>,
    /// `stop_grace_period`.
    pub stop_timeout: Option<Duration>,
    /// `annotations`, on top of `labels`.
    pub labels: BTreeMap<String, Located<String>>,
    /// `read_only`: whether writes outside its mounts fail.
    pub is_read_only: bool,
    /// `stdin_open` or `tty`: whether a read of standard input waits.
    pub is_stdin_open: bool,
    /// `init`: whether its first process only forwards signals and reaps orphans.
    pub has_init: bool,
    /// `extra_hosts`, without `host-gateway` and IPv6 addresses. A name may have several addresses.
    pub extra_hosts: Vec<Located<(String, Ipv4Addr)>>,
    /// The service whose network it shares, by `network_mode`. That service has a network of its own.
    ///
    /// `service:NAME` and `container:NAME` also add a dependency. All services with `host` share the network of
    /// the first of them, without a dependency.
    pub network_of: Option<Located<String>>,
    /// `mem_limit` or `deploy.resources.limits.memory`, in bytes. It is not 0.
    pub memory_limit: Option<u64>,
    /// `cpus` or `deploy.resources.limits.cpus`, in processors. It is finite and above 0.
    pub cpu_limit: Option<f64>,
    /// The names of its networks in Docker's DNS, such as `shop_default`. With `network_mode`, it has none.
    pub networks: Vec<String>,
    /// Whether it has `container_name`, which replaces the name `PROJECT-SERVICE-1`.
    pub has_container_name: bool,
}

/// A file or folder that covers a part of the image.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Mount {
    /// The origin of its content.
    pub source: MountSource,
    /// An absolute path below the container's root, without `.`, `..` or a final slash.
    pub target: String,
    /// Whether writes fail.
    pub is_read_only: bool,
}

/// A file that is written into a container before it starts.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct CopiedFile {
    /// A path like [`Mount::target`].
    pub target: String,
    /// Its text.
    pub content: String,
}

/// The origin of a mount's content.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum MountSource {
    /// A key of the top-level `volumes`. Services can share it.
    Volume(String),
    /// A volume of one container.
    Anonymous,
    /// A path that is absolute, or relative to the Compose file's folder. `~` is expanded. It need not exist.
    Host(PathBuf),
    /// A tmpfs.
    Memory,
}

/// A service that must be ready before another starts.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct Dependency {
    /// The name of the awaited service.
    pub service: Located<String>,
    /// The state to wait for.
    pub condition: Condition,
}

/// The state in which a dependency is ready.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Condition {
    /// Its program has started.
    Started,
    /// Its health check has passed.
    Healthy,
    /// Its program has exited with 0.
    Completed,
}

/// A command that tells whether a service is ready.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct HealthCheck {
    /// The arguments. Shell forms start with `/bin/sh -c`. `None` keeps the image's command.
    pub command: Option<Vec<String>>,
    /// Whether no check runs, not even the image's.
    pub is_disabled: bool,
    /// The longest time for one check.
    pub timeout: Duration,
    /// The longest time until the service is unhealthy: `start_period + retries × (interval + timeout)`, saturating.
    pub patience: Duration,
    /// `interval`. Here and below, `None` keeps the image's value, and stands for 0 too.
    pub interval: Option<Duration>,
    /// `start_period`.
    pub start_period: Option<Duration>,
    /// `timeout`, without a default.
    pub given_timeout: Option<Duration>,
    /// `retries`.
    pub retries: Option<u32>,
}

/// A command that runs in a container after its start.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct Hook {
    /// The arguments. There is at least one.
    pub command: Vec<String>,
    /// `None` means the service's user.
    pub user: Option<String>,
}

/// When a program that has exited starts again.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub enum Restart {
    /// Never.
    #[default]
    No,
    /// After a status other than 0.
    OnFailure,
    /// After any status. This includes `unless-stopped`.
    Always,
}
