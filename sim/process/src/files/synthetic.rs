//! Made-up files. The host's own would describe the host, and differ between runs.

use std::cell::RefCell;
use std::fs::{self, File};
use std::path::{Path, PathBuf};

use nix::errno::Errno;
use program::Node;

use super::{Content, DATA, FileTree, host_errno};
use crate::limits::MEMORY_BYTES;
use crate::socket::BACKLOG_MAX;
use crate::thread::Thread;
use crate::trace::{Region, USER_ID};

/// Nothing of the host shows at or below these paths.
const COVERED: [&str; 15] = [
    "/proc",
    "/sys",
    "/dev",
    "/run",
    "/var/run",
    "/etc/passwd",
    "/etc/group",
    "/etc/hosts",
    "/etc/hostname",
    "/etc/host.conf",
    "/etc/resolv.conf",
    "/etc/nsswitch.conf",
    "/etc/localtime",
    "/etc/machine-id",
    "/etc/mtab",
];

pub(super) fn covers(path: &str) -> bool {
    COVERED.iter().any(|covered| Path::new(path).starts_with(covered))
}

/// Whether Linux itself would provide the file.
pub(super) fn is_of_kernel(path: &str) -> bool {
    path.starts_with("/proc/") || path.starts_with("/sys/")
}

/// The name of an entry in the caller's own folder of `/proc`.
fn own_entry<'a>(path: &'a str, thread: &Thread) -> Option<&'a str> {
    let (process, entry) = path.strip_prefix("/proc/")?.split_once('/')?;
    (process == "self" || process.parse() == Ok(thread.process.id)).then_some(entry)
}

pub(super) fn link(path: &str, thread: &Thread) -> Option<PathBuf> {
    own_entry(path, thread).filter(|entry| *entry == "exe")?;
    fs::read_link(thread.tracee.proc_entry("exe")).ok()
}

pub(super) fn open(path: &str, thread: &Thread, files: &FileTree) -> nix::Result<Content> {
    let node = Node::current();
    let text = match path {
        "/dev/null" => return Ok(Content::Null),
        "/dev/zero" => return Ok(Content::Zero),
        "/dev/random" | "/dev/urandom" => return Ok(Content::Random),
        "/dev" | "/proc" | "/proc/self" | "/run" | "/sys" => {
            return Ok(Content::Directory(RefCell::default()));
        }
        "/etc/passwd" => format!("root:x:0:0::/root:/bin/sh\nguest:x:{USER_ID}:{USER_ID}::{DATA}:/bin/sh\n"),
        "/etc/group" => format!("root:x:0:\nguest:x:{USER_ID}:\n"),
        "/etc/hosts" => files.host_names.table(&node),
        // Without this, glibc returns only the first address of a name (host.conf(5)).
        "/etc/host.conf" if files.host_names.may_be_shared() => "multi on\n".to_owned(),
        "/etc/hostname" => format!("{}\n", files.host_names.of(&node)),
        "/etc/nsswitch.conf" => "passwd: files\ngroup: files\nhosts: files\n".to_owned(),
        "/proc/meminfo" => {
            let (total, free) = (MEMORY_BYTES >> 10, MEMORY_BYTES >> 11);
            format!("MemTotal: {total} kB\nMemFree: {free} kB\nMemAvailable: {free} kB\n")
        }
        "/proc/sys/net/core/somaxconn" => format!("{BACKLOG_MAX}\n"),
        "/sys/devices/system/cpu/online" | "/sys/devices/system/cpu/possible" => "0\n".to_owned(),
        _ => match own_entry(path, thread) {
            Some("exe") => {
                return File::open(thread.tracee.proc_entry("exe")).map(Content::Host).map_err(host_errno);
            }
            Some("maps") => thread.tracee.regions().iter().map(|region| line_of_map(region, files)).collect(),
            _ => return Err(Errno::ENOENT),
        },
    };
    Ok(Content::Text(text.into_bytes()))
}

/// A line of proc_pid_maps(5), without the host's devices and inodes.
fn line_of_map(Region { addresses, rights, offset, name, .. }: &Region, files: &FileTree) -> String {
    let name = files.disguise(name.as_ref());
    format!(
        "{:08x}-{:08x} {rights} {offset:08x} 00:00 0 {}\n",
        addresses.start,
        addresses.end,
        name.display()
    )
}
