//! The tables `[service.NAME]`: their keys, their checks, and the specs that they give.

use std::collections::BTreeSet;
use std::net::{IpAddr, Ipv4Addr};
use std::time::Duration;

use run::commands::Template;
use run::spec::{ExitPolicy, HookSpec, NodeCommands, Probe, ServiceSpec, SignalName, SparedPart, TestSpec};

use super::commands::NodeOverrides;
use super::containers::Container;
use super::decode::{Decode, OneOrMany, TextTable, TomlValue, WithSpan, mismatch, section};
use super::diagnostic::{ProblemList, nearest, suggest};
use super::names::{ReadyDependencies, RestartPolicies, Signals, ValidatedName};
use super::target::Endpoint;
use super::templates::TemplateReader;

type Text = WithSpan<String>;

/// A label of a host name has at most 63 characters (RFC 1035, section 2.3.4), and a replica's number takes some.
const NAME_BYTES_MAX: usize = 58;
/// `HOST_NAME_MAX` of gethostname(2).
const HOST_NAME_BYTES_MAX: usize = 64;
/// The text of a name of 255 octets (RFC 1035, section 2.3.4).
const DOMAIN_NAME_BYTES_MAX: usize = 253;
/// The limit of `cluster.nodes`, less the test's machine.
pub(super) const REPLICAS_MAX: u32 = 999;

section! {
    /// A service. Its name resolves to its replicas, which are `NAME-1`, `NAME-2` and so on.
    Service {
        /// The process of each replica. No shell reads it. A list gives its versions. With an image, it is optional and follows the entry point.
        "command" command: Option<WithSpan<OneOrMany>>,
        /// A ready dependency, which gives the keys that are left out. One of `mariadb`, `postgres` or `redis`.
        "use" ready_dependency: Option<WithSpan<ValidatedName<ReadyDependencies>>>,
        /// Whether you trust it, and test only what relies on it. Its disk then loses nothing, and its threads are not stalled.
        "dependency" is_dependency: bool = "false",
        /// TCP ports of `localhost` that lead to its first replica, on each machine that does not listen there itself.
        "local-ports" local_ports: Vec<WithSpan<u16>> = "[]",
        /// Replaces the entry point and the command of the image.
        "entrypoint" entrypoint: Option<Text>,
        /// Number of replicas.
        "replicas" replicas: WithSpan<u16> = "1",
        /// Commands that run once on each replica, on the empty disk.
        "setup" setup: Option<OneOrMany>,
        /// Further processes of each replica.
        "beside" beside: Option<OneOrMany>,
        /// Words that follow the command at a replica's first start.
        "first-flags" first_flags: Option<Text>,
        /// Environment variables of all its commands.
        "environment" environment: TextTable<Text> = "{}",
        /// Files to write on each replica, by their paths.
        "files" files: TextTable<Text> = "{}",
        /// The commands of single replicas, by their numbers.
        "replica" replica: TextTable<NodeOverrides> = "{}",
        /// Services that must be ready before this one first starts.
        "after" after: Option<OneOrMany>,
        /// Services that must have started before this one first starts.
        "after-start" after_start: Option<OneOrMany>,
        /// Commands that run in order after each start of a replica's machine.
        "post-start" post_start: Vec<Hook> = "[]",
        /// The host name of its replicas. By default each has its own.
        "hostname" hostname: Option<Text>,
        /// Further names that resolve to its replicas. With `{id}`, each replica has its own.
        "aliases" aliases: Option<OneOrMany>,
        /// The IPv4 address of its only replica.
        "address" address: Option<Text>,
        /// The service whose address and loopback it shares. Both have one replica.
        "network-of" network_of: Option<Text>,
        /// Defines the readiness check. By default a replica is ready once its process has stayed up for 100ms.
        "ready" ready: Option<WithSpan<Readiness>>,
        /// With `false`, the health check of its image is not the default of `ready`.
        "health-check" has_health_check: Option<WithSpan<bool>>,
        /// Commands that run on the first replica, when all replicas are ready for the first time.
        "once" once: Option<OneOrMany>,
        /// A further condition on each replica, which is tested after `once`.
        "healthy" healthy: Option<WithSpan<Readiness>>,
        /// A command that prints a replica's own data. After the load, all replicas must come to print the same.
        "state" state: Option<Text>,
        /// Time for a replica to meet both conditions, at the start and after the faults. It also bounds the checks of replicas.
        #[schemars(with = "String")]
        "ready-within" ready_within: Duration = "60s",
        /// Whether the process may exit with status 0.
        "exits" exits: bool = "false",
        /// When the process starts again after an exit. One of `no`, `on-failure` or `always`.
        "restart" restart: ValidatedName<RestartPolicies> = "no",
        /// The signal of a graceful stop. One of `TERM`, `INT` or `QUIT`.
        "stop-signal" stop_signal: ValidatedName<Signals> = "TERM",
        /// Time from that signal until the process is killed.
        #[schemars(with = "String")]
        "stop-timeout" stop_timeout: Duration = "10s",
        /// Whether no fault targets it. `machine` leaves only the faults of its network, and `network` all others.
        "spared" spared: Spared = "false",
        /// Whether its replicas hold the same data. Faults may then destroy that of a minority.
        "replicated" is_replicated: bool = "false",
        /// Whether the test runs its commands in /opt/antithesis/test/v1. By default if its image has that folder.
        "templates" has_templates: Option<WithSpan<bool>>,
        ..container: Container
    }

    /// A command that must succeed.
    Hook {
        /// The command.
        "command" command: Text,
        /// Its user in the image. By default the service's.
        "user" user: Option<Text>,
    }

    /// Conditions on a replica. All must hold.
    Readiness {
        /// A port on which it accepts connections.
        "port" port: Option<WithSpan<u16>>,
        /// A path on that port. An HTTP request for it must succeed.
        "path" path: Option<Text>,
        /// A regular expression for a line of its output.
        "output" output: Option<Text>,
        /// A command that must succeed on its machine.
        "command" command: Option<Text>,
        /// Whether its process must have exited with status 0. Such a job is spared from faults.
        "exit" exit: bool = "false",
        /// Time for one connection or command, by default 5s.
        #[schemars(with = "Option<String>")]
        "timeout" timeout: Option<Duration>,
    }
}

/// The faults that leave a service alone.
#[derive(Clone, Copy, Debug, schemars::JsonSchema)]
#[schemars(untagged)]
pub(crate) enum Spared {
    Whole(bool),
    Part(#[schemars(with = "String", regex(pattern = "^(machine|network)$"))] SparedPart),
}

impl Decode for Spared {
    fn decode(node: &TomlValue<'_>, problems: &mut ProblemList) -> Option<Self> {
        match (node.get_ref().as_bool(), node.get_ref().as_str()) {
            (Some(is_spared), _) => Some(Self::Whole(is_spared)),
            (_, Some("machine")) => Some(Self::Part(SparedPart::Machine)),
            (_, Some("network")) => Some(Self::Part(SparedPart::Network)),
            _ => mismatch(node, "true, false, \"machine\" or \"network\"", problems),
        }
    }
}

/// Orders the services as their file does, and reports the mistakes that concern several.
pub(super) fn arrange(services: &mut TextTable<Service>, problems: &mut ProblemList) {
    services.0.sort_by_key(|(name, _)| name.span.start);
    let names = Vec::from_iter(services.0.iter().map(|(name, _)| name.value.as_str()));
    let mut addresses = BTreeSet::new();
    let mut local_ports = BTreeSet::new();
    let mut total = 0;
    for (name, service) in &services.0 {
        if let Some(why) = refuse_name(&name.value, &names) {
            let message = format!("`{}` cannot name a service: {why}", name.value);
            problems.add_with_help::<()>(
                name.span.clone(),
                message,
                "choose a name such as `db` or `web-api`",
            );
        }
        if service.command.is_none() {
            // The table may be meant for a service of the Compose file.
            let others = names.iter().copied().filter(|other| *other != name.value);
            let guess =
                nearest(&name.value, others).map(|meant| format!("did you mean the service `{meant}`?"));
            problems.add_with_help::<()>(
                name.span.clone(),
                "`command` is missing",
                guess.as_deref().unwrap_or("give a `command` or an `image`"),
            );
        }
        for port in service.local_ports.iter().filter(|port| !local_ports.insert(port.value)) {
            let message = format!("port {} of localhost already leads to a service", port.value);
            problems.add_with_help::<()>(
                port.span.clone(),
                message,
                "set `local-ports = []` for one of the two",
            );
        }
        if let Some(address) = &service.address
            && (!addresses.insert(&address.value) || service.replicas.value > 1)
        {
            problems.add_with_help::<()>(
                address.span.clone(),
                "several machines would have this address",
                "leave it out, or give each a service and an address",
            );
        }
        if let Some(owner) = &service.network_of {
            check_network_owner(service, owner, services, problems);
        }
        total += u32::from(service.replicas.value);
        if service.replicas.value == 0 || total > REPLICAS_MAX {
            let message = format!("a service has at least one replica, and all have at most {REPLICAS_MAX}");
            problems.add::<()>(service.replicas.span.clone(), message);
        }
    }
    check_order(services, problems);
}

fn check_network_owner(
    sharer: &Service,
    name: &Text,
    services: &TextTable<Service>,
    problems: &mut ProblemList,
) {
    let (message, help) = match services.0.iter().find(|(known, _)| known.value == name.value) {
        None => {
            let names = services.0.iter().map(|(known, _)| known.value.as_str());
            (format!("there is no service `{}`", name.value), suggest(&name.value, names))
        }
        Some((_, owner)) if owner.network_of.is_some() => {
            (format!("`{}` has no network of its own", name.value), "name the service that has it".to_owned())
        }
        Some((_, owner)) if owner.replicas.value > 1 || sharer.replicas.value > 1 => (
            "services that share a network have one replica each".to_owned(),
            "give each pair services of its own".to_owned(),
        ),
        Some(_) => return,
    };
    problems.add_with_help::<()>(name.span.clone(), message, help);
}

pub(super) fn refuse_name(name: &str, services: &[&str]) -> Option<&'static str> {
    let is_letter =
        |letter: char| letter.is_ascii_lowercase() || letter.is_ascii_digit() || "-_".contains(letter);
    let is_replica = name
        .rsplit_once('-')
        .is_some_and(|(start, number)| number.parse::<u16>().is_ok() && services.contains(&start));
    if !name.starts_with(|letter: char| letter.is_ascii_lowercase()) || !name.chars().all(is_letter) {
        Some("a host name starts with a small letter, and goes on with those, digits, `-` and `_`")
    } else if name.len() > NAME_BYTES_MAX {
        Some("it is too long for a host name")
    } else if is_replica || Endpoint::parse(name).is_some() || [TestSpec::NAME, "localhost"].contains(&name) {
        Some("a machine has that name")
    } else {
        ["nodes", "others"].contains(&name).then_some("a placeholder has that name")
    }
}

/// Reports each entry of `after` that names no service, and the first that closes a cycle.
fn check_order(services: &TextTable<Service>, problems: &mut ProblemList) {
    let names = Vec::from_iter(services.0.iter().map(|(name, _)| name.value.as_str()));
    let after = |index: usize| {
        let Service { after, after_start, .. } = &services.0[index].1;
        after.iter().chain(after_start).flat_map(|list| &list.0)
    };
    let place = |name: &Text| names.iter().position(|known| *known == name.value);
    let mut waiting = Vec::from_iter(0..names.len());
    for unknown in waiting.iter().flat_map(|index| after(*index)).filter(|name| place(name).is_none()) {
        let help = suggest(&unknown.value, names.iter().copied());
        problems.add_with_help::<()>(
            unknown.span.clone(),
            format!("there is no service `{}`", unknown.value),
            help,
        );
    }
    let awaited = |index: usize, waiting: &[usize]| {
        after(index).find_map(|name| Some((name, place(name).filter(|other| waiting.contains(other))?)))
    };
    while let Some(free) = waiting.iter().position(|index| awaited(*index, &waiting).is_none()) {
        waiting.remove(free);
    }
    // Each service that is left waits for another one. So a walk along them comes back to one.
    let mut path = Vec::from_iter(waiting.first().copied());
    while let Some((entry, next)) = path.last().and_then(|index| awaited(*index, &waiting)) {
        if let Some(start) = path.iter().position(|index| *index == next) {
            let cycle = Vec::from_iter(path[start..].iter().chain([&next]).map(|index| names[*index]));
            let message = format!("the services wait for each other: {}", cycle.join(" after "));
            problems.add_with_help::<()>(entry.span.clone(), message, "leave one of these entries out");
            return;
        }
        path.push(next);
    }
}

impl TemplateReader<'_> {
    /// Converts a service. `shared` has the variables of all services.
    pub(super) fn service(&mut self, name: &str, given: &Service, shared: &NodeCommands) -> ServiceSpec {
        let Service { command, setup, beside, first_flags, environment, files, .. } = given.clone();
        let usual = NodeOverrides { command, setup, beside, first_flags, environment, files };
        let mut spec = ServiceSpec::default();
        spec.name = name.to_owned();
        spec.replicas = given.replicas.value;
        spec.usual = self.node(shared.clone(), &usual);
        for (key, overrides) in &given.replica.0 {
            match key.value.parse().ok().filter(|number| (1..=spec.replicas).contains(number)) {
                Some(number) => _ = spec.of_replicas.insert(number, self.node(spec.usual.clone(), overrides)),
                None => {
                    let help = format!("its replicas have the numbers 1 to {}", spec.replicas);
                    self.refuse(&key.span, format!("{name} has no replica `{}`", key.value), help);
                }
            }
        }
        spec.after = given.after.iter().flat_map(|list| &list.0).map(|name| name.value.clone()).collect();
        spec.ready = given.ready.as_ref().map(|given| self.probe(given)).unwrap_or_default();
        spec.once = self.optional_commands(given.once.as_ref());
        spec.healthy = given.healthy.as_ref().map(|given| self.probe(given)).unwrap_or_default();
        spec.state = given.state.as_ref().map(|command| self.command(command));
        spec.ready_within = given.ready_within;
        let is_job = spec.is_job();
        spec.on_exit = match given.restart.text {
            "always" => ExitPolicy::RestartAlways,
            "on-failure" => ExitPolicy::RestartOnFailure,
            _ if given.exits || is_job => ExitPolicy::MaySucceed,
            _ => ExitPolicy::Never,
        };
        let signal = SignalName::ALL.iter().find(|(name, _)| *name == given.stop_signal.text);
        spec.stop_signal = signal.expect("the signal was validated during decoding").1;
        spec.stop_timeout = given.stop_timeout;
        // A reboot would run a job again.
        spec.is_spared = is_job;
        match given.spared {
            Spared::Whole(is_spared) => spec.is_spared |= is_spared,
            Spared::Part(part) => spec.spared_part = Some(part),
        }
        spec.is_replicated = given.is_replicated;
        spec.is_dependency = given.is_dependency;
        spec.local_ports = given.local_ports.iter().map(|port| port.value).collect();
        spec.after_start =
            given.after_start.iter().flat_map(|list| &list.0).map(|name| name.value.clone()).collect();
        spec.post_start = given.post_start.iter().map(|hook| self.hook(hook)).collect();
        spec.hostname = given.hostname.as_ref().map(|name| self.host_name(name));
        spec.address = given.address.as_ref().and_then(|address| self.address(address));
        let aliases = given.aliases.iter().flat_map(|list| &list.0);
        spec.aliases = aliases.map(|name| self.alias(name, spec.address)).collect();
        spec.has_templates = given.has_templates.as_ref().is_some_and(|it| it.value);
        spec.container = self.container(&given.container, false);
        spec.user = self.user_on_host(&given.container);
        if let Some(ready) = &given.ready_dependency
            && spec.container.is_some()
        {
            let help = "`use` runs a program of this machine: for an image, write dependency = true";
            self.refuse(&ready.span, "the service has an image too", help);
        }
        if spec.container.is_none() {
            let users = given.post_start.iter().flat_map(|hook| &hook.user);
            let texts = given.entrypoint.iter().chain(users).map(|it| &it.span);
            let flags = given.has_templates.iter().chain(&given.has_health_check).map(|it| &it.span);
            self.refuse_without_image(texts.chain(flags).next());
        }
        spec
    }

    fn hook(&mut self, given: &Hook) -> HookSpec {
        let mut hook = HookSpec::default();
        hook.command = self.command(&given.command);
        hook.user = given.user.as_ref().map(|user| user.value.clone());
        hook
    }

    /// A resolver never looks an address up (getaddrinfo(3)), so such an alias could only repeat the service's own.
    fn alias(&mut self, given: &Text, own: Option<Ipv4Addr>) -> String {
        let help = match given.value.parse::<IpAddr>() {
            Ok(ip) if ip.is_loopback() => "each machine has its own loopback: connect to the service's name",
            Ok(ip) if own.is_none_or(|own| own != ip) => {
                "write it as `address`, or in Compose as `ipv4_address`"
            }
            _ => {
                self.domain_name(&Text { value: given.value.replace("{id}", "1"), ..given.clone() });
                return given.value.clone();
            }
        };
        self.refuse(&given.span, format!("an alias is a name, but `{}` is an address", given.value), help);
        given.value.clone()
    }

    fn host_name(&mut self, given: &Text) -> String {
        self.name_within(given, HOST_NAME_BYTES_MAX)
    }

    pub(super) fn domain_name(&mut self, given: &Text) -> String {
        self.name_within(given, DOMAIN_NAME_BYTES_MAX)
    }

    fn name_within(&mut self, given: &Text, bytes_max: usize) -> String {
        let is_letter = |letter: char| letter.is_ascii_alphanumeric() || "-_.".contains(letter);
        if !(1..=bytes_max).contains(&given.value.len()) || !given.value.chars().all(is_letter) {
            let help = format!("give up to {bytes_max} letters, digits, `-`, `_` and `.`");
            self.refuse(&given.span, format!("`{}` is no host name", given.value), help);
        }
        given.value.clone()
    }

    fn address(&mut self, given: &Text) -> Option<Ipv4Addr> {
        let is_special =
            |ip: &Ipv4Addr| ip.is_loopback() || ip.is_unspecified() || ip.is_multicast() || ip.is_broadcast();
        let address = given.value.parse().ok().filter(|ip| !is_special(ip));
        if address.is_none() {
            self.refuse(&given.span, "no machine can have this address", "give one such as 10.20.0.5");
        }
        address
    }

    pub(super) fn probe(&mut self, WithSpan { value: given, span }: &WithSpan<Readiness>) -> Probe {
        let mut probe = Probe::default();
        probe.port = given.port.as_ref().map(|port| port.value);
        probe.path = given.path.as_ref().map(|path| self.checked(path, Template::parse_with));
        probe.output = given.output.as_ref().map(|pattern| self.pattern(pattern));
        probe.command = given.command.as_ref().map(|command| self.command(command));
        probe.has_exited = given.exit;
        if probe == Probe::default() {
            self.refuse(span, "this names no condition", "give a `port`, a line of `output` or a `command`");
        }
        probe.timeout = given.timeout;
        if let Some(port) = given.port.as_ref().filter(|port| port.value == 0) {
            self.refuse(&port.span, "no server listens on port 0", "give a port from 1 to 65535");
        }
        if let Some(path) = &given.path
            && (given.port.is_none()
                || !path.value.starts_with('/')
                || path.value.contains(char::is_whitespace))
        {
            let help = "for example { port = 8000, path = \"/health\" }";
            self.refuse(&path.span, "a path needs a `port`, starts with `/` and has no spaces", help);
        }
        probe
    }
}
