//! The file tree through restarts.

use std::collections::BTreeSet;
use std::fs;
use std::time::Duration;

use crate::lab::{Lab, N1};

/// The output of `reader`, after `writer` and a restart that follows it closely.
fn after_restart(seed: u64, loses_power: bool, writer: &str, reader: &str) -> Option<String> {
    let mut lab = Lab::new(seed)?;
    let written = lab.start(N1, &format!("import os\n{writer}\nprint('done')"));
    lab.run_for(Duration::from_secs(1));
    assert_eq!(written.borrow().lines, ["done"]);
    lab.restart(loses_power);
    Some(lab.run(&format!("import os, stat\n{reader}")).lines.join("\n"))
}

#[test]
fn restart_empties_the_folders_in_memory_and_keeps_the_others() {
    const PATHS: &str = "[f'{it}/own' for it in ('/run', '/tmp', '/dev/shm', '/etc', '/var/lib', '/data')]";
    let writer = format!("for path in {PATHS}: open(path, 'w')\nos.sync()");
    let reader = format!("print(*filter(os.path.exists, {PATHS}))");
    for loses_power in [false, true] {
        let Some(found) = after_restart(1, loses_power, &writer, &reader) else { return };
        assert_eq!(found, "/etc/own /var/lib/own /data/own");
    }
}

#[test]
fn synced_inodes_of_each_kind_survive_a_power_loss() {
    const WRITER: &str = r"
open('f', 'w').write('#!/bin/sh\necho ran')
os.chmod('f', 0o750); os.utime('f', (5, 7)); os.link('f', b'\xff'); os.symlink('f', 'link'); os.mkfifo('pipe')
os.mkdir('folder', 0o700); os.sync()";
    const READER: &str = r"
for name in sorted(os.listdir(b'.')): print(name, stat.filemode(os.lstat(name).st_mode), os.lstat(name).st_nlink)
print(os.stat('link').st_mtime); os.execv('link', ['link'])";
    let Some(found) = after_restart(1, true, WRITER, READER) else { return };
    let expected = [
        "b'f' -rwxr-x--- 2",
        "b'folder' drwx------ 2",
        "b'link' lrwxrwxrwx 1",
        "b'pipe' prw-r--r-- 1",
        r"b'\xff' -rwxr-x--- 2",
        "7.0",
        "ran",
    ];
    assert_eq!(found, expected.join("\n"));
}

#[test]
fn power_loss_undoes_unsynced_modes_and_links_in_order_and_a_kill_undoes_none() {
    const WRITER: &str = "open('f', 'w'); os.sync(); os.chmod('f', 0o600); os.symlink('f', 'link')";
    const READER: &str = "print(oct(os.stat('f').st_mode & 0o777), os.path.islink('link'))";
    let outcomes = |loses_power| {
        BTreeSet::from_iter((0..24).map_while(|seed| after_restart(seed, loses_power, WRITER, READER)))
    };
    if Lab::new(0).is_some() {
        assert_eq!(Vec::from_iter(outcomes(true)), ["0o600 False", "0o600 True", "0o644 False"]);
        assert_eq!(Vec::from_iter(outcomes(false)), ["0o600 True"]);
    }
}

#[test]
fn power_loss_never_takes_the_old_content_of_a_file_of_the_base() {
    let folder = tempfile::tempdir_in("/var/tmp").expect("the folder should be created");
    for name in ["appended", "removed"] {
        fs::write(folder.path().join(name), "old").expect("the file should be written");
    }
    let enter = format!("os.chdir('{}')", folder.path().display());
    let writer = format!("{enter}; os.unlink('removed'); os.sync(); open('appended', 'a').write('new')");
    let reader = format!("{enter}; print(os.listdir(), open('appended').read())");
    let outcomes = BTreeSet::from_iter((0..24).map_while(|seed| after_restart(seed, true, &writer, &reader)));
    if Lab::new(0).is_some() {
        assert_eq!(Vec::from_iter(outcomes), ["['appended'] old", "['appended'] oldnew"]);
    }
}

#[test]
fn changed_file_of_the_machine_keeps_its_content() {
    let Some(lab) = Lab::new(1) else { return };
    let run = lab.run("open('/etc/hostname', 'a').write('more')\nprint(open('/etc/hostname').read())");
    assert_eq!(run.lines, ["n1", "more"]);
}

#[test]
fn power_loss_may_undo_a_punched_hole_until_it_is_synced() {
    // The mode is `FALLOC_FL_PUNCH_HOLE | FALLOC_FL_KEEP_SIZE`.
    const PUNCH: &str = "
from ctypes import CDLL, c_long
f = os.open('f', os.O_RDWR | os.O_CREAT); os.write(f, b'x' * 512); os.sync()
assert CDLL(None).fallocate(f, 3, c_long(0), c_long(512)) == 0";
    const READER: &str = "print(set(open('f', 'rb').read()))";
    let outcomes = |writer: &str| {
        BTreeSet::from_iter((0..12).map_while(|seed| after_restart(seed, true, writer, READER)))
    };
    if Lab::new(0).is_some() {
        assert_eq!(Vec::from_iter(outcomes(PUNCH)), ["{0}", "{120}"]);
        assert_eq!(Vec::from_iter(outcomes(&format!("{PUNCH}\nos.fsync(f)"))), ["{0}"]);
    }
}

#[test]
fn time_of_a_write_stays_even_if_a_power_loss_takes_the_write() {
    const WRITER: &str =
        "open('f', 'w').write('old'); os.utime('f', (5, 5)); os.sync(); open('f', 'r+').write('new')";
    const READER: &str = "print(open('f').read(), os.stat('f').st_mtime > 5)";
    let outcomes = BTreeSet::from_iter((0..12).map_while(|seed| after_restart(seed, true, WRITER, READER)));
    if Lab::new(0).is_some() {
        assert_eq!(Vec::from_iter(outcomes), ["new True", "old True"]);
    }
}
