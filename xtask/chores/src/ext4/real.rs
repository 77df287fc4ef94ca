//! Runs calls on the kernel's ext4.

use std::fs::{self, File};
use std::io::{self, IoSlice};
use std::os::fd::AsRawFd;
use std::time::Duration;

use rustix::fs::{FallocateFlags, fallocate};
use rustix::io::{ReadWriteFlags, pwritev2};
use sim::SyncScope;

use super::Files;
use super::calls::{Call, Wait};
use super::device::{Device, Scratch};

/// The files just before a power loss, and after it.
pub(super) struct Outcome {
    pub(super) before: Files,
    pub(super) after: Files,
}

pub(super) fn run(scratch: &Scratch, calls: &[Call]) -> io::Result<Outcome> {
    let device = scratch.mount(&scratch.empty)?;
    let mut files = Vec::new();
    for call in calls {
        execute(&device, &mut files, *call)?;
    }
    let copy = device.snapshot()?;
    Ok(Outcome { before: device.files()?, after: scratch.mount(&copy)?.files()? })
}

fn execute(device: &Device, files: &mut Vec<File>, call: Call) -> io::Result<()> {
    match call {
        Call::MakeFolder(path) => fs::create_dir(device.path(path))?,
        Call::Create(path) => files.push(File::create_new(device.path(path))?),
        Call::Write { file, offset, len, byte, syncs } => {
            let flags = if syncs { ReadWriteFlags::DSYNC } else { ReadWriteFlags::empty() };
            let bytes = vec![byte; len as usize];
            if pwritev2(&files[file], &[IoSlice::new(&bytes)], offset, flags)? < bytes.len() {
                return Err(io::ErrorKind::StorageFull.into());
            }
        }
        Call::Truncate { file, size } => files[file].set_len(size)?,
        Call::Allocate { file, offset, len, keeps_size } => {
            let flags = if keeps_size { FallocateFlags::KEEP_SIZE } else { FallocateFlags::empty() };
            fallocate(&files[file], flags, offset, len)?;
        }
        Call::Sync { file, scope: SyncScope::Data } => files[file].sync_data()?,
        Call::Sync { file, .. } => files[file].sync_all()?,
        Call::SyncFolder(path) => File::open(device.path(path))?.sync_all()?,
        Call::Close { file } => drop(File::open(format!("/proc/self/fd/{}", files[file].as_raw_fd()))?),
        Call::Rename { from, to } => fs::rename(device.path(from), device.path(to))?,
        Call::Link { from, to } => fs::hard_link(device.path(from), device.path(to))?,
        Call::Remove(path) => fs::remove_file(device.path(path))?,
        #[expect(clippy::disallowed_methods, reason = "the real kernel's timers need real time")]
        Call::Wait(wait) => std::thread::sleep(duration(wait)?),
    }
    Ok(())
}

/// Each pause is a little longer than the simulated one, because the machine may be busy.
fn duration(wait: Wait) -> io::Result<Duration> {
    Ok(match wait {
        Wait::Device => Duration::from_millis(150),
        Wait::Commit => Duration::from_secs(7),
        Wait::WriteBack => setting("dirty_expire")? + setting("dirty_writeback")? + duration(Wait::Commit)?,
    })
}

/// A period of the machine's write-back.
fn setting(name: &str) -> io::Result<Duration> {
    let text = fs::read_to_string(format!("/proc/sys/vm/{name}_centisecs"))?;
    let centiseconds: u64 = text.trim().parse().map_err(io::Error::other)?;
    Ok(Duration::from_millis(10 * centiseconds))
}
