//! Lock files, which keep two real processes from opening the same store.
//!
//! A process holds the operating system's lock on the file while the store is open. The lock ends with the process,
//! however it exits. The file is never removed, because two processes could then each lock a different file. Its
//! content names the last holder, for information only.
//!
//! The file has the number 0, which no other file has, and a name that its store treats as a leftover:
//!
//! | Store | Lock file |
//! |---|---|
//! | journal | `0000000000.journal.new` |
//! | LSM | `0000000000.manifest` |
//! | log-structured store | `0000000000.merging` |
//! | B-tree | `0000000000.wal.new` |
//!
//! The names are chosen for versions without locking, which refuse a store that holds an unknown file. They take these
//! names for incomplete files and remove them.
//!
//! A lock file contains one line, `process PID`, naming the last process that held the lock. That process may have
//! exited. On Linux, the line continues with the boot id and the PID namespace, each after a space. The namespace is
//! written as the target of the link `/proc/self/ns/pid`.
//!
//! Seedbed 0.1.0 does not lock stores. If it opens a store that has a lock file, it deletes that file.

use std::fs::{File, OpenOptions, TryLockError, read_link, read_to_string};
use std::io::{self, ErrorKind, Read};
use std::path::Path;

use contract::{DirLock, Holder};

use super::write_all_at;
use crate::any::Kind;
use crate::inspect::Dump;

/// The lock file names of all kinds of store.
pub(crate) fn names() -> impl Iterator<Item = &'static str> {
    Kind::ALL.iter().map(|kind| kind.format().lock_file)
}

/// How often an open retries while other processes only probe the lock. A probe is very short.
const LOCK_ATTEMPTS: u32 = 100_000;

/// Locks the store in a folder, or returns the lock's holder.
pub(crate) fn take(folder: &Path, name: &str) -> io::Result<Result<DirLock, Holder>> {
    let path = folder.join(name);
    let file = match OpenOptions::new().read(true).write(true).create(true).truncate(false).open(&path) {
        // The lock file cannot be opened for writing. Open it read-only, which is enough to lock it.
        Err(error) if matches!(error.kind(), ErrorKind::PermissionDenied | ErrorKind::ReadOnlyFilesystem) => {
            readable(folder, name)?
        }
        opened => opened?,
    };
    for _ in 0..LOCK_ATTEMPTS {
        match file.try_lock() {
            Ok(()) => {
                write_holder(&file);
                return Ok(Ok(DirLock::new(file)));
            }
            Err(TryLockError::WouldBlock) if !is_held(&file)? => {}
            Err(TryLockError::WouldBlock) => return Ok(Err(read_holder(file))),
            // If the file system does not support locks, open the store unlocked rather than deny access to the data.
            // Cargo does the same (`acquire` in its src/cargo/util/flock.rs).
            Err(TryLockError::Error(error)) if error.kind() == ErrorKind::Unsupported => {
                return Ok(Ok(DirLock::none()));
            }
            Err(TryLockError::Error(error)) => return Err(error),
        }
    }
    Ok(Err(Holder::Unknown))
}

/// The process that has the store in `folder` open. Also returns `None` if that cannot be determined, because the
/// holder's version or the file system has no locking.
pub fn holder(folder: &Path) -> Option<Holder> {
    let open = |name: &str| File::open(folder.join(name)).ok().filter(|file| is_held(file).unwrap_or(false));
    names().find_map(open).map(read_holder)
}

/// Opens the lock file read-only, or the folder itself if the file is missing.
fn readable(folder: &Path, name: &str) -> io::Result<File> {
    match File::open(folder.join(name)) {
        Err(error) if error.kind() == ErrorKind::NotFound => File::open(folder),
        opened => opened,
    }
}

/// Whether a process holds this lock. Probes by briefly taking a shared lock.
fn is_held(file: &File) -> io::Result<bool> {
    match file.try_lock_shared() {
        Ok(()) => file.unlock().map(|()| false),
        Err(TryLockError::WouldBlock) => Ok(true),
        Err(TryLockError::Error(error)) => Err(error),
    }
}

/// Writes this process's identity to the file. On failure, empties the file so that no stale name remains.
fn write_holder(file: &File) {
    let note = format!("process {} {}\n", std::process::id(), pid_scope());
    if write_all_at(file, note.as_bytes(), 0).and_then(|()| file.set_len(note.len() as u64)).is_err() {
        let _ = file.set_len(0);
    }
}

/// The holder named in the file. Between locking and signing, the previous holder is reported, unless it has exited.
fn read_holder(mut file: File) -> Holder {
    let mut note = String::new();
    if file.read_to_string(&mut note).is_err() {
        return Holder::Unknown;
    }
    let note = note.trim_end_matches('\n').strip_prefix("process ").and_then(|note| note.split_once(' '));
    match note.and_then(|(number, scope)| Some((number.parse::<u32>().ok()?, scope))) {
        Some((number, there)) if there == pid_scope() => match number {
            ours if ours == std::process::id() => Holder::ThisProcess,
            gone if !there.is_empty() && !Path::new(&format!("/proc/{gone}")).exists() => Holder::Unknown,
            other => Holder::Process(other),
        },
        _ => Holder::Unknown,
    }
}

/// The scope of a process id: this boot and this PID namespace. Empty if unknown. Linux provides both: see `random` in
/// proc_sys_kernel(5), and pid_namespaces(7).
fn pid_scope() -> String {
    let boot = read_to_string("/proc/sys/kernel/random/boot_id");
    let numbers = read_link("/proc/self/ns/pid");
    match (boot, numbers) {
        (Ok(boot), Ok(numbers)) => format!("{} {}", boot.trim_end(), numbers.display()),
        _ => String::new(),
    }
}

/// Dumps a lock file.
pub(crate) fn dump(bytes: &[u8]) -> Dump {
    let note = String::from_utf8_lossy(bytes);
    let who = if note.is_empty() { "somebody who left no word" } else { note.trim_end() };
    Dump { kind: "lock of a store", lines: vec![format!("taken last by {who}")], flaw: None }
}
