//! Runs calls on the simulator's disk, with the settings that commands get.

use std::time::Duration;

use contract::{File, Fs, FsError, NodeId, OpenMode, Seed};
use futures::FutureExt;
use sim::{DiskEntry, Persistence, SimFile, SyncScope, World, WorldConfig, WorldSettings};

use super::Files;
use super::calls::{Call, Wait};

const NODE: NodeId = NodeId(1);

/// The simulated ext4, or a variant of it that is too kind.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Model {
    Ext4,
    WholeFileSyncs,
    SizesWaitForData,
}

impl Model {
    pub(super) const PLANTED: [Self; 2] = [Self::WholeFileSyncs, Self::SizesWaitForData];

    pub(super) fn text(self) -> &'static str {
        match self {
            Self::Ext4 => "ext4-ordered",
            Self::WholeFileSyncs => "planted: O_DSYNC syncs the whole file",
            Self::SizesWaitForData => "planted: every size waits for its data",
        }
    }
}

pub(super) struct SimulatedDisk {
    world: World<()>,
    model: Model,
    files: Vec<SimFile>,
}

impl SimulatedDisk {
    pub(super) fn after(calls: &[Call], model: Model, seed: u64) -> Self {
        let mut config = WorldConfig { seed: Seed(seed), nodes: 1, ..WorldConfig::default() };
        config.disk.persistence = Persistence::Ext4Ordered;
        let mut settings = WorldSettings::default();
        settings.linux = true;
        settings.sparse_files = true;
        // `posix-ordered` has that rule.
        settings.ext4 = model != Model::SizesWaitForData;
        let mut disk = Self { world: World::with_settings(&config, &settings), model, files: Vec::new() };
        for call in calls {
            let result = disk.execute(*call).now_or_never().expect("the ideal disk takes no time");
            result.expect("every drawn call is valid");
        }
        disk
    }

    async fn execute(&mut self, call: Call) -> Result<(), FsError> {
        let fs = self.world.fs(NODE);
        match call {
            Call::MakeFolder(path) => fs.create_dir(path).await?,
            Call::Create(path) => self.files.push(fs.open(path, OpenMode::Create).await?),
            Call::Write { file, offset, len, byte, syncs } => {
                let file = &self.files[file];
                file.write_at(offset, vec![byte; len as usize]).await.0?;
                if syncs && self.model == Model::WholeFileSyncs {
                    file.sync_data().await?;
                } else if syncs {
                    file.sync_range(offset..offset + len, SyncScope::Data).await?;
                }
            }
            Call::Truncate { file, size } => self.files[file].set_len(size).await?,
            Call::Allocate { file, offset, len, keeps_size } => {
                self.files[file].reserve(offset..offset + len, keeps_size).await?;
            }
            Call::Sync { file, scope } => self.files[file].sync_range(0..u64::MAX, scope).await?,
            Call::SyncFolder(path) => fs.sync_dir(path).await?,
            Call::Close { file } => self.files[file].close(),
            Call::Rename { from, to } => fs.rename(from, to).await?,
            Call::Link { from, to } => fs.link(from, to).await?,
            Call::Remove(path) => fs.remove(path).await?,
            Call::Wait(wait) => self.world.wait_until(self.world.now() + duration(wait)),
        }
        Ok(())
    }

    pub(super) fn files(&self) -> Files {
        files_of(&self.world)
    }

    /// Whether a power loss may leave exactly these files.
    pub(super) fn can_leave(&self, files: &Files) -> bool {
        let states = self.world.crash_states(NODE);
        states.find(files).is_some_and(|choices| files_in(states.image(&choices)) == *files)
    }

    /// Each number draws a power loss.
    pub(super) fn after_power_loss(&self, number: u64) -> Files {
        files_in(self.world.image_after_crash(NODE, number))
    }
}

fn duration(wait: Wait) -> Duration {
    match wait {
        Wait::Device => Duration::from_millis(100),
        Wait::Commit => Duration::from_millis(6100),
        Wait::WriteBack => Duration::from_secs(41),
    }
}

fn files_in(image: sim::Image) -> Files {
    let world = World::new(&WorldConfig { nodes: 1, ..WorldConfig::default() });
    world.put_disk(NODE, image);
    files_of(&world)
}

fn files_of(world: &World<()>) -> Files {
    let read = |entry: DiskEntry| (entry.path.to_string(), entry.file.map(|file| file.read(0, usize::MAX)));
    world.disk_entries(NODE).into_iter().map(read).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::ext4::calls;

    #[test]
    fn every_drawn_power_loss_is_a_crash_state() {
        for seed in 0..100 {
            let disk = SimulatedDisk::after(&calls::draw(seed), Model::Ext4, seed);
            let mut files = disk.after_power_loss(0);
            assert!(disk.can_leave(&files), "seed {seed}");
            if let Some(byte) = files.values_mut().flatten().flatten().last() {
                *byte = u8::MAX;
                assert!(!disk.can_leave(&files), "seed {seed}: no call writes that byte");
            }
        }
    }
}
