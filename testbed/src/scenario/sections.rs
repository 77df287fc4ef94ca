//! The tables of a scenario file: every key, its type and its default.

use std::time::Duration;

use super::check_keys::Check;
use super::commands::{Client, NodeOverrides, Output};
use super::comparison::Compare;
use super::condition::{ClaimSchema, ConditionSchema};
use super::date::StartDate;
use super::decode::{OneOrMany, TextTable, WithSpan, section};
use super::fault_details::Operator;
use super::known::Known;
use super::latency::Latency;
use super::maelstrom::Maelstrom;
use super::mix::MixChoice;
use super::names::{
    AwaitedCalls, Compressions, DEFAULT_ENGINE, DiskProfiles, Engines, Faults, Kernels, KeyDistributions,
    LimitNames, NetProfiles, Persistences, ProgramListSchema, ProtocolNames, RegionPresets, Services,
    Submissions, ValidatedName, Workloads,
};
use super::options::ProtocolOptions;
use super::own_test::Test;
use super::parameters::FaultParameters;
use super::preload::Preload;
use super::rows::Row;
use super::scalar::{
    BitRate, ByteSize, Multiplier, Proportion, RandomizableField, RatePerSecond, RelativeWeight,
};
use super::services::{Readiness, Service};
use super::sql::Isolation;
use super::target::{PartitionGroups, TargetList, TargetSchema};
use crate::measure::Claim;
use crate::plan::{CommitMode, Predicate, Target};

section! {
    /// A cluster, its workloads, faults and checks.
    File {
        /// The scenario's name.
        "name" name: WithSpan<String>,
        /// A one-line description.
        "about" about: Option<String>,
        /// Labels for `sweep --tag`.
        "tags" tags: Vec<String> = "[]",
        /// The servers, clients and protocol.
        "cluster" cluster: Cluster = "{}",
        /// Named services, each with its own command. They replace `cluster.command`.
        "service" services: TextTable<Service> = "{}",
        /// How long the load waits for Antithesis's `setup_complete`. By default 5min for a harness, and else 0s.
        #[schemars(with = "Option<String>")]
        "setup-within" setup_within: Option<Duration>,
        /// Your own test of the services or the cluster.
        "test" test: Option<WithSpan<Test>>,
        /// Defines an administrative command, such as a failover, that Seedbed injects like a fault.
        "operator" operators: TextTable<Operator> = "{}",
        /// Storage engine settings.
        "engine" engine: Engine = "{}",
        /// Runs a transactional store over several replica groups, in place of the usual key-value store.
        "transactions" transactions: Option<WithSpan<Transactions>>,
        /// Adds a scheduler, which assigns each replica group of the transactional store to three servers.
        "placement" placement: Option<WithSpan<Placement>>,
        /// Settings for nodes that speak Maelstrom's protocol.
        "maelstrom" maelstrom: WithSpan<Maelstrom> = "{}",
        /// The network model.
        "net" net: Net = "{}",
        /// The disk model.
        "disk" disk: Disk = "{}",
        /// The clocks' date, skew and drift.
        "clock" clock: Clock = "{}",
        /// Sets the CPU time that messages cost. For Linux programs, it also sets each machine's cores and memory.
        "cpu" cpu: Cpu = "{}",
        /// Puts all nodes and clients on one shared machine. By default each has its own.
        "machine" machine: Option<WithSpan<Machine>>,
        /// The client workloads. By default there is one, with default settings.
        "workload" workloads: Vec<WithSpan<Workload>> = "[{}]",
        /// Faults triggered by time or state.
        "fault" faults: Vec<WithSpan<Fault>> = "[]",
        /// Randomly generated faults.
        "swarm" swarm: Option<WithSpan<Swarm>>,
        /// The fault limit. `survivable` stays within the failures that the protocol tolerates. `any` has no limit.
        "faults" limits: ValidatedName<LimitNames> = "survivable",
        /// Safety, liveness and coverage checks.
        "check" check: Check = "{}",
        /// Expectations on a run's measures.
        "expect" expectations: Vec<WithSpan<Expect>> = "[]",
        /// Accepted findings. Sweeps and hunts count them apart, and go on.
        "known" known: Vec<WithSpan<Known>> = "[]",
        /// Time and event limits of a run.
        "budget" budget: Budget = "{}",
        /// The comparison that `seedbed compare` makes without flags.
        "compare" compare: Compare = "{}",
        /// Named variants of the scenario. Each overrides some fields and runs as a separate scenario.
        "row" rows: Vec<Row> = "[]",
        ..imports: super::imports::Imports
    }

    /// An expectation on a measure. It covers a window of time.
    Expect {
        /// The expectation's name.
        "name" name: WithSpan<String>,
        /// The claim that must hold. Examples: `answered == 0`, `peer-messages / answered <= 12`.
        #[schemars(with = "ClaimSchema")]
        "that" that: Claim,
        /// Start of the measurement window.
        "from" from: RandomizableField<Duration> = "0s",
        /// End of the measurement window. By default the end of the run.
        "until" until: Option<RandomizableField<Duration>>,
    }

    /// The servers, clients and protocol.
    Cluster {
        /// Number of servers.
        "nodes" nodes: WithSpan<RandomizableField<u16>> = "5",
        /// Number of servers outside the initial group. They are the last servers, and a reconfiguration may add them.
        "spares" spares: WithSpan<RandomizableField<u16>> = "0",
        /// Number of non-voting members. They are the last members, and receive all data.
        "learners" learners: WithSpan<RandomizableField<u16>> = "0",
        /// Number of voters that keep no state. They are the last voters, and keep only a log.
        "witnesses" witnesses: WithSpan<RandomizableField<u16>> = "0",
        /// Number of clients.
        "clients" clients: WithSpan<RandomizableField<u16>> = "5",
        /// The replication protocol.
        "protocol" protocol: ValidatedName<ProtocolNames> = "raft",
        /// A program to run instead of a protocol. Give its registered name, or a list of names for its versions.
        #[expect(dead_code, reason = "it is taken for the protocol before the tree is decoded")]
        #[schemars(with = "Option<ProgramListSchema>")]
        "program" program: Option<ValidatedName<ProtocolNames>>,
        /// The storage engine.
        "engine" engine: RandomizableField<ValidatedName<Engines>> = DEFAULT_ENGINE,
        /// Options for the protocol. With a Linux program, each is a placeholder.
        "options" options: ProtocolOptions = "{}",
        /// The shortest silence after which a follower suspects its leader, from 3ms to 1h. Each protocol maps it to its
        /// own options, unless `options` sets those. By default each has its own time.
        "suspect-after" suspect_after: Option<WithSpan<RandomizableField<Duration>>>,
        /// The place of a protocol's first leader: a node, a named zone, `random` or `any`. Except with `any`, each seed
        /// renumbers the nodes to put it there. The default is `any`, and `random` in a comparison whose nodes differ.
        "first-leader" first_leader: Option<WithSpan<String>>,
        /// Whether a protocol without retries serves the requests that arrive during its first start. By default it
        /// does only in a comparison.
        "keep-first-requests" keeps_first_requests: Option<bool>,
        /// The key-value service: `kv`, or `multi` as on real servers. The default is `kv`.
        "service" service: Option<WithSpan<RandomizableField<ValidatedName<Services>>>>,
        /// The behaviour of sockets and writes. Either `simple` or `linux`. The default is `linux` for Linux programs and on tokio.
        "kernel" kernel: Option<WithSpan<ValidatedName<Kernels>>>,
        /// A Linux program to run instead of a protocol. No shell reads it. A list gives its versions.
        "command" command: Option<WithSpan<OneOrMany>>,
        /// Commands that run once on each node, on the empty disk.
        "setup" setup: Option<OneOrMany>,
        /// Whether all seeds share the files of one `setup`, and most share one slow start-up. Turn it off if those make random choices.
        "share-setup" share_setup: bool = "true",
        /// If given, the workload and the faults wait until each node passes this check, as they do for services.
        "ready" ready: Option<WithSpan<Readiness>>,
        /// A command that prints a node's own data. After the load, all nodes must come to print the same.
        "state" state: Option<WithSpan<String>>,
        /// Further processes of each node.
        "beside" beside: Option<OneOrMany>,
        /// Environment variables of all commands.
        "environment" environment: TextTable<WithSpan<String>> = "{}",
        /// Files to write on each node, by their paths.
        "files" files: TextTable<WithSpan<String>> = "{}",
        /// The commands of single nodes, by their names.
        "node" node: TextTable<NodeOverrides> = "{}",
        /// The command that installs a missing program. An error names it, and Seedbed never runs it.
        "install" install: Option<WithSpan<String>>,
        /// A system of `seedbed shelf`, as `NAME` or `NAME@VERSION`. Its programs come before the `PATH`, here and in services.
        "shelf" shelf: Option<WithSpan<String>>,
        /// Sets how clients talk to a Linux program. `speaks = "postgres"` also works with the built-in servers.
        "client" client: Option<WithSpan<Client>>,
        /// Patterns for the output of Linux programs.
        "output" output: Option<WithSpan<Output>>,
    }

    /// Storage engine settings.
    Engine {
        /// Memory for the memtable and the cache together, at least 2KiB. It sets `memtable` to half of it, and gives the
        /// cache all that the memtable does not take. Those two keys override it.
        "memory" memory: Option<WithSpan<RandomizableField<ByteSize>>>,
        /// Memtable size that triggers a flush. For a B-tree it is the log size, at least 16 pages. For a log-structured
        /// store it is the segment size. The default is 64KiB.
        "memtable" memtable: Option<WithSpan<RandomizableField<ByteSize>>>,
        /// Size of a B-tree page or an LSM block. It is a power of two from 512B to 32KiB. The default is 4KiB.
        "page" page: Option<WithSpan<RandomizableField<ByteSize>>>,
        /// Size of an LSM tree's base level. That is the first below level 0. The default is 8MiB.
        "level" level: Option<WithSpan<RandomizableField<ByteSize>>>,
        /// Memory for pages or blocks. The default is 8MiB for a B-tree and 1MiB for an LSM tree. A B-tree keeps at least 16
        /// pages.
        "cache" cache: Option<WithSpan<RandomizableField<ByteSize>>>,
        /// Entries applied between two flushes. Only flushed entries can leave the log. The default is 256.
        "flush-every" flush_every: Option<WithSpan<RandomizableField<u32>>>,
        /// Size of a segment of the server's journal, from 1KiB to 64MiB. The default is 256KiB.
        "journal" journal: Option<WithSpan<RandomizableField<ByteSize>>>,
        /// Size of a snapshot's chunk, at least 256B. From 16 chunks or 1MiB on, a snapshot is streamed. The default is 64KiB.
        "chunk" chunk: Option<WithSpan<RandomizableField<ByteSize>>>,
        /// How an LSM tree stores its blocks. Either `none` or `lz4`. Values are padded with dots, which compress well.
        "compression" compression: RandomizableField<ValidatedName<Compressions>> = "none",
        /// Bits per key in an LSM tree's Bloom filters, at most 43. With 0 it has none. The default is 10.
        "filter-bits" filter_bits: Option<WithSpan<RandomizableField<u32>>>,
        /// Whether each write adds random batches, scans, snapshots and checkpoints, which a model checks.
        "stress" stress: bool = "false",
    }

    /// A transactional store over several replica groups. Each shard is a replica group.
    Transactions {
        /// Initial number of key regions. Each has its own replica group.
        "shards" shards: WithSpan<RandomizableField<u32>> = "3",
        /// Number of initially empty replica groups. Regions may move to them.
        "spares" spares: RandomizableField<u32> = "1",
        /// The commit protocol. One of `optimistic`, `pessimistic`, `async-commit` or `one-phase`.
        "commit" commit: RandomizableField<CommitMode> = "optimistic",
        /// The isolation level. Either `snapshot` or `serializable`. SQL clients can also ask for `read-committed`.
        "isolation" isolation: WithSpan<RandomizableField<Isolation>> = "snapshot",
        /// Time until a lock expires. After a client has lost its locks, its next ones last up to ten times as long.
        "lock-ttl" lock_ttl: RandomizableField<Duration> = "500ms",
        /// Mean interval between region splits or moves. Off by default.
        "move-every" move_every: Option<WithSpan<RandomizableField<Duration>>>,
        /// Mean interval between rebalancing rounds. Each round moves data to even out the groups. Off by default.
        "balance-every" balance_every: Option<WithSpan<RandomizableField<Duration>>>,
        /// Key count above which a region splits. Requires `balance-every`.
        "split-above" split_above: Option<WithSpan<RandomizableField<u32>>>,
        /// Mean interval between garbage collections. Off by default.
        "collect-every" collect_every: Option<WithSpan<RandomizableField<Duration>>>,
        /// Share of transactions that clients abandon mid-commit, before the quiet tail.
        "leave" leave: RandomizableField<Proportion> = "0",
        /// Most keys in one request of a commit, one page of a scan, or one batch of an index build. 0 keeps the large defaults.
        "batch" batch: RandomizableField<u32> = "0",
        /// Share of writes to the store that take effect, and are then retried, given up or sent again later.
        "lost-answers" lost_answers: RandomizableField<Proportion> = "0",
    }

    /// A scheduler places each group on three of the servers, and each split founds a group.
    Placement {
        /// Interval of each server's heartbeats to the scheduler.
        "heartbeat" heartbeat: WithSpan<RandomizableField<Duration>> = "100ms",
        /// Silence after which a server's replicas are replaced. At least two heartbeats count.
        "down-after" down_after: RandomizableField<Duration> = "1s",
        /// Size of keys and values, with old versions, above which a region splits.
        "region-size" region_size: RandomizableField<ByteSize> = "1MiB",
    }

    /// The network model. Keys given here override the profile's.
    Net {
        /// The network preset.
        "profile" profile: ValidatedName<NetProfiles> = "lan",
        /// One-way delay of a message.
        "latency" latency: Option<WithSpan<Latency>>,
        /// Share of messages that are lost.
        "loss" loss: Option<RandomizableField<Proportion>>,
        /// Share of datagrams that arrive twice.
        "duplicate" duplicate: Option<RandomizableField<Proportion>>,
        /// Share of messages that are corrupted. A checksum detects the damage, and they are dropped.
        "corrupt" corrupt: Option<RandomizableField<Proportion>>,
        /// Share of messages delayed for reordering. Later messages can overtake them.
        "reorder" reorder: Option<RandomizableField<Proportion>>,
        /// Maximum extra delay of a reordered message.
        "reorder-by" reorder_by: RandomizableField<Duration> = "10ms",
        /// Bandwidth of each link. Unlimited by default.
        "bandwidth" bandwidth: Option<RandomizableField<BitRate>>,
        /// Queue size of each link. Applies only with `bandwidth`.
        "queue" queue: RandomizableField<ByteSize> = "256KiB",
        /// Spells of loss and delay on links. Off by default.
        "weather" weather: Option<Weather>,
        /// Groups of nearby nodes. Each unlisted node is in its own zone.
        #[schemars(with = "Option<Vec<Vec<TargetSchema>>>")]
        "zones" zones: Option<WithSpan<Vec<WithSpan<Vec<WithSpan<Target>>>>>>,
        /// The network preset between zones. Applies only with `zones`.
        "between-zones" between_zones: ValidatedName<NetProfiles> = "wan",
        /// A preset of named zones and their round trips. `aws` has five regions.
        "regions" regions: Option<WithSpan<ValidatedName<RegionPresets>>>,
        /// Round trips between named zones, as in `{ paris = { tokyo = "220ms" } }`. They override the preset's.
        #[schemars(with = "TextTable<TextTable<String>>")]
        "round-trips" round_trips: TextTable<TextTable<WithSpan<Duration>>> = "{}",
        /// The named zone of each node, from `n1` on. The list repeats. By default all zones in turn.
        "nodes-in" nodes_in: Option<WithSpan<Vec<WithSpan<String>>>>,
        /// The named zone of each client. The list repeats. By default that of the nodes.
        "clients-in" clients_in: Option<WithSpan<Vec<WithSpan<String>>>>,
    }

    /// Spells of loss and delay on links.
    Weather {
        /// Duration of one spell.
        "spell" spell: RandomizableField<Duration> = "500ms",
        /// Share of spells that are bad.
        "bad" bad: RandomizableField<Proportion> = "0.05",
        /// Extra message loss in a bad spell.
        "loss" loss: RandomizableField<Proportion> = "0.3",
        /// Latency multiplier in a bad spell.
        "slowdown" slowdown: RandomizableField<Multiplier> = "4",
    }

    /// The disk model. Keys given here override the profile's.
    Disk {
        /// The disk preset.
        "profile" profile: ValidatedName<DiskProfiles> = "nvme",
        /// Other presets for single nodes, as in `{ n3 = "hdd" }`.
        "nodes" nodes: TextTable<ValidatedName<DiskProfiles>> = "{}",
        /// Latency of an uncached 4 KiB read.
        "read" read: Option<WithSpan<Latency>>,
        /// Latency until a write is acknowledged.
        "write" write: Option<WithSpan<Latency>>,
        /// Latency of a data flush.
        "flush" flush: Option<WithSpan<Latency>>,
        /// Latency of a flush that includes metadata.
        "flush-metadata" flush_metadata: Option<WithSpan<Latency>>,
        /// Which unflushed changes may survive power loss. By default the profile's value, and `ext4-ordered` for Linux programs.
        /// Only Linux programs get all rules of ext4. For other nodes, that name means `posix-ordered`.
        "persistence" persistence: Option<RandomizableField<ValidatedName<Persistences>>>,
        /// Whether a file's sync also makes its name durable. ext4, XFS and Btrfs do that, but POSIX does not promise it.
        /// A Linux program's `ext4-ordered` does not need this key.
        "sync-covers-name" sync_covers_name: bool = "false",
        /// The device's atomic write size. It is a power of two, at most 4KiB. Below 512B, a power loss tears sectors.
        /// By default the profile's value.
        "torn-unit" torn_unit: Option<WithSpan<RandomizableField<ByteSize>>>,
        /// How I/O requests reach the device. They cost nothing, use one blocking system call each, or go through a
        /// ring.
        "submission" submission: ValidatedName<Submissions> = "free",
        /// Memory of each node's page cache, at least 64KiB. By default it has no limit, so reads are free.
        "page-cache" page_cache: Option<WithSpan<RandomizableField<ByteSize>>>,
        /// The most that a sequential reader fetches at once. Needs `page-cache`. The default is 128KiB.
        "read-ahead" read_ahead: Option<WithSpan<RandomizableField<ByteSize>>>,
        /// The contiguous part of a file on a hard disk, at least 4KiB. The default is 1MiB with `page-cache`, and else
        /// the whole file.
        "extent" extent: Option<WithSpan<RandomizableField<ByteSize>>>,
    }

    /// The clocks' date, skew and drift.
    Clock {
        /// Maximum initial clock offset. Each node's clock starts ahead by a random amount up to this.
        "skew" skew: RandomizableField<Duration> = "0s",
        /// Maximum clock drift in parts per million. It is drawn per node, fast or slow.
        "drift" drift: RandomizableField<u32> = "0",
        /// The date at which the clocks of programs start, such as `2027-01-05` or `2027-01-05T14:30:00Z`. By default in
        /// November 2023.
        "start" start: Option<StartDate>,
    }

    /// CPU cost of messages, and the size of a Linux program's machine.
    Cpu {
        /// CPU time per message sent or received.
        "per-message" per_message: RandomizableField<Duration> = "0s",
        /// CPU time per KiB sent or received.
        "per-kib" per_kib: RandomizableField<Duration> = "0s",
        /// Time that applying pauses after each entry or read. The server handles messages meanwhile, so applying can lag.
        "per-entry" per_entry: RandomizableField<Duration> = "0s",
        /// How much longer a Linux program's thread may sleep if it only polls, as Go's monitor does. That saves real time.
        "poll-slack" poll_slack: RandomizableField<Duration> = "10ms",
        /// The cores that a Linux program sees, from 1 to 256. The default is 1. Its threads still take turns.
        "cores" cores: Option<WithSpan<RandomizableField<u16>>>,
        /// The memory that the Linux programs of a node see and may use, from 64MiB to 1024GiB. The default is 4GiB.
        "memory" memory: Option<WithSpan<RandomizableField<ByteSize>>>,
    }

    /// A shared machine. Each cost is at most 1s.
    Machine {
        /// Number of cores.
        "cores" cores: WithSpan<RandomizableField<u16>> = "2",
        /// Delay until a sleeping core runs again. None by default.
        "wake-up" wake_up: Option<WithSpan<Latency>>,
        /// CPU time whenever a thread gets a core.
        "per-switch" per_switch: WithSpan<RandomizableField<Duration>> = "0s",
        /// CPU time per packet. Messages that leave together for one receiver share a packet.
        "per-packet" per_packet: WithSpan<RandomizableField<Duration>> = "0s",
        /// CPU time to apply a log entry or serve a read.
        "per-entry" per_entry: WithSpan<RandomizableField<Duration>> = "0s",
        /// CPU time per flush.
        "per-flush" per_flush: WithSpan<RandomizableField<Duration>> = "0s",
        /// CPU time per KiB of files written or allocated. Removing costs a quarter.
        "per-file-kib" per_file_kib: WithSpan<RandomizableField<Duration>> = "0s",
        /// Disk time per KiB flushed. All nodes queue for one disk.
        "per-flushed-kib" per_flushed_kib: WithSpan<RandomizableField<Duration>> = "0s",
        /// Multiplier of all CPU times in the slowest of 100 spells, from 1 to 100. A spell lasts 50ms.
        "slowdown" slowdown: WithSpan<RandomizableField<Multiplier>> = "1",
    }

    /// A client workload.
    Workload {
        /// The type of workload.
        "kind" kind: WithSpan<ValidatedName<Workloads>> = "kv",
        /// Operations per second, over all clients.
        "rate" rate: RandomizableField<RatePerSecond> = "250.0",
        /// Number of keys.
        "keys" keys: WithSpan<RandomizableField<u32>> = "5",
        /// Relative weights of the operations, or `ycsb-a` to `ycsb-f`. The default is { get = 0.4, put = 0.3,
        /// append = 0.1, cas = 0.1, delete = 0.05, scan = 0.05 }, as far as the protocol serves them.
        "mix" mix: Option<WithSpan<MixChoice>>,
        /// Which keys are popular. One of `uniform`, `zipfian` or `latest`. The default is `uniform`.
        "distribution" distribution: Option<WithSpan<ValidatedName<KeyDistributions>>>,
        /// Whether each `put` writes a new key. Off by default.
        "inserts" inserts: Option<WithSpan<bool>>,
        /// The most keys in a scan. By default a scan lies between two random keys.
        "scan-length" scan_length: Option<WithSpan<RandomizableField<u32>>>,
        /// With `true`, the clients write every key once before the run's time begins. A duration reserves that much of
        /// the run for it instead. Off by default.
        "preload" preload: WithSpan<Preload> = "false",
        /// Number of operations in which the data only grows. In as many more, all writes are deletes. With 0 it is off.
        "tide" tide: Option<WithSpan<RandomizableField<u32>>>,
        /// Number of writes after which a key gives way to a new one. With 0 keys stay. The default is 8 in SQL, and else 0.
        "writes-per-key" writes_per_key: Option<WithSpan<RandomizableField<u32>>>,
        /// Time until a client abandons an operation.
        "timeout" timeout: WithSpan<RandomizableField<Duration>> = "2s",
        /// Time until a client tries the next server. A range is drawn again for each attempt.
        "retry-after" retry_after: WithSpan<RandomizableField<Duration>> = "{ min = \"200ms\", max = \"300ms\" }",
        /// Minimum size of a written value.
        "value-size" value_size: WithSpan<RandomizableField<ByteSize>> = "8B",
        /// Number of operations per list transaction. A range is drawn again for each transaction.
        "actions" actions: WithSpan<RandomizableField<u32>> = "{ min = 1, max = 4 }",
        /// Share of reads among operations, transactions or their steps. Applies only to transactions and to Maelstrom's workloads.
        "reads" reads: RandomizableField<Proportion> = "0.5",
    }

    /// Relative weights of the operations.
    Mix {
        /// Weight of reads.
        "get" get: RandomizableField<RelativeWeight> = "0",
        /// Weight of writes.
        "put" put: RandomizableField<RelativeWeight> = "0",
        /// Weight of appends to a value.
        "append" append: RandomizableField<RelativeWeight> = "0",
        /// Weight of compare-and-sets.
        "cas" cas: RandomizableField<RelativeWeight> = "0",
        /// Weight of deletes.
        "delete" delete: RandomizableField<RelativeWeight> = "0",
        /// Weight of range scans.
        "scan" scan: RandomizableField<RelativeWeight> = "0",
        /// Weight of write-once writes. The first write to a key wins.
        "decide" decide: RandomizableField<RelativeWeight> = "0",
    }

    /// A fault to inject. It strikes `at` a time, `every` interval, or `when` a node reaches a state.
    Fault {
        /// The fault's name. By default its kind and its number among the unnamed faults of that kind.
        "name" name: Option<WithSpan<String>>,
        /// The type of fault.
        "kind" kind: WithSpan<ValidatedName<Faults>>,
        /// Whether the fault is injected. A row or `--set` can switch it.
        "enabled" enabled: bool = "true",
        /// Time at which the fault strikes. It is measured from the start of the run.
        "at" at: Option<WithSpan<RandomizableField<Duration>>>,
        /// Interval at which the fault repeats. It repeats until the quiet tail.
        "every" every: Option<WithSpan<RandomizableField<Duration>>>,
        /// Start of the first `every` interval. By default the start of the run.
        "from" from: Option<WithSpan<RandomizableField<Duration>>>,
        /// The system call of a command for which a timed fault then waits. Examples: `rename`, `sync-folder`, `rare`.
        "before" before: Option<WithSpan<ValidatedName<AwaitedCalls>>>,
        /// Whether a timed fault then waits for a durable step of a protocol's group. A rare step is as likely as others.
        "after-step" after_step: Option<WithSpan<bool>>,
        /// Node state that triggers the fault. Examples: `leader-elected`, `term >= 3 && leader == n1`.
        #[schemars(with = "Option<ConditionSchema>")]
        "when" when: Option<WithSpan<Predicate>>,
        /// Chance of striking each time `when` matches. The default is 1.
        "probability" probability: Option<WithSpan<RandomizableField<Proportion>>>,
        /// Maximum number of strikes with `when`. The default is 20.
        "at-most" at_most: Option<WithSpan<RandomizableField<u32>>>,
        /// The groups or shape of a partition. The default is `random-halves`.
        "groups" groups: Option<WithSpan<PartitionGroups>>,
        /// The nodes or clients that the fault strikes. A link fault strikes their links, by default all links. Other faults
        /// default to the node that matched `when`, or otherwise usually a random node. For a partition with a shape,
        /// it is the node at the centre.
        "target" target: Option<WithSpan<TargetList>>,
        /// The services among whose replicas the targets are drawn. By default all that are not spared.
        "among" among: Option<WithSpan<OneOrMany>>,
        /// The name of the table `operator` whose command it runs. By default the fault's own name.
        "operator" operator: Option<WithSpan<String>>,
        /// A pattern for the only paths in a command's `{data}` that it damages, such as `*.wal`.
        "files" files: Option<WithSpan<String>>,
        /// Duration of the fault.
        "for" lasts: Option<WithSpan<RandomizableField<Duration>>>,
        /// Downtime before the node restarts.
        "restart-after" restart_after: Option<WithSpan<RandomizableField<Duration>>>,
        ..parameters: FaultParameters
    }

    /// Randomly generated faults. Each seed turns each kind on or off, and draws every magnitude.
    Swarm {
        /// Fault kinds to draw from. By default all but `rollback`, `lost-file`, `redeliver` and `stall-kill`. Only
        /// services get graceful stops by default, and Linux programs get no `short-read`.
        "kinds" kinds: Option<Vec<WithSpan<ValidatedName<Faults>>>>,
        /// Further kinds, beside those of `kinds`.
        "more-kinds" more_kinds: Vec<WithSpan<ValidatedName<Faults>>> = "[]",
        /// Share of kinds enabled per seed.
        "on" on: WithSpan<RandomizableField<Proportion>> = "0.5",
        /// Interval between faults of one kind.
        "every" every: WithSpan<RandomizableField<Duration>> = "{ min = \"300ms\", max = \"3s\" }",
        /// Duration of each fault. Without this and `every`, a swarm of Linux programs is fitted, and has longer faults too.
        "for" lasts: WithSpan<RandomizableField<Duration>> = "{ min = \"50ms\", max = \"2s\" }",
        /// Maximum number of concurrent timed faults.
        "at-once" at_once: WithSpan<RandomizableField<u32>> = "3",
        /// Share of crashes, kills and disk errors that wait for a rare system call of a Linux program. In a fitted
        /// swarm, the default is 0.5.
        "before-calls" before_calls: WithSpan<RandomizableField<Proportion>> = "0",
        /// Share of crashes, kills, wipes, pauses and partitions that wait for a durable step of a protocol's group.
        "after-steps" after_steps: WithSpan<RandomizableField<Proportion>> = "0",
        /// Share of crashes and kills that strike all nodes, and of partitions that let several nodes lag.
        "several" several: RandomizableField<Proportion> = "0",
        /// Share of slowdowns that are extreme. Messages then arrive seconds late, or the leader alone gets very slow.
        "extreme" extreme: RandomizableField<Proportion> = "0",
        /// Share of the protocol's options drawn per seed. Options that `cluster.options` sets are not drawn.
        "options" options: RandomizableField<Proportion> = "0",
    }

    /// Time and event limits of a run.
    Budget {
        /// Simulated duration of a run. With services or a test it is that of the load, and the default is 10s. Without
        /// this key, a fitted swarm makes some runs longer.
        "time" time: WithSpan<RandomizableField<Duration>> = "60s",
        /// Maximum number of events. A run that needs more is inconclusive.
        "events" events: WithSpan<RandomizableField<u64>> = "5_000_000",
        /// Time after the preload that comparisons and summaries leave out. By default a quarter of the remaining run,
        /// but at most 1s.
        "warm-up" warm_up: Option<WithSpan<RandomizableField<Duration>>>,
    }

    /// A uniform distribution between two bounds.
    UniformLatency {
        /// The minimum delay.
        "min" min: RandomizableField<Duration>,
        /// The maximum delay.
        "max" max: RandomizableField<Duration>,
    }

    /// A log-normal distribution. It resembles measurements of real links.
    LogNormalLatency {
        /// The median delay.
        "median" median: RandomizableField<Duration>,
        /// The 99th percentile delay.
        "p99" p99: RandomizableField<Duration>,
    }
}

impl Mix {
    /// Each operation's weight, by its name.
    pub(crate) fn weights(&self) -> [(&'static str, &RandomizableField<RelativeWeight>); 7] {
        [
            ("get", &self.get),
            ("put", &self.put),
            ("append", &self.append),
            ("cas", &self.cas),
            ("delete", &self.delete),
            ("scan", &self.scan),
            ("decide", &self.decide),
        ]
    }
}
