//! Gives each node of a run its image and its volumes.
//!
//! A volume is shared if it has several mounts, and one of them is writable. A file of the host that is mounted by
//! itself is never shared: each machine gets a copy. A `host` volume belongs to user 1000, and a missing path becomes
//! an empty folder.
//!
//! File locks, memory mappings and Unix sockets work between the machines of a shared volume. A crash releases a
//! machine's locks.
//!
//! A shared volume stays reachable during a partition.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use bundle::Host;
use contract::NodeId;
use process::{Container, MappedFiles, Mount, MountSource, Origin, SharedDisk, SharedVolume};
use program::Packet;
use sim::World;

use harness::spec::{CommandSpec, ContainerSpec, VolumeSource, VolumeSpec, WrittenVolume};

/// The containers of one run. They hold its shared volumes, which so outlive each crash.
///
/// Each of the `written` volumes that has a keeper lies on that node's disk.
pub(crate) fn of_run(
    commands: &CommandSpec,
    written: Vec<WrittenVolume>,
    world: &World<Packet>,
    mut mapped_of: impl FnMut(NodeId) -> MappedFiles,
) -> Result<BTreeMap<NodeId, Container>, String> {
    let mut nodes = Vec::new();
    for node in (1..=commands.fixed_nodes().unwrap_or(0)).map(NodeId) {
        let Some(spec) = commands.container(node) else { continue };
        let image = commands.host.image(&spec.digest);
        let image = image.map_err(|error| format!("the image {} cannot be read: {error}", spec.image))?;
        nodes.push(ImageNode { node, spec, image });
    }
    let disk = SharedDisk::default();
    let mut volumes = Volumes { commands, kept: Vec::new(), shared: Vec::new() };
    for WrittenVolume { source, keeper, .. } in written {
        let Some((node, target)) = keeper else { continue };
        let origin = origin_of_shared(&source, &commands.host, &nodes);
        let volume = disk.add_kept_volume(origin, world, node, target.as_ref(), mapped_of(node));
        volumes.kept.push((source, volume));
    }
    for source in commands.shared_volumes() {
        let volume = disk.add_volume(origin_of_shared(&source, &commands.host, &nodes));
        volumes.shared.push((source, volume));
    }
    Ok(nodes.iter().map(|it| (it.node, it.container(&volumes))).collect())
}

struct ImageNode<'a> {
    node: NodeId,
    spec: &'a ContainerSpec,
    image: Host,
}

impl ImageNode<'_> {
    fn container(&self, volumes: &Volumes<'_>) -> Container {
        let mount = |volume: &VolumeSpec| {
            Mount::new(
                volumes.source(volume, &self.image),
                Path::new("/").join(&volume.target),
                volume.is_read_only,
            )
        };
        let mut container = Container::new(self.image.clone());
        container.user.clone_from(&self.spec.user);
        container.groups.clone_from(&self.spec.groups);
        container.working_folder.push(&self.spec.working_folder);
        container.is_read_only = self.spec.is_read_only;
        container.has_init = self.spec.has_init;
        container.memory_limit = self.spec.memory_limit;
        container.cpu_limit = self.spec.cpu_limit;
        container.mounts =
            self.spec.volumes.iter().flat_map(|it| volumes.kept_within(it, self.spec)).collect();
        container.mounts.extend(self.spec.volumes.iter().map(mount));
        container
    }
}

/// Docker fills an empty volume from the image of each container that mounts it. So the first with files decides.
fn origin_of_shared(source: &VolumeSource, host: &Host, nodes: &[ImageNode<'_>]) -> Origin {
    if let VolumeSource::Host(path) = source {
        return Origin::new(host, path);
    }
    let folders = nodes.iter().flat_map(|node| {
        let mounts = node.spec.volumes.iter().filter(|volume| volume.source == *source);
        mounts.map(|volume| (&node.image, Path::new(&volume.target)))
    });
    let rank = |(image, path): &(&Host, &Path)| match image.resolve(path).and_then(|path| image.list(&path)) {
        Ok(entries) if !entries.is_empty() => 0,
        // An empty folder still has its owner.
        Ok(_) => 1,
        Err(_) => 2,
    };
    let (image, path) = folders.min_by_key(rank).expect("a shared volume has mounts");
    Origin::new(image, path)
}

struct Volumes<'a> {
    commands: &'a CommandSpec,
    /// Each lies within one of the shared ones, and takes its place there.
    kept: Vec<(VolumeSource, SharedVolume)>,
    shared: Vec<(VolumeSource, SharedVolume)>,
}

impl Volumes<'_> {
    /// The mounts through which a container sees the kept subfolders of one of its volumes.
    fn kept_within(&self, outer: &VolumeSpec, container: &ContainerSpec) -> Vec<Mount> {
        let source = self.commands.resolved_source(outer);
        let mut mounts = Vec::new();
        for (inner, volume) in self.kept.iter().filter(|(inner, _)| *inner != source) {
            let Some(subfolder) = source.path_to(inner) else { continue };
            let target = Path::new("/").join(&outer.target).join(subfolder);
            let covers_it = |other: &VolumeSpec| {
                other.target.len() > outer.target.len() && target.starts_with(&other.target)
            };
            if !container.volumes.iter().any(covers_it) {
                let source = MountSource::Shared { volume: volume.clone(), within: PathBuf::new() };
                mounts.push(Mount::new(source, target, outer.is_read_only));
            }
        }
        mounts
    }

    fn source(&self, volume: &VolumeSpec, image: &Host) -> MountSource {
        let source = self.commands.resolved_source(volume);
        let shared = self
            .kept
            .iter()
            .chain(&self.shared)
            .find_map(|(outer, volume)| Some((volume, outer.path_to(&source)?)));
        match (shared, &source) {
            (Some((volume, within)), _) => {
                MountSource::Shared { volume: volume.clone(), within: within.to_owned() }
            }
            (None, VolumeSource::Memory) => MountSource::Memory,
            (None, VolumeSource::Host(path)) => MountSource::Disk(Origin::new(&self.commands.host, path)),
            (None, _) => MountSource::Disk(Origin::new(image, volume.target.as_ref())),
        }
    }
}
