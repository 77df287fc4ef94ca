//! Random file operations and power losses, checked against a reference model.

use std::cell::RefCell;
use std::rc::Rc;
use std::time::Duration;

use contract::{Env, File, Fs, OpenMode};
use rand::{Rng, SeedableRng};
use rand_chacha::ChaCha8Rng;
use seedbed_sim::CrashReport;

use crate::disk::{NODE, content, cycle_power, run, world};

const SECTOR: usize = 512;

/// A reference model of the contents that one file may have after a power loss.
#[derive(Clone, Debug)]
struct FileModel {
    /// For each sector all versions since the durable one.
    sectors: Vec<VersionList<SectorVersion>>,
    sizes: VersionList<usize>,
    /// Writes that have not completed.
    in_flight: Vec<(usize, Vec<u8>)>,
}

#[derive(Clone, Debug)]
struct SectorVersion {
    bytes: [u8; SECTOR],
    /// If a truncation made this version, the number of that size change.
    cut: Option<usize>,
}

/// Values from the durable one to the newest, numbered from the start of the round.
#[derive(Clone, Debug)]
struct VersionList<T> {
    durable: usize,
    list: Vec<T>,
}

impl<T> VersionList<T> {
    fn newest(&self) -> &T {
        self.list.last().expect("a version list always holds the durable version")
    }

    fn newest_number(&self) -> usize {
        self.durable + self.list.len() - 1
    }

    fn is_durable(&mut self, number: usize) {
        self.list.drain(..number.saturating_sub(self.durable));
        self.durable = self.durable.max(number);
    }
}

/// What a flush covers: numbers of versions, by sector, and of the size.
struct VersionsToFlush {
    versions: Vec<usize>,
    size: usize,
}

const SECTORS: usize = 40;

impl FileModel {
    fn new(durable: &[u8]) -> Self {
        let sector = |at: usize| {
            let mut bytes = [0; SECTOR];
            let part = durable.get(at * SECTOR..).unwrap_or_default();
            bytes[..part.len().min(SECTOR)].copy_from_slice(&part[..part.len().min(SECTOR)]);
            VersionList { durable: 0, list: vec![SectorVersion { bytes, cut: None }] }
        };
        let sizes = VersionList { durable: 0, list: vec![durable.len()] };
        Self { sectors: (0..SECTORS).map(sector).collect(), sizes, in_flight: Vec::new() }
    }

    fn now(&self) -> Vec<u8> {
        let all: Vec<u8> = self.sectors.iter().flat_map(|versions| versions.newest().bytes).collect();
        all[..*self.sizes.newest()].to_vec()
    }

    /// Gives each sector that is touched a new version.
    fn change(&mut self, offset: usize, data: &[u8], cut: Option<usize>) {
        for (at, versions) in self.sectors.iter_mut().enumerate() {
            let mut bytes = versions.newest().bytes;
            let (from, to) = ((at * SECTOR).max(offset), ((at + 1) * SECTOR).min(offset + data.len()));
            if from < to {
                bytes[from - at * SECTOR..to - at * SECTOR]
                    .copy_from_slice(&data[from - offset..to - offset]);
                versions.list.push(SectorVersion { bytes, cut });
            }
        }
    }

    fn wrote(&mut self, offset: usize, data: &[u8]) {
        self.change(offset, data, None);
        if offset + data.len() > *self.sizes.newest() {
            self.sizes.list.push(offset + data.len());
        }
    }

    fn set_len(&mut self, len: usize) {
        let size = *self.sizes.newest();
        if len < size {
            let number = self.sizes.newest_number() + 1;
            self.change(len, &vec![0; SECTORS * SECTOR - len], Some(number));
        }
        if len != size {
            self.sizes.list.push(len);
        }
    }

    fn flush_begins(&self) -> VersionsToFlush {
        let versions = self.sectors.iter().map(VersionList::newest_number).collect();
        VersionsToFlush { versions, size: self.sizes.newest_number() }
    }

    fn flush_ends(&mut self, covered: &VersionsToFlush) {
        for (versions, covered) in self.sectors.iter_mut().zip(&covered.versions) {
            versions.is_durable(*covered);
        }
        self.sizes.is_durable(covered.size);
    }

    /// Why `found` cannot be what a power loss left; `None` if it can.
    fn mismatch(&self, found: &[u8]) -> Option<String> {
        let mut after = self.clone();
        for (offset, data) in &self.in_flight {
            after.wrote(*offset, data);
        }
        // The file may have had the observed size at several points in its history. Accept the content if all its
        // sectors are consistent with at least one of those points.
        let numbers = (0..after.sizes.list.len()).filter(|at| after.sizes.list[*at] == found.len());
        let mismatches: Vec<String> =
            numbers.map(|at| after.mismatch_at(at + after.sizes.durable, found)).collect::<Option<_>>()?;
        Some(mismatches.into_iter().next().unwrap_or_else(|| format!("size {}", found.len())))
    }

    /// The same, if the size of this number is the one that survived.
    fn mismatch_at(&self, size: usize, found: &[u8]) -> Option<String> {
        found.chunks(SECTOR).enumerate().find_map(|(at, part)| {
            let versions = &self.sectors[at].list;
            let happened = |version: &SectorVersion| version.cut.is_some_and(|cut| cut <= size);
            let undone = |version: &SectorVersion| version.cut.is_some_and(|cut| cut > size);
            let base = versions.iter().rposition(happened).unwrap_or(0);
            let end = versions.iter().position(undone).unwrap_or(versions.len());
            let torn = |new: &SectorVersion| {
                let same = part.iter().zip(new.bytes).take_while(|(a, b)| **a == *b).count();
                part[same..] == versions[base].bytes[same..part.len()]
            };
            let explained = versions[base..end].iter().any(torn);
            (!explained).then(|| format!("sector {at} of size {}: {base}..{end}", found.len()))
        })
    }
}

/// Random writes, cuts and flushes from several tasks at once, then a crash at a random moment.
/// Returns the model's complaint about the recovered file, if any. With `flush` off, only the model sees the flushes.
fn play(seed: u64, flush: bool) -> Option<String> {
    let mut rng = ChaCha8Rng::seed_from_u64(seed);
    let world = world(seed, if seed.is_multiple_of(8) { "ideal" } else { "nvme" });
    let fs = world.fs(NODE);
    let file = run(&world, async move {
        let file = fs.open("f", OpenMode::Create).await.expect("the root directory should exist");
        fs.sync_dir("").await.expect("the root directory should exist");
        file
    });
    let mut durable = Vec::new();
    drop(file);
    for _ in 0..3 {
        let model = Rc::new(RefCell::new(FileModel::new(&durable)));
        let fs = world.fs(NODE);
        let file = run(&world, async move {
            fs.open("f", OpenMode::Existing)
                .await
                .expect("a file in a synced directory should survive the crash")
        });
        for task in 0..rng.random_range(1..4) {
            let workload = RandomWorkload { model: Rc::clone(&model), file: file.clone(), flush };
            let rng = ChaCha8Rng::seed_from_u64(seed << 8 | task);
            let env = world.env(NODE);
            env.clone().spawn(workload.run(rng, env));
        }
        let until = world.now() + Duration::from_micros(rng.random_range(100..30_000));
        assert_eq!(world.next(until), None);
        assert_eq!(world.crash(NODE).directory_changes_lost, 0);
        world.restart(NODE);
        let found = content(&world, "f").expect("a file in a synced directory should survive the crash");
        if let Some(mismatch) = model.borrow().mismatch(&found) {
            return Some(mismatch);
        }
        assert_eq!(cycle_power(&world), CrashReport::default(), "a second crash should lose nothing");
        assert_eq!(content(&world, "f").as_ref(), Some(&found));
        durable = found;
    }
    None
}

struct RandomWorkload {
    model: Rc<RefCell<FileModel>>,
    file: seedbed_sim::SimFile,
    flush: bool,
}

impl RandomWorkload {
    async fn run(self, mut rng: ChaCha8Rng, env: seedbed_sim::SimEnv<()>) {
        for _ in 0..rng.random_range(5..40) {
            match rng.random_range(0..10) {
                0..6 => {
                    let offset = rng.random_range(0..SECTORS * SECTOR - 1);
                    let most = (SECTORS * SECTOR - offset).min(if rng.random() { 100 } else { 9000 });
                    let mut data = vec![0; rng.random_range(1..=most)];
                    rng.fill(data.as_mut_slice());
                    self.write(offset, data).await;
                }
                6..8 => self.sync().await,
                8 => {
                    let len = rng.random_range(0..SECTORS * SECTOR);
                    self.file.set_len(len as u64).await.expect("file I/O should succeed without disk faults");
                    self.model.borrow_mut().set_len(len);
                }
                _ => {
                    let len = *self.model.borrow().sizes.newest();
                    let (read, buf) = self.file.read_at(0, vec![9; len]).await;
                    let (now, read) = (
                        self.model.borrow().now(),
                        read.expect("file I/O should succeed without disk faults"),
                    );
                    if now.len() == len {
                        assert_eq!(buf[..read], now, "a read should see all completed writes");
                    }
                }
            }
            env.sleep(Duration::from_micros(rng.random_range(0..300))).await;
        }
    }

    async fn write(&self, offset: usize, data: Vec<u8>) {
        self.model.borrow_mut().in_flight.push((offset, data.clone()));
        self.file
            .write_at(offset as u64, data.clone())
            .await
            .0
            .expect("file I/O should succeed without disk faults");
        let model = &mut self.model.borrow_mut();
        let at = model.in_flight.iter().position(|write| *write == (offset, data.clone()));
        model.in_flight.remove(at.expect("the write should be listed as in flight"));
        model.wrote(offset, &data);
    }

    async fn sync(&self) {
        let covered = self.model.borrow().flush_begins();
        if self.flush {
            self.file.sync_data().await.expect("file I/O should succeed without disk faults");
        }
        self.model.borrow_mut().flush_ends(&covered);
    }
}

/// Flushed data always survives. An unflushed sector holds only bytes that were written to it.
#[test]
fn power_loss_loses_only_unflushed_data() {
    for seed in 0..600 {
        assert_eq!(play(seed, true), None, "seed {seed}");
    }
}

/// Shows that the model check above can fail.
#[test]
fn reference_model_detects_data_loss_when_flushes_are_skipped() {
    let noticed = (0..100).filter(|seed| play(*seed, false).is_some()).count();
    assert!(
        noticed > 50,
        "the model should detect lost data in more than 50 of 100 seeds, but did in {noticed}"
    );
}
