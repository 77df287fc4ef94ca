//! From a scenario and a seed to a run spec.
//!
//! Every choice has its own random stream. The key is the field's path and, for a repeated fault, the occurrence
//! number. Paths identify faults by name. Adding a fault or a draw therefore changes no other choice.

pub(crate) mod branch;
mod checks;
mod engine;
mod first_leader;
pub(crate) mod fit;
mod maelstrom;
pub(crate) mod node_fault;
pub(crate) mod schedule;
mod workloads;

use std::num::{NonZeroU16, NonZeroU32, NonZeroU64};
use std::time::Duration;

use contract::{Bug, Bugs, Membership, NodeId, Seed, Time};
use rand::Rng;
use rand::seq::IndexedRandom;
use rand_chacha::ChaCha8Rng;
use run::spec::{PlacementSpec, ServiceKind};
use sim::config::{
    self, Bandwidth, CpuConfig, DiskConfig, LinkRule, Machine, NetConfig, PageCache, WorldConfig,
};
use sim::rng::{Keys, Purpose};

use schedule::FaultPlanner;

use crate::plan::{Checks, Kind, Limits, Target, TransactionPlan, swarm_name};
use crate::plan::{Draw, Drawable};
use crate::registry;
use crate::scenario::latency::Latency;
use crate::scenario::scalar::{Proportion, RandomizableField};
use crate::scenario::sections::Cluster;
use crate::scenario::sql::{self, Isolation};
use crate::scenario::{Scenario, ScenarioError, calls};
use crate::spec::{FaultDetails, RunSpec, SystemSpec};

const PURPOSE: Purpose = Purpose::new("plan");
/// A runtime such as Go's runs one thread of the program for each core. With one core, a stall would stop them all.
pub(crate) const CORES_FOR_STALLS: NonZeroU16 = NonZeroU16::new(2).expect("two is not zero");

/// One seed in this many has a start-up of its own, so that a sweep still finds the races there.
const OWN_START_UP_EVERY: u64 = 8;
const SHARED_START_UP: Seed = Seed(0);

/// The random streams of one spec.
#[derive(Clone, Copy)]
pub(super) struct RandomStreams(Keys);

impl RandomStreams {
    pub(super) fn stream(self, path: &str, position: u64) -> ChaCha8Rng {
        let mut stream = self.0.stream(PURPOSE, hash(path));
        stream.set_stream(position);
        stream
    }

    pub(super) fn make<T: Drawable>(self, path: &str, draw: &Draw<T>) -> T {
        draw.draw(&mut self.stream(path, 0))
    }
}

/// FNV-1a.
pub(super) fn hash(text: &str) -> u64 {
    let (mut hash, mut bytes) = (0xcbf2_9ce4_8422_2325_u64, text.as_bytes());
    // This crate is not optimised, so an iterator would cost several calls for each byte.
    while let [byte, rest @ ..] = bytes {
        (hash, bytes) = ((hash ^ *byte as u64).wrapping_mul(0x0000_0100_0000_01b3), rest);
    }
    hash
}

impl Scenario {
    /// The run of one seed, with a bug planted if one is named. The same scenario, seed and bug always give the same
    /// spec. To place a first leader, it runs the protocol for a moment.
    ///
    /// # Errors
    /// If the protocol refuses the options that this seed draws.
    pub fn spec(&self, seed: Seed, bug: Option<Bug>) -> Result<RunSpec, ScenarioError> {
        self.spec_as_listed(seed, bug).map(|spec| self.with_first_leader(spec))
    }

    /// See [`RunSpec::start_up_seed`].
    fn start_up_seed(&self, seed: Seed) -> Option<Seed> {
        let commands = self.commands().filter(|commands| commands.awaits_servers())?;
        // Such a test draws its template and its first command during the start-up.
        let has_folder =
            commands.has_templates() || commands.test.as_ref().is_some_and(|it| it.folder.is_some());
        let is_shared =
            self.file.cluster.share_setup && !has_folder && !seed.0.is_multiple_of(OWN_START_UP_EVERY);
        is_shared.then_some(SHARED_START_UP)
    }

    fn shared_interfaces(&self) -> sim::config::InterfaceOwners {
        let node = |name: &str| self.commands()?.nodes_of(name)?.pop();
        let services = self.file.services.0.iter();
        services
            .filter_map(|(name, service)| node(&name.value).zip(node(&service.network_of.as_ref()?.value)))
            .collect()
    }

    /// The run of one seed, in which each node has the scenario's number.
    pub(crate) fn spec_as_listed(&self, seed: Seed, bug: Option<Bug>) -> Result<RunSpec, ScenarioError> {
        let file = &self.file;
        let choices = RandomStreams(Keys::new(seed));
        let cluster = &file.cluster;
        let nodes = choices.make("cluster.nodes", &cluster.nodes.value);
        let founders = founders(cluster, nodes, choices);
        let voters = founders.as_ref().map_or(usize::from(nodes), |founders| founders.voters.len());
        let options = cluster.options.draw(cluster.protocol.text, &|path: &str| choices.stream(path, 0));
        let mut system = SystemSpec::new(cluster.protocol.text, options);
        system.later_versions.clone_from(&self.later_versions);
        system.commands = self.commands().cloned().map(Box::new);
        if cluster
            .service
            .as_ref()
            .is_some_and(|it| choices.make("cluster.service", &it.value).text == "multi")
        {
            system.service = ServiceKind::Multi;
        }
        self.set_suspicion(&mut system, choices);
        registry::check_system(&system, Some(voters))
            .map_err(|message| self.error_at(&cluster.options.0.span, &message))?;
        self.vary(&mut system, voters, choices);
        let usual_time = choices.make("budget.time", &file.budget.time.value);
        let time =
            self.swarm.as_ref().map_or(usual_time, |swarm| fit::least_time(swarm, seed).max(usual_time));
        let until = Time::ZERO + time;
        let setup = registry::summary(&system);
        let liveness = self.adapted_liveness(self.liveness(choices), &system, setup.as_ref(), until);
        let tail = liveness.map_or(Duration::ZERO, |liveness| liveness.after_heal);
        let quiet_from = Time::ZERO + until.since(Time::ZERO + tail);
        let (net, clients) = (self.net(choices), choices.make("cluster.clients", &cluster.clients.value));
        let between = config::net_profile(file.net.between_zones.text)
            .expect("the profile name was validated during parsing");
        let between = NetConfig { latency: between.latency, ..net };
        let (zones, links) = match &self.geography {
            Some(geography) => (geography.zones(nodes), geography.links(nodes, clients, net)),
            None => (self.zones(), LinkRule::zones(&self.zones(), between)),
        };
        let transactions = self.transactions(choices);
        let isolation = self.isolation(choices);
        let promised = isolation.map_or("linearizable", Isolation::promises);
        let world = WorldConfig {
            seed,
            nodes,
            clients,
            net,
            links,
            disk: self.disk(file.disk.profile.text, choices),
            clock_skew: choices.make("clock.skew", &file.clock.skew),
            clock_drift_ppm: choices.make("clock.drift", &file.clock.drift),
            cpu: CpuConfig {
                per_message: choices.make("cpu.per-message", &file.cpu.per_message),
                // Converts nanoseconds per KiB to picoseconds per byte.
                ps_per_byte: choices.make("cpu.per-kib", &file.cpu.per_kib).as_nanos() as u64 * 1000 / 1024,
            },
            ..WorldConfig::default()
        };
        let checks = Checks {
            history: file.check.history.map_or(promised, |given| given.text).to_owned(),
            steps: choices.make("check.steps", &file.check.steps),
            monitors: self.monitors(),
            liveness,
            sometimes: self.sometimes(),
            stop_at_first: file.check.stop_at_first,
        };
        let mut spec = RunSpec::new(
            self.name(),
            system,
            self.engine(choices),
            world,
            self.workloads(choices),
            checks,
            until,
        );
        spec.bugs = Bugs(bug);
        spec.settings.machine = self.machine(choices);
        let expects_linux = self.commands().is_some() || setup.as_ref().is_some_and(|it| it.expects_linux);
        spec.settings.linux = cluster.kernel.as_ref().map_or(expects_linux, |it| it.value.text == "linux");
        spec.settings.message_batches = setup.as_ref().is_some_and(|setup| setup.on_tokio);
        spec.settings.resends_until_reset = spec.settings.linux;
        let runs_commands = self.commands().is_some() || setup.is_some_and(|setup| setup.command.is_some());
        if runs_commands {
            self.refuse_requests()?;
            spec.spares_set_up = true;
            spec.shares_set_up = cluster.share_setup;
            spec.takes_assertions = true;
            spec.extends_path = true;
            spec.settings.shared_interfaces = self.shared_interfaces();
            spec.settings.poll_slack =
                Some(choices.make("cpu.poll-slack", &file.cpu.poll_slack)).filter(|it| !it.is_zero());
            spec.settings.ext4 = self.persistence(choices) == Some(EXT4_ORDERED);
            spec.settings.keeps_volumes = self.commands().is_some_and(|it| it.containers().next().is_some());
            spec.settings.sparse_files = true;
            spec.settings.hashed_folders = true;
            spec.settings.redraws_at_branches = true;
            let cores = file.cpu.cores.as_ref().map(|given| choices.make("cpu.cores", &given.value));
            spec.settings.guest_cores = cores.and_then(NonZeroU16::new);
            let memory = file.cpu.memory.as_ref().map(|given| choices.make("cpu.memory", &given.value).0);
            spec.settings.guest_memory = memory.and_then(NonZeroU64::new);
        }
        spec.keeps_first_requests =
            cluster.keeps_first_requests == Some(true) && registry::lacks_retries(&spec.system.name);
        spec.settings.start_date = file.clock.start.map(|date| date.unix_seconds);
        spec.settings.sync_covers_name = file.disk.sync_covers_name;
        spec.settings.node_disks =
            self.places.disks.iter().map(|(node, profile)| (*node, self.disk(profile, choices))).collect();
        spec.settings.page_cache = self.page_cache(choices);
        spec.settings.extent_bytes = self.extent_bytes(choices);
        spec.settings.per_entry =
            Some(choices.make("cpu.per-entry", &file.cpu.per_entry)).filter(|it| !it.is_zero());
        spec.settings.old_datagrams = self.lists_fault(Kind::Redeliver)
            || self.swarm.as_ref().is_some_and(|swarm| swarm.kinds.contains(&Kind::Redeliver));
        spec.recovery = self.recovery(choices);
        spec.read_back = self.read_back(runs_commands);
        spec.all_nodes_serve = file.check.all_nodes_serve;
        spec.warm_up = file.budget.warm_up.as_ref().map(|given| choices.make("budget.warm-up", &given.value));
        spec.staleness =
            file.check.staleness.as_ref().map(|given| choices.make("check.staleness", &given.value));
        spec.transactions = transactions;
        spec.placement = self.placement(choices);
        if let Some(given) = &file.transactions {
            spec.lost_answers = choices.make("transactions.lost-answers", &given.value.lost_answers).0;
            spec.spares_quiet_tail = spec.transactions.as_ref().is_some_and(|plan| plan.leaves > 0.0);
            spec.batch_keys = NonZeroU32::new(choices.make("transactions.batch", &given.value.batch));
        }
        spec.sql = sql::spec(cluster, isolation);
        spec.key_accesses = self.key_accesses(spec.sql.is_some(), choices);
        spec.maelstrom = self.maelstrom(choices);
        spec.founders = founders;
        spec.limits = if file.limits.text == "any" { Limits::Any } else { Limits::Survivable };
        spec.zones = zones;
        for fault in self.faults.iter().filter(|fault| !fault.clients.is_empty()) {
            spec.client_targets.insert(fault.name.clone(), fault.clients.clone());
        }
        spec.fault_details.clone_from(&self.fault_details);
        spec.expectations = self.expectations(choices, until);
        spec.quiet_from = quiet_from;
        let stretch = time.as_nanos().div_ceil(usual_time.as_nanos()) as u64;
        spec.events = choices.make("budget.events", &file.budget.events.value).saturating_mul(stretch);
        let versions = registry::versions(&spec.system);
        let mut upgrades = self.faults.iter().filter(|fault| fault.action.kind == Kind::Upgrade);
        if let (1, Some(fault)) = (versions, upgrades.next()) {
            let message = "there is no version to which a node could be upgraded";
            return Err(self.error_at(&fault.span, message));
        }
        spec.schedule = FaultPlanner::new(&spec, choices).plan(&self.faults, self.swarm.as_ref());
        let new_addresses = self.swarm.as_ref().map_or(0.0, |swarm| swarm.new_addresses);
        if new_addresses > 0.0 && choices.stream("new-address", 0).random_bool(new_addresses) {
            let kills = spec.fault_details.entry(swarm_name(Kind::Kill)).or_default();
            kills.own_kind = Some(FaultDetails::NEW_ADDRESS.to_owned());
        }
        if spec.faults().any(|fault| fault.action.kind.stalls_threads()) {
            spec.settings.guest_cores.get_or_insert(CORES_FOR_STALLS);
        }
        spec.settings.bytecode_stalls =
            runs_commands && spec.faults().any(|it| it.action.kind == Kind::ThreadStall);
        // A hunt may add `bit-rot` to any seed of a swarm.
        spec.spares_recovery = self.swarm.is_some() || self.lists_fault(Kind::BitRot);
        // Listing files costs flushes, so a swarm does it only in the seeds that may lose one.
        spec.engine.lists_files = self.lists_fault(Kind::LostFile)
            || spec.faults().any(|fault| fault.action.kind == Kind::LostFile);
        spec.start_up_seed = self.start_up_seed(seed);
        Ok(spec)
    }

    /// An operator's request would count as fired, although no command hears of it.
    fn refuse_requests(&self) -> Result<(), ScenarioError> {
        let Some(fault) = self.faults.iter().find(|fault| fault.action.kind.is_request()) else {
            return Ok(());
        };
        let kind = fault.action.kind;
        let message = format!("a Linux program cannot receive `{kind}`; write it as a table [operator.NAME]");
        Err(self.error_at(&fault.span, &message))
    }

    fn lists_fault(&self, kind: Kind) -> bool {
        self.faults.iter().any(|fault| fault.action.kind == kind)
    }

    /// Draws a share of the options that the scenario leaves open. A value that conflicts with others is skipped.
    fn vary(&self, system: &mut SystemSpec, voters: usize, choices: RandomStreams) {
        let Some(swarm) = &self.file.swarm else { return };
        let (share, protocol) =
            (choices.make("swarm.options", &swarm.value.options).0, self.file.cluster.protocol.text);
        for (name, values) in
            registry::find(protocol).expect("the protocol name was validated during parsing").ranges
        {
            let rng = &mut choices.stream(&format!("swarm.options.{name}"), 0);
            if system.options.get(name).is_some() || !rng.random_bool(share) {
                continue;
            }
            let values: Vec<serde_json::Value> = serde_json::from_str(values).unwrap_or_else(|error| {
                panic!("the values listed for option {name} of {protocol} must be a JSON array: {error}")
            });
            let Some(value) = values.choose(rng) else { continue };
            let mut varied = system.clone();
            varied.options[name] = value.clone();
            if registry::check_system(&varied, Some(voters)).is_ok() {
                *system = varied;
            }
        }
    }

    /// Adds the options that stand for `cluster.suspect-after`, unless the scenario sets them.
    fn set_suspicion(&self, system: &mut SystemSpec, choices: RandomStreams) {
        let Some(given) = &self.file.cluster.suspect_after else { return };
        let protocol = registry::find(&system.name).expect("the protocol name was validated during parsing");
        let silence = choices.make("cluster.suspect-after", &given.value);
        for (name, value) in (protocol.options.suspecting_after)(silence) {
            if system.options.get(&name).is_none() {
                system.options[name] = value;
            }
        }
    }

    fn machine(&self, choices: RandomStreams) -> Option<Machine> {
        let given = &self.file.machine.as_ref()?.value;
        let mut machine = Machine::new(choices.make("machine.cores", &given.cores.value));
        let costs = [
            ("machine.per-switch", &given.per_switch, &mut machine.per_switch),
            ("machine.per-packet", &given.per_packet, &mut machine.per_packet),
            ("machine.per-entry", &given.per_entry, &mut machine.per_entry),
            ("machine.per-flush", &given.per_flush, &mut machine.per_flush),
            ("machine.per-file-kib", &given.per_file_kib, &mut machine.per_file_kib),
            ("machine.per-flushed-kib", &given.per_flushed_kib, &mut machine.per_flushed_kib),
        ];
        for (path, given, field) in costs {
            *field = choices.make(path, &given.value);
        }
        if let Some(given) = &given.wake_up {
            machine.wake_up = latency("machine.wake-up", &given.value, choices);
        }
        machine.slowdown = choices.make("machine.slowdown", &given.slowdown.value).0;
        Some(machine)
    }

    fn isolation(&self, choices: RandomStreams) -> Option<Isolation> {
        Some(choices.make("transactions.isolation", &self.file.transactions.as_ref()?.value.isolation.value))
    }

    fn transactions(&self, choices: RandomStreams) -> Option<TransactionPlan> {
        let given = &self.file.transactions.as_ref().filter(|_| !calls::has_own_model(&self.file))?.value;
        let workloads = self.workloads(choices);
        Some(TransactionPlan {
            shards: choices.make("transactions.shards", &given.shards.value),
            // With placement, each split founds its own group.
            spares: if self.file.placement.is_some() {
                0
            } else {
                choices.make("transactions.spares", &given.spares)
            },
            keys: workloads
                .iter()
                .map(|workload| workload.keys)
                .max()
                .expect("a validated scenario has at least one workload"),
            mode: choices.make("transactions.commit", &given.commit),
            isolation: self.isolation(choices)?.of_store(),
            lock_ttl: choices.make("transactions.lock-ttl", &given.lock_ttl),
            move_every: given
                .move_every
                .as_ref()
                .map(|every| choices.make("transactions.move-every", &every.value)),
            balance_every: given
                .balance_every
                .as_ref()
                .map(|every| choices.make("transactions.balance-every", &every.value)),
            split_above: given
                .split_above
                .as_ref()
                .map(|pairs| choices.make("transactions.split-above", &pairs.value).into()),
            collect_every: given
                .collect_every
                .as_ref()
                .map(|every| choices.make("transactions.collect-every", &every.value)),
            leaves: choices.make("transactions.leave", &given.leave).0,
        })
    }

    fn placement(&self, choices: RandomStreams) -> Option<PlacementSpec> {
        let given = &self.file.placement.as_ref()?.value;
        Some(PlacementSpec::new(
            choices.make("placement.heartbeat", &given.heartbeat.value),
            choices.make("placement.down-after", &given.down_after),
            choices.make("placement.region-size", &given.region_size).0,
        ))
    }

    fn net(&self, choices: RandomStreams) -> NetConfig {
        let net = &self.file.net;
        let mut config =
            config::net_profile(net.profile.text).expect("the profile name was validated during parsing");
        if let Some(given) = &net.latency {
            config.latency = latency("net.latency", &given.value, choices);
        }
        let shares: [(&str, &Option<RandomizableField<Proportion>>, &mut f64); 4] = [
            ("net.loss", &net.loss, &mut config.loss),
            ("net.duplicate", &net.duplicate, &mut config.duplicate),
            ("net.corrupt", &net.corrupt, &mut config.corrupt),
            ("net.reorder", &net.reorder, &mut config.reorder),
        ];
        for (path, given, field) in shares {
            if let Some(given) = given {
                *field = choices.make(path, given).0;
            }
        }
        if config.reorder > 0.0 {
            config.reorder_by = choices.make("net.reorder-by", &net.reorder_by);
        }
        config.bandwidth = net.bandwidth.as_ref().map(|bandwidth| Bandwidth {
            bytes_per_second: choices.make("net.bandwidth", bandwidth).0.max(1),
            queue_bytes: choices.make("net.queue", &net.queue).0,
        });
        config.weather = net.weather.as_ref().map(|weather| config::Weather {
            spell: whole_millis(choices.make("net.weather.spell", &weather.spell)),
            bad: choices.make("net.weather.bad", &weather.bad).0,
            loss: choices.make("net.weather.loss", &weather.loss).0,
            slowdown: choices.make("net.weather.slowdown", &weather.slowdown).0,
        });
        config
    }

    fn zones(&self) -> Vec<Vec<NodeId>> {
        let zones = self.file.net.zones.iter().flat_map(|zones| &zones.value);
        let node = |target: &Target| match target {
            Target::Node(node) => *node,
            // `check_zones` rejects a zone that lists a role such as `@leader` in place of a node such as `n1`.
            other => unreachable!("validation allows only nodes in a zone, but found {other}"),
        };
        zones.map(|zone| zone.value.iter().map(|at| node(&at.value)).collect()).collect()
    }

    fn page_cache(&self, choices: RandomStreams) -> Option<PageCache> {
        let disk = &self.file.disk;
        let mut cache = PageCache::new(choices.make("disk.page-cache", &disk.page_cache.as_ref()?.value).0);
        if let Some(given) = &disk.read_ahead {
            cache.read_ahead_bytes = choices.make("disk.read-ahead", &given.value).0;
        }
        Some(cache)
    }

    /// Once reads reach the disk, one large file must not be cheaper to read than many small ones.
    fn extent_bytes(&self, choices: RandomStreams) -> Option<NonZeroU64> {
        let disk = &self.file.disk;
        let given = disk.extent.as_ref().map(|given| choices.make("disk.extent", &given.value).0);
        NonZeroU64::new(given.or(disk.page_cache.as_ref().map(|_| 1 << 20))?)
    }

    fn disk(&self, profile: &str, choices: RandomStreams) -> DiskConfig {
        let disk = &self.file.disk;
        let mut config =
            config::disk_profile(profile).expect("the profile name was validated during parsing");
        let fields = [
            ("disk.read", &disk.read, &mut config.read),
            ("disk.write", &disk.write, &mut config.write),
            ("disk.flush", &disk.flush, &mut config.flush),
            ("disk.flush-metadata", &disk.flush_metadata, &mut config.flush_metadata),
        ];
        for (path, given, field) in fields {
            if let Some(given) = given {
                *field = latency(path, &given.value, choices);
            }
        }
        if let Some(given) = &disk.torn_unit {
            let unit = choices.make("disk.torn-unit", &given.value).0;
            config.torn_unit =
                u16::try_from(unit).expect("validation limits `disk.torn-unit` to 4KiB, which fits in u16");
        }
        let known = config::SUBMISSIONS.iter().find(|(name, _)| *name == disk.submission.text);
        config.submission = known.expect("`disk.submission` was validated during parsing").1;
        if let Some(name) = self.persistence(choices) {
            // These two differ only in a setting of the world.
            let name = if name == config::POSIX_ORDERED { EXT4_ORDERED } else { name };
            let known = config::PERSISTENCES.iter().find(|(known, _)| *known == name);
            config.persistence = known.expect("the persistence mode was validated during parsing").1;
        }
        config
    }

    /// The name of the disk's persistence, unless it is the profile's.
    fn persistence(&self, choices: RandomStreams) -> Option<&'static str> {
        match &self.file.disk.persistence {
            Some(given) => Some(choices.make("disk.persistence", given).text),
            None => self.commands().is_some().then_some(EXT4_ORDERED),
        }
    }
}

/// The persistence of commands. Most programs for Linux are written and tested on this file system.
const EXT4_ORDERED: &str = "ext4-ordered";

/// The initial membership. `None` means that all nodes are voters.
fn founders(cluster: &Cluster, nodes: u16, choices: RandomStreams) -> Option<Membership> {
    let make = |name: &str, draw: &Draw<u16>| choices.make(&format!("cluster.{name}"), draw);
    let spares = make("spares", &cluster.spares.value);
    let learners = make("learners", &cluster.learners.value);
    let witnesses = make("witnesses", &cluster.witnesses.value);
    if spares + learners + witnesses == 0 {
        return None;
    }
    let members = nodes - spares;
    let voters = members - learners;
    let nodes = |from: u16, to: u16| (from + 1..=to).map(NodeId).collect();
    Some(Membership {
        voters: nodes(0, voters),
        learners: nodes(voters, members),
        witnesses: nodes(voters - witnesses, voters),
        ..Membership::default()
    })
}

/// Spells begin at whole milliseconds.
fn whole_millis(spell: Duration) -> Duration {
    Duration::from_millis(
        u64::try_from(spell.as_millis()).expect("a validated duration in milliseconds fits in u64").max(1),
    )
}

fn latency(path: &str, given: &Latency, choices: RandomStreams) -> config::Latency {
    let make = |bound: &str, draw| choices.make(&format!("{path}.{bound}"), draw);
    match given {
        Latency::Constant(draw) => config::Latency::Constant(make("constant", draw)),
        Latency::Uniform(uniform) => {
            config::Latency::Uniform { min: make("min", &uniform.min), max: make("max", &uniform.max) }
        }
        Latency::LogNormal(log_normal) => config::Latency::LogNormal {
            median: make("median", &log_normal.median),
            p99: make("p99", &log_normal.p99),
        },
        Latency::Exponential(mean) => config::Latency::Exponential { mean: make("exponential", mean) },
        Latency::Table(table) => config::Latency::Table(*table),
    }
}
