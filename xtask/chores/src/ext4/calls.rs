//! Draws sequences of file calls. Every call succeeds on a file system that was empty at the start.

use std::collections::BTreeMap;

use fastrand::Rng;
use sim::SyncScope;

/// The block size of the file system, in bytes.
pub(super) const BLOCK: u64 = 4096;
const FOLDER: &str = "d";
const PATHS: [&str; 4] = ["a", "b", "c", "d/e"];

/// A `file` is the number of its [`Call::Create`], from 0. All files stay open.
#[derive(Clone, Copy, Debug)]
pub(super) enum Call {
    MakeFolder(&'static str),
    Create(&'static str),
    /// Writes one byte repeatedly, as with `O_DSYNC` if it `syncs`.
    Write {
        file: usize,
        offset: u64,
        len: u64,
        byte: u8,
        syncs: bool,
    },
    Truncate {
        file: usize,
        size: u64,
    },
    Allocate {
        file: usize,
        offset: u64,
        len: u64,
        keeps_size: bool,
    },
    Sync {
        file: usize,
        scope: SyncScope,
    },
    SyncFolder(&'static str),
    /// Opens the file once more, and closes that descriptor.
    Close {
        file: usize,
    },
    Rename {
        from: &'static str,
        to: &'static str,
    },
    Link {
        from: &'static str,
        to: &'static str,
    },
    Remove(&'static str),
    Wait(Wait),
}

/// The event for which a pause is long enough.
#[derive(Clone, Copy, Debug)]
pub(super) enum Wait {
    /// The end of the writes that are under way.
    Device,
    Commit,
    WriteBack,
}

struct Generator {
    rng: Rng,
    calls: Vec<Call>,
    names: BTreeMap<&'static str, usize>,
    sizes: Vec<u64>,
}

/// The calls up to a drawn point, at which the power fails.
pub(super) fn draw(seed: u64) -> Vec<Call> {
    let mut rng = Rng::with_seed(seed);
    let len = rng.usize(4..40);
    let calls = vec![Call::MakeFolder(FOLDER)];
    let mut generator = Generator { rng: rng.fork(), calls, names: BTreeMap::new(), sizes: Vec::new() };
    while generator.calls.len() < len {
        generator.step();
    }
    let mut calls = generator.calls;
    calls.truncate(len);
    // This wait is slow, so it is rare. It stands near the end, where no sync hides it.
    if rng.u8(..40) == 0 {
        calls.insert(len - rng.usize(..3), Call::Wait(Wait::Commit));
    }
    calls
}

impl Generator {
    fn step(&mut self) {
        let path = self.pick(&PATHS);
        let Some(&file) = self.names.get(path) else {
            self.create(path);
            return;
        };
        match self.rng.u8(..24) {
            0..5 => self.write(file, self.sizes[file], false),
            5..9 => self.write_anywhere(file, false),
            9 | 10 => self.write_anywhere(file, true),
            11 | 12 => {
                let size = self.offset(file);
                self.truncate(file, size);
            }
            13 => self.allocate(file),
            14..18 => {
                let scope = self.pick(&[SyncScope::Data, SyncScope::All]);
                self.calls.push(Call::Sync { file, scope });
            }
            18 => {
                let folder = self.pick(&["", FOLDER]);
                self.calls.push(Call::SyncFolder(folder));
            }
            19 | 20 => self.change_name(path, file),
            21 => {
                self.truncate(file, 0);
                self.write(file, 0, false);
                self.calls.push(Call::Close { file });
            }
            22 => {
                let new = self.create("new");
                self.write(new, 0, false);
                self.rename("new", path, new);
            }
            _ => self.calls.push(Call::Wait(Wait::Device)),
        }
    }

    fn pick<T: Copy>(&mut self, choices: &[T]) -> T {
        choices[self.rng.usize(..choices.len())]
    }

    /// An offset within a file, or a little beyond it.
    fn offset(&mut self, file: usize) -> u64 {
        let end = self.sizes[file] + self.pick(&[0, 0, 3 * BLOCK]);
        let offset = self.rng.u64(..=end);
        self.pick(&[offset, offset - offset % BLOCK])
    }

    fn length(&mut self) -> u64 {
        let lengths = [self.rng.u64(1..300), self.rng.u64(1..4 * BLOCK), BLOCK];
        self.pick(&lengths)
    }

    fn create(&mut self, path: &'static str) -> usize {
        let file = self.sizes.len();
        self.sizes.push(0);
        self.names.insert(path, file);
        self.calls.push(Call::Create(path));
        file
    }

    fn write_anywhere(&mut self, file: usize, syncs: bool) {
        let offset = self.offset(file);
        self.write(file, offset, syncs);
    }

    fn write(&mut self, file: usize, offset: u64, syncs: bool) {
        let len = self.length();
        self.sizes[file] = self.sizes[file].max(offset + len);
        self.calls.push(Call::Write { file, offset, len, byte: self.calls.len() as u8, syncs });
    }

    fn truncate(&mut self, file: usize, size: u64) {
        self.sizes[file] = size;
        self.calls.push(Call::Truncate { file, size });
    }

    fn allocate(&mut self, file: usize) {
        let offset = self.offset(file);
        let len = self.length();
        let keeps_size = self.pick(&[false, false, true]);
        if !keeps_size {
            self.sizes[file] = self.sizes[file].max(offset + len);
        }
        self.calls.push(Call::Allocate { file, offset, len, keeps_size });
    }

    fn change_name(&mut self, from: &'static str, file: usize) {
        let to = self.pick(&PATHS);
        match self.names.get(to) {
            Some(other) if *other == file => {
                self.names.remove(from);
                self.calls.push(Call::Remove(from));
            }
            None if self.rng.bool() => {
                self.names.insert(to, file);
                self.calls.push(Call::Link { from, to });
            }
            _ => self.rename(from, to, file),
        }
    }

    fn rename(&mut self, from: &'static str, to: &'static str, file: usize) {
        self.names.remove(from);
        self.names.insert(to, file);
        self.calls.push(Call::Rename { from, to });
    }
}
