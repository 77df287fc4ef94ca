//! Real ext4 on loop devices, over scratch files in memory.
//!
//! All mounts lie in a namespace of this process, and `mount -o loop` frees its device with the mount. So the kernel
//! cleans up even if the process is killed.

use std::fs::{self, File};
use std::io;
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};
use std::process::Command;

use nix::sched::{CloneFlags, unshare};
use rustix::fs::{SeekFrom, seek};
use rustix::io::Errno;
use tempfile::{NamedTempFile, TempDir, TempPath};

use super::Files;
use super::calls::BLOCK;
use crate::process::output;

/// On a small device, a machine with many cores turns delayed allocation off (`ext4_nonda_switch`).
const DEVICE_BYTES: u64 = 4 << 30;

/// The content of a device, as its parts other than holes, each with its offset.
#[derive(Default, PartialEq, Eq)]
pub(super) struct Snapshot(Vec<(u64, Vec<u8>)>);

impl Snapshot {
    fn read(path: &Path) -> io::Result<Self> {
        let file = File::open(path)?;
        let mut parts = Vec::new();
        let mut end = 0;
        loop {
            let start = match seek(&file, SeekFrom::Data(end)) {
                Err(Errno::NXIO) => return Ok(Self(parts)),
                start => start?,
            };
            end = seek(&file, SeekFrom::Hole(start))?;
            let mut bytes = vec![0; (end - start) as usize];
            file.read_exact_at(&mut bytes, start)?;
            parts.push((start, bytes));
        }
    }

    fn write(&self, path: &Path) -> io::Result<()> {
        let file = File::create(path)?;
        file.set_len(DEVICE_BYTES)?;
        self.0.iter().try_for_each(|(offset, bytes)| file.write_all_at(bytes, *offset))
    }
}

/// A mounted file system. Dropping it unmounts it, and removes its folder.
struct Mount(TempDir);

impl Mount {
    fn new(options: &[&str], source: &Path, folder: TempDir) -> io::Result<Self> {
        output(Command::new("mount").args(options).arg(source).arg(folder.path()))?;
        Ok(Self(folder))
    }
}

impl Drop for Mount {
    fn drop(&mut self) {
        // The kernel may release a loop device's file a little later than its mount.
        if let Err(error) = output(Command::new("umount").arg("--lazy").arg(self.0.path())) {
            eprintln!("ext4: {error}");
        }
    }
}

/// A folder in memory, so that the load on the host's disk does not delay the devices.
pub(super) struct Scratch {
    mount: Mount,
    pub(super) empty: Snapshot,
}

impl Scratch {
    pub(super) fn new() -> io::Result<Self> {
        unshare(CloneFlags::CLONE_NEWNS)
            .map_err(|error| io::Error::other(format!("mounting needs root: {error}")))?;
        output(Command::new("mount").args(["--make-rprivate", "/"]))?;
        let mount = Mount::new(&["-t", "tmpfs"], Path::new("tmpfs"), TempDir::new()?)?;
        let image = mount.0.path().join("empty");
        Snapshot::default().write(&image)?;
        let mut format = Command::new("mkfs.ext4");
        format.args(["-q", "-b", &BLOCK.to_string()]);
        // Small tables keep the copies small. Lazy ones would be written during a trial.
        format.args(["-N", "1024", "-O", "^resize_inode", "-E", "lazy_itable_init=0"]);
        output(format.arg(&image))?;
        Ok(Self { empty: Snapshot::read(&image)?, mount })
    }

    /// Mounts a new device with the default options. That replays its journal.
    pub(super) fn mount(&self, content: &Snapshot) -> io::Result<Device> {
        let folder = TempDir::new_in(self.mount.0.path())?;
        let image = NamedTempFile::new_in(self.mount.0.path())?.into_temp_path();
        content.write(&image)?;
        Ok(Device { mount: Mount::new(&["-t", "ext4", "-o", "loop"], &image, folder)?, image })
    }
}

/// A mounted ext4.
pub(super) struct Device {
    mount: Mount,
    image: TempPath,
}

impl Device {
    pub(super) fn path(&self, within: &str) -> PathBuf {
        self.mount.0.path().join(within)
    }

    /// The device at one moment. The kernel may still write while no call runs, so two copies in a row must agree.
    pub(super) fn snapshot(&self) -> io::Result<Snapshot> {
        loop {
            let copy = Snapshot::read(&self.image)?;
            if copy == Snapshot::read(&self.image)? {
                return Ok(copy);
            }
        }
    }

    pub(super) fn files(&self) -> io::Result<Files> {
        let mut files = Files::new();
        let mut prefixes = vec![String::new()];
        while let Some(prefix) = prefixes.pop() {
            for entry in fs::read_dir(self.path(&prefix))? {
                let entry = entry?;
                let path = format!("{prefix}{}", entry.file_name().display());
                if entry.file_type()?.is_dir() {
                    prefixes.push(format!("{path}/"));
                    files.insert(path, None);
                } else {
                    files.insert(path, Some(fs::read(entry.path())?));
                }
            }
        }
        files.remove("lost+found");
        Ok(files)
    }
}
