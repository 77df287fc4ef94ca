//! Damaged input must give an image or an error, and never a panic.
//!
//! `SEEDBED_FUZZ_SECONDS=600` makes each test go on with further seeds for that long.

use std::panic::{RefUnwindSafe, catch_unwind};

use fastrand::Rng;
use tar::{EntryType, Header};

use super::fixture::{Folder, Layout, Tar, config, describe, gzip, tar, tree, walk, zstd};
use super::layers::sparse_files;

const CASES: u64 = 400;
const PIECES: [&[u8]; 12] =
    [b"\0", b"/", b"../", b".wh.", b"\n", b"1", b"2", b"5", b"S", b"x", b"999", &[0xff; 12]];
/// The offsets of a header's name, owner, size, time, type, target, sparse map and real size.
const FIELDS: [usize; 8] = [0, 108, 124, 136, 156, 157, 386, 483];

#[expect(clippy::disallowed_types, reason = "the clock only ends a long run: each case has its seed")]
fn for_each_seed(case: impl Fn(&mut Rng) + RefUnwindSafe) {
    let seconds = std::env::var("SEEDBED_FUZZ_SECONDS").map_or(Ok(0), |seconds| seconds.parse());
    let seconds = seconds.expect("SEEDBED_FUZZ_SECONDS should be a whole number");
    let start = std::time::Instant::now();
    for seed in (0..).take_while(|seed| *seed < CASES || start.elapsed().as_secs() < seconds) {
        assert!(catch_unwind(|| case(&mut Rng::with_seed(seed))).is_ok(), "seed {seed}");
    }
}

fn sample() -> [Tar; 2] {
    let lower = sparse_files()
        .file("e/f", "1")
        .link("g", "/e")
        .member(EntryType::GNULongName, "long", "h")
        .folder("i");
    [lower, tar().hard_link("j", "g/f").file("g/.wh..wh..opq", "").file(".wh.a", "").long_file("g/k")]
}

fn mutate(bytes: &mut Vec<u8>, random: &mut Rng) {
    for _ in 0..random.usize(1..4) {
        // Most of a tar file is padding, so aim at fields and at the start of data.
        let offset = if random.bool() { FIELDS[random.usize(..FIELDS.len())] } else { random.usize(..200) };
        let at = (random.usize(..=bytes.len() / 512) * 512 + offset) % bytes.len();
        match random.u8(..10) {
            0 => bytes.truncate(at + 1),
            1..4 => bytes[at] ^= 1 << random.u8(..8),
            _ => {
                let piece = PIECES[random.usize(..PIECES.len())];
                bytes.splice(at..bytes.len().min(at + piece.len()), piece.iter().copied());
            }
        }
    }
    // A wrong checksum would hide the mutation from the parser.
    for block in bytes.chunks_exact_mut(512) {
        let mut header = Header::from_byte_slice(block).clone();
        if header.as_gnu().is_some() {
            header.set_cksum();
            block.copy_from_slice(header.as_bytes());
        }
    }
}

#[test]
fn layers_survive_mutations() {
    for_each_seed(|random| {
        let mut layers = sample();
        mutate(&mut layers[random.usize(..2)].0, random);
        let folder = Folder::new();
        let Ok(image) = folder.image(&layers) else {
            return;
        };
        for (path, entry) in walk(&image, "/".as_ref()) {
            assert_eq!(image.entry(&path), Some(entry));
            if let Some(content) = image.content_path(entry) {
                assert_eq!(content.metadata().expect("a content should exist").len(), entry.size);
            }
        }
    });
}

#[test]
fn archives_survive_mutations() {
    let layers = sample();
    let expected = tree(&layers).expect("the sample should unpack");
    let plain = Layout::of(&layers).bytes();
    let packed = Layout::with(&config(&layers), &[Tar(zstd(&layers[0].0)), Tar(gzip(&layers[1].0))]).bytes();
    let archives = [gzip(&plain), zstd(&plain), plain, packed];
    for_each_seed(|random| {
        let mut bytes = archives[random.usize(..archives.len())].clone();
        mutate(&mut bytes, random);
        let folder = Folder::new();
        if let Ok(image) = folder.unpack(&bytes) {
            assert_eq!(describe(&image).expect("the contents should be readable"), expected);
        }
    });
}
