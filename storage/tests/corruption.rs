//! One flipped bit anywhere in a store is either harmless or reported with file and offset. It never causes a wrong
//! answer. The one exception is a log's last unconfirmed batch, where damage looks like a torn write. That batch is cut
//! off, and `torn_tails()` reports it. Hints are optional, but every flip in one is reported, except in preallocated
//! zeros.
//!
//! `FLIPS=all cargo test -p seedbed-storage --test storage corruption` flips every used bit: 1 414 000 flips, in about
//! 70 s. The default flips one bit per byte. Both only sample the unused end of a file.

use std::collections::BTreeMap;
use std::rc::Rc;
use std::sync::LazyLock;

use contract::{Batch, Durability, Engine, EngineError, File, Fs, OpenMode, ReadStore, TornTail};
use sim::World;
use storage::any::AnyOptions;
use storage::{BTreeOptions, LogStoreOptions, LsmOptions, Mode};

use crate::engines::{self, SOUND, Store};
use crate::faulty::{Disk, disk};
use crate::harness::{NODE, run, world};
use crate::model::{FAMILIES, settle};
use crate::script::{BatchScript, FailureMessage, batch};

/// The short keys of the script. They are formatted once, since each flipped bit reads all of them.
static KEYS: LazyLock<Vec<String>> = LazyLock::new(|| (0..90).map(|i| format!("key{i:03}")).collect());

/// The files of a folder, by name.
pub(crate) type FileContents = BTreeMap<String, Vec<u8>>;

/// The effect of one flipped bit on a store.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum BitFlipOutcome {
    /// The store reported corruption.
    Reported,
    /// The store's content is complete and correct.
    Correct,
    /// The content is correct, and a torn tail was reported.
    CorrectWithTornTail,
    /// The last batch is gone, and that was reported.
    LastBatchLost,
}

/// How many flips had each outcome, by file suffix. A file's trailing zeros are counted separately.
pub(crate) type OutcomeCounts = BTreeMap<(String, BitFlipOutcome), u32>;

pub(crate) async fn read_files(fs: &Disk, dir: &str) -> FileContents {
    let mut files = FileContents::new();
    for name in fs.list(dir).await.expect("listing the folder should succeed") {
        let file =
            fs.open(&format!("{dir}/{name}"), OpenMode::Existing).await.expect("the file should exist");
        let len = file.len().await.expect("the file's length should be readable") as usize;
        files.insert(name, file.read_at(0, vec![0; len]).await.1);
    }
    files
}

/// A copy of the machine in which `bytes` overwrite part of one file.
fn damaged(origin: &World<()>, path: &str, offset: usize, bytes: &[u8]) -> World<()> {
    let machine = world(1, "ideal");
    machine.put_disk(NODE, origin.image_after_kill(NODE));
    let (fs, path, bytes) = (disk(&machine), path.to_owned(), bytes.to_vec());
    run(&machine, async move {
        let file = fs.open(&path, OpenMode::Existing).await.expect("the file should exist");
        file.write_at(offset as u64, bytes).await.0.expect("the write should succeed");
    });
    machine
}

/// Checks that an error reports corruption at a valid offset in one of the store's files.
fn check_location(error: &EngineError, files: &FileContents) -> Result<(), FailureMessage> {
    let EngineError::Corrupt { file, offset, .. } = error else { return Err(error.to_string()) };
    let name =
        file.strip_prefix("store/").ok_or_else(|| format!("{error}: the file is not part of the store"))?;
    let len = files.get(name).ok_or_else(|| format!("{error}: there was no such file"))?.len();
    // An offset equal to the file's length is valid: it means that data is missing at the end of the file.
    if *offset <= len as u64 {
        Ok(())
    } else {
        Err(format!("{error}: the offset is beyond the end of the file"))
    }
}

fn check_torn_tail_location(torn: &TornTail, files: &FileContents) -> Result<(), FailureMessage> {
    let TornTail { file, offset, what } = torn.clone();
    check_location(&EngineError::Corrupt { file, offset, what }, files)
}

/// Opens a store and reads it with gets, scans and `verify`. Each read must be correct or report corruption.
async fn outcome(
    fs: &Disk,
    options: AnyOptions,
    script: &BatchScript,
    written: usize,
    files: &FileContents,
) -> Result<BitFlipOutcome, FailureMessage> {
    let store = match Store::open(fs, "store", &options).await {
        Ok(store) => store,
        Err(error) => return check_location(&error, files).map(|()| BitFlipOutcome::Reported),
    };
    store.torn_tails().iter().try_for_each(|torn| check_torn_tail_location(torn, files))?;
    let cut = !store.torn_tails().is_empty();
    let number = match store.get(b"number").await {
        Ok(number) => number,
        Err(error) => return check_location(&error, files).map(|()| BitFlipOutcome::Reported),
    };
    let held = number.map_or(0, |n| {
        u64::from_le_bytes(n.try_into().expect("the stored number should have 8 bytes")) as usize + 1
    });
    if held != written && !(cut && held + 1 == written) {
        return Err(format!("{held} of {written} batches are left, torn: {:?}", store.torn_tails()));
    }
    let expected = script.after(held);
    let mut reported = false;
    for (family, key) in FAMILIES.into_iter().flat_map(|family| KEYS.iter().map(move |key| (family, key))) {
        match store.get_in(family, key.as_bytes()).await {
            Ok(found) if found == expected.get(family, key.as_bytes()) => {}
            Ok(found) => return Err(format!("{key} is {found:?}")),
            Err(error) => {
                check_location(&error, files)?;
                reported = true;
            }
        }
    }
    for range in FAMILIES.map(|family| contract::Range::all().of(family)) {
        for range in [range, range.descending()] {
            match store.scan(range, usize::MAX).await {
                Ok(found) if expected.scan_equals(range, &found) => {}
                Ok(_) => return Err(format!("a scan reads something else: {range:?}")),
                Err(error) => {
                    check_location(&error, files)?;
                    reported = true;
                }
            }
        }
    }
    match store.verify().await {
        Ok(()) if reported => Err("verify passed although a read reported corruption".to_owned()),
        Ok(()) if held != written => Ok(BitFlipOutcome::LastBatchLost),
        Ok(()) => Ok(if cut { BitFlipOutcome::CorrectWithTornTail } else { BitFlipOutcome::Correct }),
        Err(error) => check_location(&error, files).map(|()| BitFlipOutcome::Reported),
    }
}

/// A file's length without its trailing zeros.
fn used(bytes: &[u8]) -> usize {
    bytes.len() - bytes.iter().rev().take_while(|byte| **byte == 0).count()
}

/// Which bits of a file are flipped.
fn flips(bytes: &[u8]) -> impl Iterator<Item = (usize, u8)> {
    let all = std::env::var("FLIPS").is_ok_and(|which| which == "all");
    let end = bytes.len().min(used(bytes) + if all { 64 } else { 3 });
    let beyond = (end..bytes.len()).step_by(4099);
    let bits = move |at: usize| if all { 0..8u8 } else { (at % 8) as u8..(at % 8) as u8 + 1 };
    (0..end).chain(beyond).flat_map(move |at| bits(at).map(move |bit| (at, bit)))
}

/// Flips bits in every file of a store that holds the script's first `written` batches. Returns the outcomes, or the
/// first wrong answer.
pub(crate) fn flip_all(
    origin: &World<()>,
    options: AnyOptions,
    written: usize,
) -> Result<OutcomeCounts, FailureMessage> {
    let script = Rc::new(BatchScript::new(written));
    let fs = disk(origin);
    let files = Rc::new(run(origin, async move { read_files(&fs, "store").await }));
    let mut outcomes = OutcomeCounts::new();
    for (name, bytes) in files.iter() {
        let used = used(bytes);
        for (at, bit) in flips(bytes) {
            let machine = damaged(origin, &format!("store/{name}"), at, &[bytes[at] ^ 1 << bit]);
            let fs = disk(&machine);
            let (script, files) = (Rc::clone(&script), Rc::clone(&files));
            let outcome = run(&machine, async move { outcome(&fs, options, &script, written, &files).await });
            let outcome = outcome.map_err(|loss| format!("{name}, byte {at}, bit {bit}: {loss}"))?;
            let suffix = name.trim_start_matches(|c: char| c.is_ascii_digit());
            let part = if at < used { suffix.to_owned() } else { format!("{suffix}, zeros at its end") };
            *outcomes.entry((part, outcome)).or_default() += 1;
        }
    }
    Ok(outcomes)
}

/// Builds a store of `batches` synced batches, with periodic maintenance. If `settled`, maintenance also runs at the
/// end.
pub(crate) fn build(options: AnyOptions, batches: usize, settled: bool) -> World<()> {
    let origin = world(1, "ideal");
    let fs = disk(&origin);
    run(&origin, async move {
        let store = Store::open(&fs, "store", &options).await.expect("the store should open");
        for number in 0..batches {
            store.write(batch(number), Durability::Synced).await.expect("the write should succeed");
            if number % 15 == 11 && number + 5 < batches {
                settle(&store).await;
            }
        }
        if settled {
            settle(&store).await;
        }
    });
    origin
}

/// The outcomes of flips in the used bytes of files with this suffix.
fn of(outcomes: &OutcomeCounts, suffix: &str) -> Vec<BitFlipOutcome> {
    outcomes.keys().filter(|(of, _)| of == suffix).map(|(_, outcome)| *outcome).collect()
}

/// Flips the bits of a store with pending maintenance, and of one without.
fn flip_busy_and_settled(name: &str, options: AnyOptions, batches: usize) -> OutcomeCounts {
    let mut all = OutcomeCounts::new();
    for settled in [false, true] {
        let origin = build(options, batches, settled);
        let outcomes = flip_all(&origin, options, batches).unwrap_or_else(|loss| panic!("{name}: {loss}"));
        println!("{name}, settled: {settled}: {outcomes:?}");
        for (outcome, count) in outcomes {
            *all.entry(outcome).or_default() += count;
        }
    }
    all
}

fn small_lsm(options: LsmOptions) -> LsmOptions {
    LsmOptions { memtable_bytes: 900, ..options }
}

#[test]
fn lsm_bit_flips_are_reported_or_harmless() {
    // Test each store both before and after compaction. Compaction drops the range tombstones, so only the uncompacted
    // store tests damage to them.
    let leveled = small_lsm(engines::lsm(SOUND));
    let mut outcomes = flip_busy_and_settled("lsm", AnyOptions::Lsm(leveled), 34);
    let tiered = small_lsm(engines::lsm_tiered(SOUND));
    outcomes.extend(flip_busy_and_settled("lsm-tiered", AnyOptions::Lsm(tiered), 34));
    let flat = LsmOptions { l0_tables: 100, ..tiered };
    outcomes.extend(flip_busy_and_settled("lsm of level 0", AnyOptions::Lsm(flat), 34));
    assert_eq!(of(&outcomes, ".table"), [BitFlipOutcome::Reported]);
    assert_eq!(of(&outcomes, "CURRENT"), [BitFlipOutcome::Reported]);
    assert!(
        !of(&outcomes, ".manifest").contains(&BitFlipOutcome::LastBatchLost),
        "damage to the manifest must not lose a batch"
    );
    assert!(of(&outcomes, ".wal").contains(&BitFlipOutcome::Reported));
    assert!(of(&outcomes, ".wal").contains(&BitFlipOutcome::LastBatchLost));
}

#[test]
fn log_store_bit_flips_are_reported_or_harmless() {
    let options = LogStoreOptions { segment_bytes: 400, step_bytes: 300, ..engines::logstore(SOUND) };
    let mut outcomes = flip_busy_and_settled("log", AnyOptions::LogStore(options), 105);
    // Repeat with 165 batches: batch 159 deletes nearly all keys, which triggers a merge.
    outcomes.extend(flip_busy_and_settled("log", AnyOptions::LogStore(options), 165));
    // A store works without its hint file, but `verify` must still report damage to that file.
    assert_eq!(of(&outcomes, ".hint"), [BitFlipOutcome::Reported]);
    assert!(
        !of(&outcomes, ".merged").contains(&BitFlipOutcome::LastBatchLost),
        "damage to a merged segment must not be mistaken for a torn tail"
    );
    assert!(of(&outcomes, ".merged").contains(&BitFlipOutcome::Reported));
    assert!(of(&outcomes, ".segment").contains(&BitFlipOutcome::Reported));
    assert!(of(&outcomes, ".segment").contains(&BitFlipOutcome::LastBatchLost));
}

#[test]
fn wal_btree_bit_flips_are_reported_or_harmless() {
    let options = BTreeOptions { wal_bytes: 12 << 10, ..engines::btree(Mode::Wal, SOUND) };
    let outcomes = flip_busy_and_settled("btree", AnyOptions::BTree(options), 16);
    assert!(
        of(&outcomes, "data").contains(&BitFlipOutcome::Correct),
        "damage to a page that the log restores should be harmless"
    );
    assert!(of(&outcomes, ".wal").contains(&BitFlipOutcome::Reported));
    assert!(of(&outcomes, ".wal").contains(&BitFlipOutcome::LastBatchLost));
}

/// Once a mark says that all was durable, damage of the last group is no torn tail any more.
#[test]
fn bit_flip_in_a_durable_wal_never_silently_loses_a_batch() {
    let options = BTreeOptions { wal_bytes: 1 << 20, ..engines::btree(Mode::Wal, SOUND) };
    let origin = build(AnyOptions::BTree(options), 12, true);
    let outcomes = flip_all(&origin, AnyOptions::BTree(options), 12).unwrap_or_else(|loss| panic!("{loss}"));
    assert!(
        !of(&outcomes, ".wal").contains(&BitFlipOutcome::LastBatchLost),
        "no bit flip in the write-ahead log should lose a batch: {outcomes:?}"
    );
}

#[test]
fn rollback_btree_bit_flips_are_reported_or_harmless() {
    let outcomes =
        flip_busy_and_settled("btree-rollback", AnyOptions::BTree(engines::btree(Mode::Rollback, SOUND)), 24);
    assert!(of(&outcomes, "data").contains(&BitFlipOutcome::Reported));
    assert!(!of(&outcomes, "data").contains(&BitFlipOutcome::LastBatchLost));
    assert!(!of(&outcomes, "journal").contains(&BitFlipOutcome::LastBatchLost));
}

/// A store whose last commit flushed its journal and then failed to flush its pages.
fn half_committed(options: &BTreeOptions, last: Batch) -> World<()> {
    let origin = build(AnyOptions::BTree(*options), 24, false);
    let (fs, options) = (disk(&origin), *options);
    run(&origin, async move {
        let store =
            Store::open(&fs, "store", &AnyOptions::BTree(options)).await.expect("the store should open");
        fs.faults.file_syncs_left.set(Some(1));
        store
            .write(last, Durability::Synced)
            .await
            .expect_err("the injected flush failure should fail the write");
    });
    origin
}

/// Flips bits in a rollback journal that recovery needs, and in the pages that it restores.
#[test]
fn bit_flips_in_unfinished_commit_are_reported_or_harmless() {
    let options = engines::btree(Mode::Rollback, SOUND);
    let origin = half_committed(&options, batch(24));
    let outcomes = flip_all(&origin, AnyOptions::BTree(options), 24).unwrap_or_else(|loss| panic!("{loss}"));
    println!("{outcomes:?}");
    assert!(
        of(&outcomes, "journal").contains(&BitFlipOutcome::Reported),
        "some bit flip in the rollback journal should be reported: {outcomes:?}"
    );
}

/// A journal that was flushed and is damaged must not pass for one that never was complete: the data file
/// has pages of a group that was not committed, and the next group would have its number.
#[test]
fn corrupt_rollback_journal_is_not_mistaken_for_an_incomplete_one() {
    let options = engines::btree(Mode::Rollback, SOUND);
    // The new value has the old value's length, so only one leaf changes.
    let mut last = Batch::default();
    last.put("number", 99u64.to_le_bytes());
    let origin = half_committed(&options, last);
    let fs = disk(&origin);
    let files = run(&origin, async move { read_files(&fs, "store").await });
    let journal = &files["journal"];
    assert!(journal[..8] == *b"SBbtjrnl", "the failed commit should leave a rollback journal");
    let end = 32
        + u32::from_le_bytes(journal[36..40].try_into().expect("a 4-byte slice should convert to an array"))
            as usize;
    let script = Rc::new(BatchScript::new(25));
    for at in (0..journal.len()).step_by(7) {
        let machine = damaged(&origin, "store/journal", at, &[journal[at] ^ 1]);
        let (fs, script, files) = (disk(&machine), Rc::clone(&script), files.clone());
        run(&machine, async move {
            match Store::open(&fs, "store", &AnyOptions::BTree(options)).await {
                Err(error) => {
                    check_location(&error, &files).unwrap_or_else(|loss| panic!("byte {at}: {loss}"));
                    assert!(
                        at < end,
                        "damage at byte {at} should be harmless, because the journal ends at byte {end}"
                    );
                }
                Ok(store) => {
                    store.write(batch(24), Durability::Synced).await.expect("the write should succeed");
                    assert_eq!(
                        script.held(&store).await,
                        Ok(25),
                        "wrong content after damaging journal byte {at} of {end}"
                    );
                    assert!(at >= end, "damage at journal byte {at} of {end} was not reported");
                }
            }
        });
    }
}

/// Unflushed groups may be dropped from the damaged one on. The store reports that as a torn tail.
#[test]
fn damaged_unsynced_tail_is_truncated() {
    let options =
        BTreeOptions { pool_bytes: 16 << 9, wal_bytes: 1 << 20, ..engines::btree(Mode::Wal, SOUND) };
    let origin = world(1, "ideal");
    let fs = disk(&origin);
    let files = run(&origin, async move {
        let store =
            Store::open(&fs, "store", &AnyOptions::BTree(options)).await.expect("the store should open");
        for number in 0..60 {
            store.write(batch(number), Durability::Lazy).await.expect("the write should succeed");
            if number == 11 {
                store.sync().await.expect("the sync should succeed");
            }
        }
        settle(&store).await;
        assert!(store.stats().flushes > 2, "the lazy writes should have produced several commit groups");
        read_files(&fs, "store").await
    });
    let script = Rc::new(BatchScript::new(60));
    let (mut reported, mut cut) = (0, 0);
    let (name, bytes) =
        files.iter().find(|(name, _)| name.ends_with(".wal")).expect("the store should have a log file");
    for at in (0..bytes.len()).step_by(29) {
        let machine = damaged(&origin, &format!("store/{name}"), at, &[bytes[at] ^ 4]);
        let (fs, script, files) = (disk(&machine), Rc::clone(&script), files.clone());
        let held = run(&machine, async move {
            let store = match Store::open(&fs, "store", &AnyOptions::BTree(options)).await {
                Ok(store) => store,
                Err(error) => return check_location(&error, &files).map(|()| None),
            };
            Ok::<_, FailureMessage>(Some((script.held(&store).await?, !store.torn_tails().is_empty())))
        });
        match held.unwrap_or_else(|loss| panic!("byte {at}: {loss}")) {
            None => reported += 1,
            Some((held, torn)) => {
                assert!(held >= 12, "byte {at}: synced batches were lost, only {held} are left");
                cut += u32::from(torn);
            }
        }
    }
    assert!(
        reported > 10 && cut > 100,
        "too few damaged bytes were detected: {reported} as corruption, {cut} as a torn tail"
    );
}

/// A store reports a missing file, unless that file is the last log or is not needed.
#[test]
fn missing_file_is_reported_as_corruption() {
    fn without_each(options: AnyOptions, batches: usize) -> u32 {
        let origin = build(options, batches, false);
        let fs = disk(&origin);
        let files = run(&origin, async move { read_files(&fs, "store").await });
        // Do not delete the newest non-empty log in this test. No later log refers to it, so the store could not detect
        // its loss.
        let is_log = |name: &&String| name.ends_with(".wal") || name.ends_with(".segment");
        let has_record = |name: &&String| files[*name][32..].iter().any(|byte| *byte != 0);
        let last = files.keys().filter(is_log).rfind(has_record).cloned();
        let script = Rc::new(BatchScript::new(batches));
        let mut missing = 0;
        for name in files.keys().filter(|name| !is_log(name) || Some(*name) < last.as_ref()) {
            let machine = world(1, "ideal");
            machine.put_disk(NODE, origin.image_after_kill(NODE));
            let (fs, script) = (disk(&machine), Rc::clone(&script));
            let path = format!("store/{name}");
            let held = run(&machine, async move {
                fs.remove(&path).await.expect("removing the store's file should succeed");
                let store = Store::open(&fs, "store", &options).await?;
                Ok::<_, EngineError>(script.held(&store).await)
            });
            match held {
                Ok(held) => {
                    assert_eq!(held, Ok(batches), "batches were silently lost after deleting the file {name}")
                }
                Err(error) => {
                    assert!(
                        matches!(error, EngineError::Corrupt { .. }),
                        "expected a corruption error after deleting the file {name}, got: {error}"
                    );
                    missing += 1;
                }
            }
        }
        missing
    }
    assert!(without_each(AnyOptions::Lsm(small_lsm(engines::lsm(SOUND))), 34) > 3);
    let segments = LogStoreOptions { segment_bytes: 400, ..engines::logstore(SOUND) };
    assert!(without_each(AnyOptions::LogStore(segments), 34) > 3);
    let logs = BTreeOptions { wal_bytes: 4 << 10, ..engines::btree(Mode::Wal, SOUND) };
    assert!(without_each(AnyOptions::BTree(logs), 9) > 1);
    assert!(without_each(AnyOptions::BTree(engines::btree(Mode::Rollback, SOUND)), 20) > 0);
}

/// A misdirected page has a checksum that is valid only for its own page number.
#[test]
fn page_written_to_the_wrong_offset_is_reported_as_corruption() {
    let options = engines::btree(Mode::Rollback, SOUND);
    let origin = build(AnyOptions::BTree(options), 24, true);
    let fs = disk(&origin);
    let files = Rc::new(run(&origin, async move { read_files(&fs, "store").await }));
    let data = &files["data"];
    let pages = data.len() / 512;
    let script = Rc::new(BatchScript::new(24));
    let mut reported = 0;
    for (from, to) in (0..pages).flat_map(|from| [(from, from ^ 1), (from, pages - 1 - from)]) {
        let machine = damaged(&origin, "store/data", to * 512, &data[from * 512..(from + 1) * 512]);
        let (fs, script, files) = (disk(&machine), Rc::clone(&script), Rc::clone(&files));
        let outcome =
            run(&machine, async move { outcome(&fs, AnyOptions::BTree(options), &script, 24, &files).await });
        let outcome = outcome.unwrap_or_else(|loss| panic!("page {from} written over page {to}: {loss}"));
        assert!(
            matches!(outcome, BitFlipOutcome::Reported | BitFlipOutcome::Correct),
            "writing page {from} over page {to} should be reported or harmless, got {outcome:?}"
        );
        reported += usize::from(outcome == BitFlipOutcome::Reported);
    }
    assert!(reported > pages / 2, "only {reported} misdirected pages were reported");
}
