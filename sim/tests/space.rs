//! The space of sparse files on a full disk.

use contract::{File, Fs, FsError};
use seedbed_sim::SimFile;
use seedbed_sim::fault::{LyingFlush, NoSpace};

use crate::disk::NODE;
use crate::ext4::{Disk, PAGE, pages};

fn fill(disk: &Disk, left_bytes: u64) {
    let _ = disk.world.inject(&NoSpace { node: NODE, left_bytes }.into());
}

fn refuses(disk: &Disk, file: &SimFile, offset: u64) -> bool {
    matches!(disk.fs.at_once(file.write_at(offset, vec![1])), Some((Err(FsError::NoSpace { .. }), _)))
}

#[test]
fn hole_takes_space_only_when_it_is_written() {
    let disk = Disk::ext4();
    let file = disk.create("f", "");
    assert_eq!(disk.fs.space_left(), None);
    fill(&disk, PAGE + 10);
    disk.call(file.set_len(9 * PAGE));
    assert_eq!(file.write_len(96, 9000), 4000);
    disk.write(&file, 0, "a");
    assert!(refuses(&disk, &file, PAGE));
    assert!(!refuses(&disk, &file, 1));
    assert_eq!(file.allocated_bytes(), PAGE);
    assert_eq!(file.write_len(9 * PAGE, 99), 10);
    let _ = disk.world.inject(&LyingFlush { node: NODE }.into());
    assert_eq!(disk.fs.space_left(), Some(10), "another fault must not bring space back");
}

#[test]
fn reserved_range_can_be_written_on_a_full_disk() {
    for keeps_size in [false, true] {
        let disk = Disk::ext4();
        let file = disk.create("f", "");
        fill(&disk, PAGE);
        assert!(matches!(disk.fs.at_once(file.reserve(0..2 * PAGE, keeps_size)), Some(Err(_))));
        disk.call(file.reserve(PAGE..2 * PAGE, keeps_size));
        assert_eq!(file.size(), if keeps_size { 0 } else { 2 * PAGE });
        disk.write(&file, PAGE, &pages("a"));
        assert!(refuses(&disk, &file, 0));
    }
}

#[test]
fn space_returns_at_a_cut_and_after_the_last_name_and_handle() {
    let disk = Disk::ext4();
    let file = disk.create("f", &pages("abc"));
    disk.call(disk.fs.link("f", "g"));
    disk.create("h", "");
    fill(&disk, 0);
    disk.call(file.set_len(2 * PAGE));
    disk.call(disk.fs.remove("f"));
    disk.call(disk.fs.rename("h", "g"));
    assert_eq!(disk.fs.space_left(), Some(PAGE));
    drop(file);
    assert_eq!(disk.fs.space_left(), Some(3 * PAGE));
}
