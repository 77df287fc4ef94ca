//! A consistent copy of a store's files, even while a process writes to them.
//!
//! The copy takes no lock and needs no help from the writer, which may be a version without locking. The files are
//! copied, then reread. If none has changed, all had that content at the moment between the two passes. A file never
//! returns to an earlier content, because it holds numbers that only grow.

use std::collections::BTreeSet;
use std::ffi::OsString;
use std::fs::{self, File};
use std::io::{self, BufRead, BufReader, ErrorKind};
use std::path::Path;

use super::lock_file;

/// The number of attempts.
const TRIES: u32 = 3;

/// Copies the store in the folder `from` into the folder `to`, without its lock file. Returns `false` if the files
/// changed during every attempt.
///
/// # Errors
/// If a file cannot be read, or its copy cannot be written.
pub fn copy(from: &Path, to: &Path) -> io::Result<bool> {
    copy_and(from, to, || ())
}

/// Like `copy`, but calls `then` between copying and rereading.
fn copy_and(from: &Path, to: &Path, mut then: impl FnMut()) -> io::Result<bool> {
    for _ in 0..TRIES {
        fs::create_dir_all(to)?;
        let names = names(from)?;
        let copied = each(&names, |name| {
            // The copy must be writable even if the original is not, because opening a store writes to it.
            let (mut file, mut copy) = (File::open(from.join(name))?, File::create(to.join(name))?);
            io::copy(&mut file, &mut copy).map(|_| true)
        })?;
        then();
        let same = |name: &OsString| same(File::open(from.join(name))?, File::open(to.join(name))?);
        if copied && self::names(from)? == names && each(&names, same)? {
            return Ok(true);
        }
        fs::remove_dir_all(to)?;
    }
    Ok(false)
}

/// Whether the predicate holds for every file. It is false for a file removed meanwhile.
fn each(names: &BTreeSet<OsString>, predicate: impl Fn(&OsString) -> io::Result<bool>) -> io::Result<bool> {
    for name in names {
        match predicate(name) {
            Err(error) if error.kind() == ErrorKind::NotFound => return Ok(false),
            Ok(false) => return Ok(false),
            others => others?,
        };
    }
    Ok(true)
}

/// The files in a folder.
fn names(folder: &Path) -> io::Result<BTreeSet<OsString>> {
    let mut names = BTreeSet::new();
    for entry in fs::read_dir(folder)? {
        let entry = entry?;
        let is_lock = lock_file::names().any(|lock| entry.file_name() == lock);
        if !is_lock && entry.path().is_file() {
            names.insert(entry.file_name());
        }
    }
    Ok(names)
}

fn same(one: File, other: File) -> io::Result<bool> {
    let (mut one, mut other) = (BufReader::new(one), BufReader::new(other));
    loop {
        let (left, right) = (one.fill_buf()?, other.fill_buf()?);
        let len = left.len().min(right.len());
        if len == 0 || left[..len] != right[..len] {
            return Ok(left.is_empty() && right.is_empty());
        }
        one.consume(len);
        other.consume(len);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Copies a folder of two files, to which `changes` are made one by one after each copy.
    fn copied(name: &str, changes: &[fn(&Path)]) -> (bool, Vec<u8>) {
        let root = std::env::temp_dir().join(format!("seedbed-{name}-{}", std::process::id()));
        let (from, to) = (root.join("from"), root.join("to"));
        fs::create_dir_all(&from).expect("the temporary folder should be writable");
        fs::write(from.join("a"), "one").expect("the test's own folder should be writable");
        fs::write(from.join("b"), "two").expect("the test's own folder should be writable");
        let mut changes = changes.iter();
        let done = copy_and(&from, &to, || changes.next().into_iter().for_each(|change| change(&from)));
        let copy = fs::read(to.join("a")).unwrap_or_default();
        fs::remove_dir_all(&root).expect("the test's own folder should be writable");
        (done.expect("copying the test files should succeed"), copy)
    }

    fn write(folder: &Path) {
        let longer =
            [fs::read(folder.join("a")).expect("the test file should be readable"), b"!".to_vec()].concat();
        fs::write(folder.join("a"), longer).expect("the test's own folder should be writable");
    }

    fn replace(folder: &Path) {
        fs::rename(folder.join("b"), folder.join("c")).expect("the test's own folder should be writable");
    }

    fn lock(folder: &Path) {
        fs::write(folder.join(crate::lsm::FORMAT.lock_file), "process 1")
            .expect("the test's own folder should be writable");
    }

    #[test]
    fn copying_a_changing_folder_is_retried_a_limited_number_of_times() {
        assert_eq!(copied("still", &[]), (true, b"one".to_vec()));
        assert_eq!(
            copied("locked", &[lock]),
            (true, b"one".to_vec()),
            "a new lock file must not count as a change"
        );
        assert_eq!(copied("settles", &[write, replace]), (true, b"one!".to_vec()));
        assert_eq!(copied("restless", &[write, replace, write]), (false, Vec::new()));
    }
}
