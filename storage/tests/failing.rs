//! Injects EIO and ENOSPC into calls, and fails flushes as ext4, ext4 with journalled data, and btrfs do. The error
//! must be returned, and nothing acknowledged may be lost. The store must then reopen, or name the bad file. If the
//! file system reports a failure late, the next open of the store or its copy returns it once, with the file's name.
//!
//! `FAILURES=all cargo test -p seedbed-storage --test storage failing` tries every call and every flush of every
//! engine, in about 27 s of CPU time. The default tries every 11th call and every third disk operation.

use std::cell::RefCell;
use std::future::poll_fn;
use std::pin::pin;
use std::rc::Rc;
use std::task::Poll;

use contract::{Batch, Bugs, Durability, Engine, EngineError, FsError, ReadStore, Time};
use sim::fault::SyncError;
use sim::{Event, Fault, Image, SyncFailure, World};
use storage::any::AnyOptions;
use storage::{Journal, JournalOptions, Mode};

use crate::engines::{self, SOUND, Store, on_every_engine, with};
use crate::faulty::{Disk, FailureWindow, IoFailureKind, disk};
use crate::harness::{NODE, run, world};
use crate::script::{BatchScript, FailureMessage, batch};

const BATCHES: usize = 130;

/// The acknowledgements and errors that a run received.
#[derive(Clone, Default)]
struct RunProgress {
    begun: usize,
    promised: usize,
    /// A checkpoint that was completed, and the number of batches it holds.
    copy: Option<usize>,
    errors: Vec<EngineError>,
}

type SharedRunProgress = Rc<RefCell<RunProgress>>;

/// Writes, flushes, reads, maintains, takes a checkpoint and reopens the store. A failed write or open is retried once.
/// A second failure ends the run.
async fn work(fs: Disk, options: AnyOptions, script: Rc<BatchScript>, ledger: SharedRunProgress) {
    let failed = |error: EngineError| ledger.borrow_mut().errors.push(error);
    let open = async || match Store::open(&fs, "store", &options).await {
        Ok(store) => Some(store),
        Err(error) => {
            failed(error);
            Store::open(&fs, "store", &options).await.map_err(failed).ok()
        }
    };
    let Some(mut store) = open().await else { return };
    for number in 0..BATCHES {
        ledger.borrow_mut().begun = number + 1;
        let synced = number % 3 == 0 && number % 40 < 30;
        let durability = if synced { Durability::Synced } else { Durability::Lazy };
        if let Err(error) = store.write(batch(number), durability).await {
            failed(error);
            if let Err(error) = store.write(batch(number), durability).await {
                failed(error);
                return assert_stays_poisoned(&store, &ledger).await;
            }
        }
        if synced {
            ledger.borrow_mut().promised = number + 1;
        }
        if number % 5 == 4 {
            let _ = store.maintain().await.map_err(failed);
        }
        if number % 10 == 9 {
            match store.get(b"number").await {
                Ok(found) => assert_eq!(found, Some((number as u64).to_le_bytes().to_vec())),
                Err(error) => failed(error),
            }
        }
        if number == BATCHES / 2 {
            match store.checkpoint("copy").await {
                Ok(()) => ledger.borrow_mut().copy = Some(number + 1),
                Err(error) => failed(error),
            }
        }
        if number == BATCHES * 3 / 4 {
            if let Err(error) = store.sync().await {
                failed(error);
                return assert_stays_poisoned(&store, &ledger).await;
            }
            ledger.borrow_mut().promised = number + 1;
            drop(store);
            let Some(opened) = open().await else { return };
            store = opened;
            match store.scan(contract::Range::all(), usize::MAX).await {
                Ok(found) => {
                    let right = script.after(number + 1).scan(contract::Range::all(), usize::MAX);
                    assert!(found == right, "the reopened store has the wrong content after batch {number}");
                }
                Err(error) => failed(error),
            }
        }
    }
}

/// Checks that a store whose sync has failed acknowledges nothing more, and keeps returning the same error.
async fn assert_stays_poisoned(store: &Store, ledger: &SharedRunProgress) {
    let mut refused: Option<EngineError> = None;
    for _ in 0..3 {
        match (store.sync().await, &refused) {
            (Err(error), None) => refused = Some(error),
            (again, Some(first)) => {
                assert_eq!(again.as_ref(), Err(first), "a poisoned store must keep returning its first error")
            }
            (Ok(()), None) => continue,
        }
        // Use an empty batch, so that the content stays as expected even if the write is applied.
        let again = store.write(Batch::default(), Durability::Synced).await;
        assert_eq!(
            again.as_ref().err(),
            refused.as_ref(),
            "a poisoned store must keep returning its first error"
        );
    }
    ledger.borrow_mut().errors.extend(refused);
}

/// Opens a store, with one retry: the next open of a file returns any unreported flush failure, once.
async fn open(fs: &Disk, dir: &str, options: AnyOptions) -> Result<Store, EngineError> {
    match Store::open(fs, dir, &options).await {
        Err(EngineError::Fs(_)) => Store::open(fs, dir, &options).await,
        opened => opened,
    }
}

/// Opens a store that a run left, and compares it; then writes, loses power and compares again.
fn holds(
    image: Image,
    options: AnyOptions,
    script: &Rc<BatchScript>,
    ledger: &RunProgress,
) -> Result<(), FailureMessage> {
    let machine = world(1, "ideal");
    machine.put_disk(NODE, image);
    let (fs, known, ledger) = (disk(&machine), Rc::clone(script), ledger.clone());
    let count = run(&machine, async move {
        let store = open(&fs, "store", options).await.map_err(|error| error.to_string())?;
        let mut count = known.held(&store).await?;
        let RunProgress { begun, promised, .. } = ledger;
        if count < promised || count > begun {
            return Err(format!("{count} batches are there, of {begun} begun and {promised} promised"));
        }
        if let Some(least) = ledger.copy {
            let copy = open(&fs, "copy", options).await.map_err(|error| format!("copy: {error}"))?;
            let held = known.held(&copy).await.map_err(|loss| format!("copy: {loss}"))?;
            if held != least {
                return Err(format!("copy: {held} batches instead of {least}"));
            }
        }
        for _ in 0..3 {
            store.write(batch(count), Durability::Synced).await.map_err(|error| error.to_string())?;
            count += 1;
        }
        Ok(count)
    })?;
    let again = world(1, "ideal");
    again.put_disk(NODE, machine.image_after_crash(NODE, 7));
    let (fs, script) = (disk(&again), Rc::clone(script));
    run(&again, async move {
        let store = Store::open(&fs, "store", &options).await.map_err(|error| format!("again: {error}"))?;
        match script.held(&store).await? {
            held if held == count => Ok(()),
            held => Err(format!("{count} promised batches became {held} at a power loss")),
        }
    })
}

/// The distance between injected failures: `default`, or 1 with `FAILURES=all`.
fn stride(default: u64) -> usize {
    if std::env::var("FAILURES").is_ok_and(|which| which == "all") { 1 } else { default as usize }
}

fn failed_call_is_reported_and_loses_nothing(options: AnyOptions, _: AnyOptions) {
    let script = Rc::new(BatchScript::new(BATCHES + 4));
    let tries = |failing: Option<FailureWindow>| {
        let here = world(1, "ideal");
        let fs = disk(&here);
        fs.faults.failing.set(failing);
        let (faults, ledger) = (Rc::clone(&fs.faults), SharedRunProgress::default());
        run(&here, work(fs, options, Rc::clone(&script), Rc::clone(&ledger)));
        (here, faults, ledger.take())
    };
    let (_, faults, ledger) = tries(None);
    let calls = faults.calls.get();
    assert_eq!(
        (ledger.errors.len(), ledger.begun),
        (0, BATCHES),
        "the run without faults failed: {:?}",
        ledger.errors
    );
    let (mut failures, mut opened) = (0, 0);
    let kinds = [
        (IoFailureKind::Io, 1),
        (IoFailureKind::Io, u64::MAX),
        (IoFailureKind::Full, 1),
        (IoFailureKind::Full, u64::MAX),
    ];
    for (kind, (failure, lasts)) in kinds.into_iter().enumerate() {
        for from in (1 + kind as u64..=calls).step_by(stride(11)) {
            let failing = FailureWindow { from, calls: lasts, failure };
            let (here, faults, ledger) = tries(Some(failing));
            let Some(action) = faults.failed.get() else { continue };
            failures += 1;
            // A failed hard link is not reported as an error, because the engine falls back to copying the file.
            assert!(
                !ledger.errors.is_empty() || action == "link",
                "{failing:?}: the failed {action} was not reported"
            );
            for error in &ledger.errors {
                assert!(
                    matches!(error, EngineError::Fs(_)),
                    "{failing:?}: expected a file system error, got: {error}"
                );
            }
            opened += 1;
            // Check recovery both after a process restart and after a power loss.
            for (end, image) in
                [("restart", here.image_after_kill(NODE)), ("power loss", here.image_after_crash(NODE, from))]
            {
                let machine = world(1, "ideal");
                machine.put_disk(NODE, image);
                let fs = disk(&machine);
                let loss = recovers(&machine, fs, options, &script, &ledger);
                loss.unwrap_or_else(|loss| {
                    panic!("{failing:?}: after a failed {action} and a {end}: {loss}")
                });
            }
        }
    }
    println!("{failures} failures in {calls} calls, {opened} checked");
    assert!(failures > 100, "too few injected failures: only {failures} file system calls failed");
}

fn recovers(
    machine: &World<()>,
    fs: Disk,
    options: AnyOptions,
    script: &Rc<BatchScript>,
    ledger: &RunProgress,
) -> Result<(), FailureMessage> {
    let (script, ledger) = (Rc::clone(script), ledger.clone());
    run(machine, async move {
        let store = Store::open(&fs, "store", &options).await.map_err(|error| error.to_string())?;
        let count = script.held(&store).await?;
        let RunProgress { begun, promised, .. } = ledger;
        if count < promised || count > begun {
            return Err(format!("{count} batches are there, of {begun} begun and {promised} promised"));
        }
        store.write(batch(count), Durability::Synced).await.map_err(|error| error.to_string())?;
        match script.held(&store).await? {
            held if held == count + 1 => Ok(()),
            held => Err(format!("{held} batches after adding one to {count}")),
        }
    })
}

on_every_engine!(failed_call_is_reported_and_loses_nothing);

/// Runs `work` to its end, failing disk operation `n`. Returns `None` if that operation is not a flush.
fn flush_fails<W: Future<Output = ()> + 'static>(
    work: impl FnOnce(Disk) -> W,
    n: u64,
    manner: SyncFailure,
) -> Option<World<()>> {
    let here = world(1, "ideal");
    here.break_at_disk_op(NODE, n);
    contract::Env::<()>::spawn(&here.env(NODE), work(disk(&here)));
    assert_eq!(
        here.next(Time::FAR),
        Some(Event::DiskOp { node: NODE, n }),
        "the repeated run should reach the same disk operation"
    );
    let fault = here.inject(&Fault::SyncError(SyncError { node: NODE, ppm: 1_000_000, manner }));
    here.break_at_disk_op(NODE, n + 1);
    here.run_tasks();
    let _ = here.recover(fault);
    if here.stats().disk_troubles == 0 {
        return None;
    }
    while here.next(Time::FAR).is_some() {}
    Some(here)
}

const MANNERS: [SyncFailure; 3] = [SyncFailure::Ext4Ordered, SyncFailure::Ext4Data, SyncFailure::Btrfs];

fn failed_flush_is_reported_and_store_recovers(options: AnyOptions, _: AnyOptions) {
    let script = Rc::new(BatchScript::new(BATCHES + 4));
    let whole = world(1, "ideal");
    let ledger = SharedRunProgress::default();
    run(&whole, work(disk(&whole), options, Rc::clone(&script), Rc::clone(&ledger)));
    assert!(ledger.borrow().errors.is_empty());
    let (mut failed, mut bad) = (0, 0);
    for manner in MANNERS {
        for n in (1..=whole.disk_ops(NODE)).step_by(stride(3)) {
            let ledger = SharedRunProgress::default();
            let (known, log) = (Rc::clone(&script), Rc::clone(&ledger));
            let run = flush_fails(|fs| work(fs, options, known, log), n, manner);
            let Some(here) = run else { continue };
            failed += 1;
            let ledger = ledger.take();
            assert!(
                !ledger.errors.is_empty() || manner == SyncFailure::Ext4Data,
                "{manner:?}: the failed flush at operation {n} was not reported"
            );
            for error in &ledger.errors {
                assert!(matches!(error, EngineError::Fs(_)), "{manner:?}, operation {n}: {error}");
            }
            let late = manner == SyncFailure::Ext4Data;
            for (end, image) in
                [("restart", here.image_after_kill(NODE)), ("power loss", here.image_after_crash(NODE, n))]
            {
                let context = format!("{manner:?}, operation {n}, {end}");
                match holds(image, options, &script, &ledger) {
                    Ok(()) => {}
                    // With `Ext4Data`, the file system reports success for the failed flush. The store may then lose
                    // batches or report corruption, but it must not return wrong data.
                    Err(loss) if late => {
                        bad += 1;
                        let is_reported = loss.contains("corrupt at byte");
                        let lost_only =
                            loss.contains("batches are there") || loss.contains("batches instead of");
                        assert!(is_reported || lost_only, "{context}: {loss}");
                    }
                    Err(loss) => panic!("{context}: {loss}"),
                }
            }
        }
    }
    println!("{failed} flushes failed; {bad} times a late failure cost something");
    assert!(failed > 50, "too few injected failures: only {failed} flushes failed");
}

on_every_engine!(failed_flush_is_reported_and_store_recovers);

/// A completed checkpoint must survive a power loss, even if the file system reports a failed flush only on the next
/// flush. No log backs a checkpoint.
#[test]
fn btree_checkpoint_survives_a_flush_error_that_is_reported_late() {
    for mode in [Mode::Wal, Mode::Rollback] {
        let options = AnyOptions::BTree(engines::btree(mode, SOUND));
        let script = Rc::new(BatchScript::new(BATCHES + 4));
        let whole = world(1, "ideal");
        run(&whole, work(disk(&whole), options, Rc::clone(&script), SharedRunProgress::default()));
        let mut survived = 0;
        for n in 1..=whole.disk_ops(NODE) {
            let ledger = SharedRunProgress::default();
            let (known, log) = (Rc::clone(&script), Rc::clone(&ledger));
            let work = |fs| work(fs, options, known, log);
            let Some(here) = flush_fails(work, n, SyncFailure::Ext4Data) else { continue };
            let ledger = ledger.take();
            let is_copied = ledger.copy.is_some();
            match holds(here.image_after_crash(NODE, n), options, &script, &ledger) {
                Err(loss) => assert!(!loss.starts_with("copy: "), "{mode:?}, operation {n}: {loss}"),
                Ok(()) => survived += u32::from(is_copied),
            }
        }
        assert!(survived > 5, "{mode:?}: only {survived} runs with a failed flush completed a checkpoint");
    }
}

/// A write whose future is dropped while it waits for the disk.
fn dropped_write_poisons_the_store(options: AnyOptions, _: AnyOptions) {
    let world = world(1, "nvme");
    let fs = disk(&world);
    run(&world, async move {
        let store = Store::open(&fs, "store", &options).await.expect("the store should open");
        let put = |key: &str| {
            let mut batch = Batch::default();
            batch.put(key, vec![7; 30]);
            batch
        };
        store.write(put("written"), Durability::Synced).await.expect("the write should succeed");
        {
            let mut write = pin!(store.write(put("abandoned"), Durability::Synced));
            // Poll twice: the first poll only yields, so that other writers can share the flush.
            for _ in 0..2 {
                poll_fn(|cx| {
                    assert!(
                        write.as_mut().poll(cx).is_pending(),
                        "the write should still be waiting for the disk"
                    );
                    Poll::Ready(())
                })
                .await;
            }
        }
        let refused = store.write(put("refused"), Durability::Lazy).await;
        assert!(
            matches!(refused, Err(EngineError::Fs(FsError::Io { action: "write", .. }))),
            "expected an I/O error, got {refused:?}"
        );
        assert_eq!(
            store.get(b"written").await,
            Ok(Some(vec![7; 30])),
            "a poisoned store must still serve reads"
        );
        assert_eq!(store.get(b"refused").await, Ok(None));
    });
}

on_every_engine!(dropped_write_poisons_the_store);

/// Appends to a journal until it stops; how many were acknowledged.
async fn append(fs: Disk, bugs: Bugs, acknowledged: Rc<RefCell<u32>>) {
    let options = JournalOptions { segment_bytes: 400, bugs };
    let Ok((journal, _)) = Journal::open(fs, "journal", options).await else { return };
    for i in 0..40u32 {
        if journal.append(1, vec![i.to_le_bytes().to_vec(), vec![i as u8; 30]]).await.is_err() {
            return;
        }
        *acknowledged.borrow_mut() = i + 1;
    }
}

/// Checks that the journal holds all acknowledged records in order, and keeps them through a further power loss.
fn journal_holds(image: Image, acknowledged: u32) -> Result<(), FailureMessage> {
    let machine = world(1, "ideal");
    machine.put_disk(NODE, image);
    let fs = disk(&machine);
    let options = JournalOptions { segment_bytes: 400, ..JournalOptions::default() };
    let found = run(&machine, async move {
        let (journal, found) =
            Journal::open(fs, "journal", options).await.map_err(|error| error.to_string())?;
        journal.append(2, vec![b"more".to_vec()]).await.map_err(|error| error.to_string())?;
        for (i, pair) in
            (0u32..).zip(found.entries.iter().filter(|entry| entry.stream == 1).collect::<Vec<_>>().chunks(2))
        {
            if pair[0].payload != i.to_le_bytes() {
                return Err(format!("record {i} has the wrong payload"));
            }
        }
        let records = found.entries.len() as u32;
        if records < acknowledged * 2 {
            return Err(format!("{records} records are there, of {acknowledged} acknowledged pairs"));
        }
        Ok::<_, FailureMessage>(records + 1)
    })?;
    let again = world(1, "ideal");
    again.put_disk(NODE, machine.image_after_crash(NODE, 3));
    let fs = disk(&again);
    run(&again, async move {
        let (_, after) = Journal::open(fs, "journal", options).await.map_err(|error| error.to_string())?;
        if after.entries.len() as u32 == found {
            Ok(())
        } else {
            Err("a power loss undid the recovery".to_owned())
        }
    })
}

/// Lets each flush of a journal fail in each manner; the first loss, if there is one.
fn journal_survives_failed_syncs(bugs: Bugs) -> Result<u32, FailureMessage> {
    let whole = world(1, "ideal");
    let acknowledged = Rc::new(RefCell::new(0));
    run(&whole, append(disk(&whole), SOUND, Rc::clone(&acknowledged)));
    let mut failed = 0;
    for manner in MANNERS {
        for n in 1..=whole.disk_ops(NODE) {
            let acknowledged = Rc::new(RefCell::new(0));
            let log = Rc::clone(&acknowledged);
            let Some(here) = flush_fails(|fs| append(fs, bugs, log), n, manner) else { continue };
            failed += 1;
            for (end, image) in
                [("restart", here.image_after_kill(NODE)), ("power loss", here.image_after_crash(NODE, n))]
            {
                let held = journal_holds(image, *acknowledged.borrow());
                let late = manner == SyncFailure::Ext4Data;
                match held {
                    Err(loss)
                        if !(late && (loss.contains("corrupt") || loss.contains("records are there"))) =>
                    {
                        return Err(format!("{manner:?}, operation {n}, {end}: {loss}"));
                    }
                    _ => {}
                }
            }
        }
    }
    Ok(failed)
}

#[test]
fn journal_recovers_after_any_failed_flush() {
    let failed = journal_survives_failed_syncs(SOUND).unwrap_or_else(|loss| panic!("{loss}"));
    assert!(failed > 100, "too few injected failures: only {failed} flushes failed");
}

#[test]
fn retrying_a_failed_journal_flush_loses_records() {
    let loss = journal_survives_failed_syncs(with(contract::Bug::SyncRetriedAfterFailure));
    println!("{}", loss.expect_err("retrying a failed flush should lose acknowledged records"));
}
