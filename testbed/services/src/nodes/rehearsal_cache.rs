//! Keeps the latest [rehearsals](super::rehearsal) of this process. A rehearsal is deterministic, so a hit changes no run.

use std::collections::{BTreeMap, VecDeque};
use std::fs;
use std::os::unix::fs::MetadataExt;
use std::path::Path;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use contract::NodeId;
use sim::code::FunctionCoverage;

use super::rehearsal::{Rehearsal, spec_of_set_up};
use crate::model::Service;
use harness::report::limit::{Ask, Exceeded};
use harness::spec::RunSpec;

/// The limits of the cache. A scenario may draw other options for each seed. The latest entry stays at any size.
const ENTRIES_MAX: usize = 32;
/// The memory that the files of all cached set-ups may take together.
const BYTES_MAX: u64 = 512 << 20;

pub(crate) type Rehearsals = BTreeMap<NodeId, Arc<Rehearsal>>;

struct Entry {
    spec: RunSpec,
    rehearsals: Rehearsals,
    versions: Vec<Option<FileVersion>>,
    bytes: u64,
}

/// It changes when a file of the host is written or replaced (inode(7)).
#[derive(PartialEq)]
struct FileVersion {
    inode: u64,
    size: u64,
    changed: (i64, i64),
}

impl FileVersion {
    /// A folder has none: a sweep writes its own results into the scenario's folder.
    fn of(path: &Path) -> Option<Self> {
        let status = fs::metadata(path).ok().filter(fs::Metadata::is_file)?;
        Some(Self {
            inode: status.ino(),
            size: status.size(),
            changed: (status.ctime(), status.ctime_nsec()),
        })
    }

    fn all_of(rehearsals: &Rehearsals) -> Vec<Option<Self>> {
        rehearsals.values().flat_map(|it| &it.report.host_paths).map(|path| Self::of(path)).collect()
    }
}

/// The oldest entry comes first.
fn entries() -> MutexGuard<'static, VecDeque<Entry>> {
    static ENTRIES: Mutex<VecDeque<Entry>> = Mutex::new(VecDeque::new());
    ENTRIES.lock().unwrap_or_else(PoisonError::into_inner)
}

/// The rehearsal of each node that has a set-up.
pub(crate) fn of_run(
    spec: &RunSpec,
    functions: Option<&FunctionCoverage>,
    exceeded: &mut Ask<'_>,
) -> Result<Rehearsals, Exceeded> {
    let nodes = nodes_with_set_up(spec);
    if !spec.shares_set_up || nodes.is_empty() {
        return Ok(Rehearsals::new());
    }
    let spec = spec_of_set_up(spec);
    let is_current =
        |entry: &&Entry| entry.spec == spec && entry.versions == FileVersion::all_of(&entry.rehearsals);
    if let Some(entry) = entries().iter().find(is_current) {
        return Ok(entry.rehearsals.clone());
    }
    // Several threads may rehearse the same. Waiting for one of them would take as long.
    let mut rehearsals = Rehearsals::new();
    for node in nodes {
        rehearsals.insert(node, Arc::new(Rehearsal::run(&spec, node, functions.cloned(), exceeded)?));
    }
    if !rehearsals.values().any(|rehearsal| rehearsal.was_disturbed) {
        store(spec, rehearsals.clone());
    }
    Ok(rehearsals)
}

pub(crate) fn nodes_with_set_up(spec: &RunSpec) -> Vec<NodeId> {
    let services = spec.system.commands.as_deref().map(Service::all_of).unwrap_or_default();
    let service = |node: NodeId| services.iter().find(|service| service.replicas.contains(node));
    (1..=spec.world.nodes)
        .map(NodeId)
        .filter(|node| service(*node).is_some_and(Service::has_set_up))
        .collect()
}

fn store(spec: RunSpec, rehearsals: Rehearsals) {
    let bytes = rehearsals.values().flat_map(|it| &it.result).map(|it| it.snapshot.bytes()).sum();
    let versions = FileVersion::all_of(&rehearsals);
    let mut entries = entries();
    entries.retain(|entry| entry.spec != spec);
    entries.push_back(Entry { spec, rehearsals, versions, bytes });
    while entries.len() > ENTRIES_MAX
        || entries.len() > 1 && entries.iter().map(|it| it.bytes).sum::<u64>() > BYTES_MAX
    {
        entries.pop_front();
    }
}
