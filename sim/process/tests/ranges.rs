//! Syncs of a part of a file.

use std::collections::BTreeSet;

use crate::lab::Lab;

/// Each way gets sixteen files, so that one power loss shows both fates of an unsynced page.
const WRITER: &str = "
import ctypes, mmap, os, time
from ctypes import c_long
libc, kept = ctypes.CDLL(None), []
libc.mmap.restype = c_long
def view(file, sharing):
    libc.msync(c_long(libc.mmap(None, 4096, mmap.PROT_READ, sharing, file, 4096)), 1, 4)
def stored(file, first_size):
    mapped = mmap.mmap(file, first_size)
    kept.append(mapped)
    mapped.resize(8192)
    mapped[4096:4097] = b's'
    mapped.flush(4096, 1)
ways = {
    'msync': lambda file, _: stored(file, 8192),
    'mremap': lambda file, _: stored(file, 4096),
    'view': lambda file, _: view(file, mmap.MAP_SHARED),
    'private': lambda file, _: view(file, mmap.MAP_PRIVATE),
    'reader': lambda _, name: view(os.open(name, os.O_RDONLY), mmap.MAP_SHARED),
    'O_DSYNC': lambda _, name: os.pwrite(os.open(name, os.O_RDWR | os.O_DSYNC), b's', 4096),
    'O_SYNC': lambda _, name: os.pwrite(os.open(name, os.O_RDWR | os.O_SYNC), b's', 4096),
    'RWF_DSYNC': lambda file, _: os.pwritev(file, [b's'], 4096, os.RWF_DSYNC),
}
names = [way + digit for way in ways for digit in '0123456789abcdef']
for name in names: open(name, 'w').write('o' * 8192)
os.sync()
for name in names:
    file = os.open(name, os.O_RDWR)
    os.write(file, b'w' * 8192)
    ways[name[:-1]](file, name)
time.sleep(999)";

const READER: &str = "
import os
for name in os.listdir():
    for page, byte in enumerate(open(name).read()[::4096]): print(name[:-1], page, byte)";

#[test]
fn sync_of_a_range_covers_its_pages_and_no_others() {
    let Some(mut lab) = Lab::new(1) else { return };
    assert_eq!(lab.run(WRITER).lines, [""; 0]);
    lab.restart(true);
    let fates = BTreeSet::from_iter(lab.run(READER).lines);
    let bytes = |way: &str, page: u8| {
        String::from_iter(fates.iter().filter_map(|fate| fate.strip_prefix(&format!("{way} {page} "))))
    };
    let ways = [
        ("msync", "s"),
        ("mremap", "s"),
        ("view", "w"),
        ("private", "ow"),
        ("reader", "ow"),
        ("O_DSYNC", "s"),
        ("O_SYNC", "s"),
        ("RWF_DSYNC", "s"),
    ];
    for (way, second_page) in ways {
        assert_eq!([bytes(way, 0), bytes(way, 1)], ["ow", second_page], "{way}");
    }
}
