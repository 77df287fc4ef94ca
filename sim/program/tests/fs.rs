//! The file API on one machine, with disk faults and power losses.

use std::cell::{Cell, RefCell};
use std::collections::BTreeSet;
use std::future::Future;
use std::io::{self, ErrorKind, SeekFrom};
use std::rc::Rc;
use std::time::Duration;

use contract::{Address, ClientId, NodeId, Seed, Time};
use seedbed_program::fs::*;
use seedbed_program::time::{sleep, timeout};
use seedbed_program::{Machine, Packet, Shared, spawn};
use sim::fault::{DiskStall, IoError, NoSpace, ShortRead};
use sim::{Fault, World, WorldConfig, disk_profile};

const NODE: NodeId = NodeId(1);

struct TestMachine {
    world: World<Packet>,
    shared: Rc<Shared>,
}

impl TestMachine {
    fn new(seed: u64) -> Self {
        let disk = disk_profile("nvme").expect("the built-in profile should exist");
        let config = WorldConfig { seed: Seed(seed), nodes: 1, clients: 1, disk, ..WorldConfig::default() };
        Self { world: World::new(&config), shared: Shared::new(Seed(seed), 1, 1) }
    }

    /// Starts a program on the node. The cell receives its result.
    fn start<T: 'static>(&self, program: impl Future<Output = T> + 'static) -> Rc<RefCell<Option<T>>> {
        self.start_at(NODE.into(), program)
    }

    fn start_at<T: 'static>(
        &self,
        at: Address,
        program: impl Future<Output = T> + 'static,
    ) -> Rc<RefCell<Option<T>>> {
        let fs = (at == NODE.into()).then(|| self.world.fs(NODE));
        let machine = Machine::start(&self.shared, at, self.world.env(at), fs);
        let result = Rc::new(RefCell::new(None));
        let slot = Rc::clone(&result);
        machine.run(async move {
            let value = program.await;
            *slot.borrow_mut() = Some(value);
        });
        result
    }

    /// Runs a program to its end.
    fn run<T: 'static>(&self, program: impl Future<Output = T> + 'static) -> T {
        let result = self.start(program);
        assert_eq!(self.world.next(Time::FAR), None, "the test program should send no messages");
        result.take().expect("the program should have finished")
    }

    fn cycle_power(&self) {
        self.world.crash(NODE);
        self.world.restart(NODE);
    }
}

/// The kind that `std` gives to EIO. It has no stable name.
fn uncategorized_kind() -> ErrorKind {
    // On Windows, 5 means that access is denied. `ERROR_IO_DEVICE` is its EIO (Win32, "System Error Codes").
    const EIO: i32 = if cfg!(windows) { 1117 } else { 5 };
    io::Error::from_raw_os_error(EIO).kind()
}

fn kind<T: std::fmt::Debug>(result: io::Result<T>) -> ErrorKind {
    result.expect_err("the file operation should fail").kind()
}

async fn sync_root() {
    File::open("/")
        .await
        .expect("the root directory should open")
        .sync_all()
        .await
        .expect("file I/O should succeed without disk faults");
}

#[test]
fn synced_log_records_survive_a_power_loss() {
    let (mut lost, mut kept) = (0, 0);
    for seed in 0..200 {
        let fixture = TestMachine::new(seed);
        let (written, synced) = (Rc::new(Cell::new(0_u64)), Rc::new(Cell::new(0_u64)));
        let (writing, syncing) = (Rc::clone(&written), Rc::clone(&synced));
        let _ = fixture.start(async move {
            let mut log = OpenOptions::new()
                .append(true)
                .create(true)
                .open("log")
                .await
                .expect("creating the log file should succeed");
            sync_root().await;
            for record in 1_u64.. {
                log.write_all(&record.to_le_bytes().repeat(100))
                    .await
                    .expect("file I/O should succeed without disk faults");
                writing.set(record);
                if record % 5 == 0 {
                    log.sync_data().await.expect("file I/O should succeed without disk faults");
                    syncing.set(record);
                }
            }
        });
        fixture.world.next(Time::ZERO + Duration::from_micros(6_000 + 211 * seed));
        fixture.cycle_power();
        let log = fixture.run(async { read("log").await });
        if synced.get() == 0 && log.is_err() {
            continue;
        }
        let log = log.expect("a file in a synced directory should survive the crash");
        let whole = |(record, found): &(u64, &[u8])| *found == record.to_le_bytes().repeat(100);
        let whole = (1..).zip(log.chunks(800)).take_while(whole).count() as u64;
        assert!(
            whole >= synced.get(),
            "seed {seed}: only {whole} records survived, but {} were synced",
            synced.get()
        );
        lost += u64::from(whole < written.get());
        kept += u64::from(whole > synced.get());
    }
    assert!(
        lost > 20 && kept > 20,
        "both outcomes should be common: {lost} seeds lost unsynced records, {kept} kept some"
    );
}

#[test]
fn rename_is_durable_after_directory_sync() {
    let outcomes = |is_synced: bool| -> BTreeSet<(bool, String)> {
        let outcome = |seed| {
            let fixture = TestMachine::new(seed);
            fixture.run(async move {
                for name in ["old", "new"] {
                    write(name, name).await.expect("file I/O should succeed without disk faults");
                    File::open(name)
                        .await
                        .expect("the test file should exist")
                        .sync_all()
                        .await
                        .expect("file I/O should succeed without disk faults");
                }
                sync_root().await;
                rename("new", "old").await.expect("file I/O should succeed without disk faults");
                if is_synced {
                    sync_root().await;
                }
            });
            fixture.cycle_power();
            fixture.run(async {
                (
                    try_exists("new").await.expect("checking a valid path should succeed"),
                    read_to_string("old").await.expect("the file `old` should survive the crash"),
                )
            })
        };
        (0..30).map(outcome).collect()
    };
    let (undone, done) = ((true, "old".to_owned()), (false, "new".to_owned()));
    assert_eq!(outcomes(false), BTreeSet::from([undone, done.clone()]));
    assert_eq!(outcomes(true), BTreeSet::from([done]));
}

#[test]
fn path_operations_return_the_expected_error_kinds() {
    TestMachine::new(1).run(async {
        create_dir("a").await.expect("creating an unused path should succeed");
        assert_eq!(kind(create_dir("a").await), ErrorKind::AlreadyExists);
        assert_eq!(kind(create_dir("b/c").await), ErrorKind::NotFound);
        create_dir_all("/b/c/d").await.expect("creating nested directories should succeed");
        create_dir_all("b/c").await.expect("create_dir_all should accept an existing directory");
        create_dir_all("").await.expect("create_dir_all should accept an empty path");

        write("a/one", "1").await.expect("the test directory should exist");
        assert_eq!(kind(write("x/one", "1").await), ErrorKind::NotFound);
        assert_eq!(kind(write("a/one/more", "1").await), ErrorKind::NotADirectory);
        assert_eq!(kind(write("a", "1").await), ErrorKind::IsADirectory);
        assert_eq!(kind(create_dir_all("a/one/more").await), ErrorKind::NotADirectory);
        assert_eq!(kind(create_dir_all("a/one").await), ErrorKind::AlreadyExists);
        assert_eq!(kind(try_exists("a/one/more").await), ErrorKind::NotADirectory);
        assert_eq!(
            read_to_string("/b/../a/./one")
                .await
                .expect("the file should be readable through an equivalent path or a hard link"),
            "1"
        );

        hard_link("a/one", "b/two").await.expect("creating an unused path should succeed");
        assert_eq!(kind(hard_link("a/one", "b/two").await), ErrorKind::AlreadyExists);
        assert_eq!(kind(hard_link("a", "z").await), ErrorKind::PermissionDenied);
        write("a/one", "both").await.expect("the test file should exist");
        assert_eq!(
            read("b/two")
                .await
                .expect("the file should be readable through an equivalent path or a hard link"),
            b"both"
        );
        assert_eq!(copy("b/two", "b/three").await.expect("the test file should be accessible"), 4);
        write("b/two", "").await.expect("the test file should exist");
        assert_eq!(read("b/three").await.expect("the copy should be readable"), b"both");
        assert_eq!(kind(copy("a", "z").await), ErrorKind::InvalidInput);

        rename("b/three", "a/one").await.expect("renaming over an existing file should succeed");
        assert_eq!(read("a/one").await.expect("the rename's target should be readable"), b"both");
        assert_eq!(kind(rename("b/three", "z").await), ErrorKind::NotFound);
        assert_eq!(kind(rename("a/one", "b").await), ErrorKind::IsADirectory);
        assert_eq!(kind(rename("a", "z").await), ErrorKind::Unsupported);

        let found = metadata("a/one").await.expect("the test file should be accessible");
        assert!(found.is_file() && !found.is_dir() && found.len() == 4);
        assert!(metadata("a").await.expect("the test directory should exist").file_type().is_dir());
        assert_eq!(kind(metadata("z").await), ErrorKind::NotFound);

        assert_eq!(kind(remove_file("b").await), ErrorKind::IsADirectory);
        assert_eq!(kind(remove_dir("a/one").await), ErrorKind::NotADirectory);
        assert_eq!(kind(remove_dir("a").await), ErrorKind::DirectoryNotEmpty);
        assert_eq!(kind(remove_dir_all("a/one").await), ErrorKind::NotADirectory);
        assert_eq!(kind(remove_dir_all("a/..").await), ErrorKind::ResourceBusy);
        remove_file("a/one").await.expect("the test file should be accessible");
        assert_eq!(kind(remove_file("a/one").await), ErrorKind::NotFound);
        remove_dir("a").await.expect("removing an empty directory should succeed");
        remove_dir_all("b").await.expect("the test directory should exist");
        assert_eq!(kind(remove_dir_all("b").await), ErrorKind::NotFound);
        assert!(
            read_dir("/")
                .await
                .expect("the root directory should open")
                .next_entry()
                .await
                .expect("listing a directory should succeed")
                .is_none()
        );
    });
}

#[test]
fn read_dir_order_depends_on_the_seed() {
    let listed = |seed| {
        TestMachine::new(seed).run(async {
            create_dir_all("d/below").await.expect("creating nested directories should succeed");
            for name in ["d/one", "d/two", "d/below/three", "d.txt"] {
                write(name, name).await.expect("file I/O should succeed without disk faults");
            }
            assert_eq!(kind(read_dir("d/one").await), ErrorKind::NotADirectory);
            let (mut entries, mut names) =
                (read_dir("/d").await.expect("the test directory should exist"), Vec::new());
            while let Some(entry) = entries.next_entry().await.expect("listing a directory should succeed") {
                let is_file = entry.file_type().await.expect("the test file should exist").is_file();
                assert_eq!(entry.path().display().to_string(), format!("/d/{}", entry.file_name().display()));
                names.push((entry.file_name().into_string().expect("file names should be UTF-8"), is_file));
            }
            names
        })
    };
    let orders: BTreeSet<_> = (0..50).map(listed).collect();
    assert_eq!(orders.len(), 6, "all six listing orders should occur: {orders:?}");
    let names = [("below".to_owned(), false), ("one".to_owned(), true), ("two".to_owned(), true)];
    assert_eq!(orders.first().expect("the set of listing orders is not empty"), &names);
}

#[test]
fn cloned_file_handles_share_one_file_position() {
    TestMachine::new(1).run(async {
        let mut file = File::create_new("f").await.expect("creating an unused path should succeed");
        assert_eq!(kind(File::create_new("f").await), ErrorKind::AlreadyExists);
        file.write_all(b"0123456789").await.expect("file I/O should succeed without disk faults");
        assert_eq!(file.read(&mut [0; 4]).await.expect("reading at the end of the file should succeed"), 0);
        assert_eq!(file.seek(SeekFrom::End(-8)).await.expect("seeking to a valid offset should succeed"), 2);
        let mut clone = file.try_clone().await.expect("cloning the file handle should succeed");
        let mut two = [0; 2];
        clone.read_exact(&mut two).await.expect("the file should have two more bytes");
        assert_eq!(&two, b"23");
        assert_eq!(file.write(b"xy").await.expect("file I/O should succeed without disk faults"), 2);
        let mut rest = b"rest: ".to_vec();
        assert_eq!(
            clone.read_to_end(&mut rest).await.expect("file I/O should succeed without disk faults"),
            4
        );
        assert_eq!(rest, b"rest: 6789");
        assert_eq!(
            file.seek(SeekFrom::Current(-3)).await.expect("seeking to a valid offset should succeed"),
            7
        );
        assert_eq!(kind(file.read_exact(&mut [0; 4]).await), ErrorKind::UnexpectedEof);
        assert_eq!(kind(file.seek(SeekFrom::Current(-11)).await), ErrorKind::InvalidInput);
        assert_eq!(kind(file.seek(SeekFrom::Start(u64::MAX)).await), ErrorKind::InvalidInput);

        file.seek(SeekFrom::Start(i64::MAX as u64)).await.expect("seeking to i64::MAX should succeed");
        assert_eq!(file.read(&mut two).await.expect("reading past the end of the file should succeed"), 0);
        assert_eq!(kind(file.write(b"x").await), ErrorKind::FileTooLarge);
        assert_eq!(kind(file.set_len(u64::MAX).await), ErrorKind::FileTooLarge);
        file.set_len(5).await.expect("file I/O should succeed without disk faults");
        file.set_len(6).await.expect("file I/O should succeed without disk faults");
        assert_eq!(read("f").await.expect("the test file should be accessible"), b"0123x\0");
        write("f", b"\xff").await.expect("file I/O should succeed without disk faults");
        assert_eq!(kind(read_to_string("f").await), ErrorKind::InvalidData);
    });
}

#[test]
fn open_options_behave_as_in_std() {
    TestMachine::new(1).run(async {
        write("f", "old").await.expect("file I/O should succeed without disk faults");
        let open = async |flags: &str, path: &str| {
            let has = |flag| flags.contains(flag);
            let mut options = File::options();
            options.read(has('r')).write(has('w')).append(has('a'));
            options.truncate(has('t')).create(has('c')).create_new(has('n')).open(path).await
        };
        for contradiction in ["", "t", "rc", "rn", "rt", "at"] {
            assert_eq!(
                kind(open(contradiction, "f").await),
                ErrorKind::InvalidInput,
                "the open flags `{contradiction}` should be refused"
            );
        }
        for missing in ["r", "w", "a", "wt"] {
            assert_eq!(
                kind(open(missing, "g").await),
                ErrorKind::NotFound,
                "the open flags `{missing}` should not create a file"
            );
        }
        assert_eq!(kind(open("rw", "/").await), ErrorKind::IsADirectory);
        assert_eq!(kind(open("wn", "/").await), ErrorKind::AlreadyExists);
        open("ac", "f")
            .await
            .expect("the test file should exist")
            .write_all(b" and new")
            .await
            .expect("file I/O should succeed without disk faults");
        assert_eq!(read("f").await.expect("the test file should be accessible"), b"old and new");
        open("w", "f")
            .await
            .expect("the test file should exist")
            .write_all(b"OLD")
            .await
            .expect("file I/O should succeed without disk faults");
        assert_eq!(read("f").await.expect("the test file should be accessible"), b"OLD and new");
        open("wt", "f").await.expect("the test file should exist");
        assert_eq!(read("f").await.expect("the test file should be accessible"), b"");

        let mut only_read = open("r", "f").await.expect("the test file should exist");
        assert_eq!(kind(only_read.write(b"x").await), uncategorized_kind());
        assert_eq!(kind(only_read.set_len(0).await), ErrorKind::InvalidInput);
        assert_eq!(
            kind(open("w", "f").await.expect("the test file should exist").read(&mut [0]).await),
            uncategorized_kind()
        );
        assert_eq!(
            kind(open("r", "/").await.expect("the root directory should open").read(&mut [0]).await),
            ErrorKind::IsADirectory
        );
    });
}

#[test]
fn concurrent_appends_do_not_overwrite_each_other() {
    let run = |seed| {
        let fixture = TestMachine::new(seed);
        let log = fixture.run(async {
            let open = async || {
                OpenOptions::new()
                    .append(true)
                    .create(true)
                    .open("log")
                    .await
                    .expect("the test file should be accessible")
            };
            let (one, two) = (open().await, open().await);
            let clone = one.try_clone().await.expect("cloning the file handle should succeed");
            let append = |(mut file, letter): (File, u8)| {
                spawn(async move {
                    for _ in 0..10 {
                        file.write_all(&[letter; 3])
                            .await
                            .expect("file I/O should succeed without disk faults");
                    }
                })
            };
            for task in [(one, b'a'), (two, b'b'), (clone, b'c')].map(append) {
                task.await.expect("the appending task should finish");
            }
            read("log").await.expect("the test file should be accessible")
        });
        (log, fixture.world.digest())
    };
    let mut logs = BTreeSet::new();
    for seed in 0..20 {
        let (log, digest) = run(seed);
        let (records, rest) = log.as_chunks::<3>();
        assert!(
            rest.is_empty() && records.iter().all(|[a, b, c]| a == b && b == c),
            "appends should not interleave: {records:?}"
        );
        for letter in *b"abc" {
            assert_eq!(records.iter().filter(|record| record[0] == letter).count(), 10);
        }
        assert_eq!(run(seed), (log.clone(), digest), "the same seed should give the same run");
        logs.insert(log);
    }
    assert!(logs.len() > 1, "the order of appends should depend on the seed");
}

#[test]
fn full_disk_returns_storage_full() {
    let fixture = TestMachine::new(1);
    fixture.run(async { write("f", "four").await.expect("writing should succeed while the disk has space") });
    let full = fixture.world.inject(&Fault::NoSpace(NoSpace { node: NODE, left_bytes: 3 }));
    fixture.run(async {
        let mut file = OpenOptions::new().append(true).open("f").await.expect("the test file should exist");
        let error = file
            .write_all(b"more")
            .await
            .expect_err("four bytes should not fit into three bytes of free space");
        assert_eq!(error.kind(), ErrorKind::StorageFull);
        assert_eq!(error.to_string(), "f: no space left on the device");
        assert_eq!(kind(file.set_len(8).await), ErrorKind::StorageFull);
        file.write_all(b"yes").await.expect("three bytes should fit into the free space");
        assert_eq!(read("f").await.expect("the test file should be accessible"), b"fouryes");
    });
    fixture.world.recover(full);
    fixture.run(async { write("g", "more").await.expect("writing should succeed while the disk has space") });
}

#[test]
fn disk_faults_cause_io_errors_and_short_reads() {
    let fixture = TestMachine::new(1);
    fixture.run(async {
        write("f", [7; 10_000]).await.expect("file I/O should succeed without disk faults");
        File::open("f")
            .await
            .expect("the test file should exist")
            .sync_all()
            .await
            .expect("file I/O should succeed without disk faults");
        sync_root().await;
    });
    fixture.cycle_power();
    let bad = fixture.world.inject(&Fault::IoError(IoError {
        node: NODE,
        read_ppm: 1_000_000,
        write_ppm: 1_000_000,
    }));
    fixture.run(async {
        let error = read("f").await.expect_err("reading from a failing device should fail");
        assert_eq!(error.kind(), uncategorized_kind());
        assert_eq!(error.to_string(), "f: input/output error during read: the device failed");
        assert_eq!(kind(write("g", "x").await), uncategorized_kind());
    });
    fixture.world.recover(bad);
    let short = fixture.world.inject(&Fault::ShortRead(ShortRead { node: NODE, ppm: 900_000 }));
    fixture.run(async {
        assert_eq!(read("f").await.expect("reading should succeed after the I/O fault ends"), [7; 10_000]);
        let (mut file, mut buffer) = (File::open("f").await.expect("the test file should exist"), [0; 9_000]);
        assert!(file.read(&mut buffer).await.expect("a short read should succeed") < 9_000);
        file.seek(SeekFrom::Start(0)).await.expect("seeking to a valid offset should succeed");
        file.read_exact(&mut buffer).await.expect("read_exact should retry short reads");
        assert_eq!(buffer, [7; 9_000]);
    });
    fixture.world.recover(short);
}

/// A cancelled write takes effect, a cancelled read consumes no bytes, and neither blocks later operations.
#[test]
fn cancelled_operations_leave_the_file_consistent() {
    let fixture = TestMachine::new(1);
    fixture.run(async {
        write("f", "0123456789").await.expect("file I/O should succeed without disk faults");
        File::open("f")
            .await
            .expect("the test file should exist")
            .sync_all()
            .await
            .expect("file I/O should succeed without disk faults");
        sync_root().await;
    });
    fixture.cycle_power();
    let stalled = fixture.world.inject(&Fault::DiskStall(DiskStall { node: NODE }));
    let moment = Duration::from_millis(1);
    let result = fixture.start(async move {
        let mut file =
            OpenOptions::new().read(true).write(true).open("f").await.expect("the test file should exist");
        let mut clone = file.try_clone().await.expect("cloning the file handle should succeed");
        assert!(
            timeout(moment, file.read(&mut [0; 5])).await.is_err(),
            "a read from a stalled disk should time out"
        );
        sleep(moment * 10).await;
        let mut two = [0; 2];
        file.read_exact(&mut two).await.expect("file I/O should succeed without disk faults");
        assert_eq!(&two, b"01");
        assert!(
            timeout(Duration::from_nanos(1), file.write(b"ab")).await.is_err(),
            "a write should not finish within 1 ns"
        );
        clone.write_all(b"cd").await.expect("file I/O should succeed without disk faults");
        file.write_all(b"ef").await.expect("file I/O should succeed without disk faults");
        assert!(
            timeout(Duration::from_nanos(1), file.write(b"ghij")).await.is_err(),
            "a write should not finish within 1 ns"
        );
        assert_eq!(file.metadata().await.expect("the test file should be accessible").len(), 12);
        read("f").await.expect("the test file should be accessible")
    });
    fixture.world.next(Time::ZERO + Duration::from_secs(1));
    assert!(result.borrow().is_none());
    fixture.world.recover(stalled);
    assert_eq!(fixture.world.next(Time::FAR), None);
    assert_eq!(result.take().expect("the program should have finished"), b"01abcdefghij");
}

#[test]
fn file_access_on_a_client_is_unsupported() {
    let fixture = TestMachine::new(1);
    let result = fixture.start_at(ClientId(1).into(), async { read("f").await });
    assert_eq!(fixture.world.next(Time::FAR), None);
    let error = result
        .take()
        .expect("the program should have finished")
        .expect_err("file access on a client should fail");
    assert_eq!(
        (error.kind(), &*error.to_string()),
        (ErrorKind::Unsupported, "f: c1 has no disk, for it is a client")
    );
}

/// Uses only the traits, as third-party code does.
#[test]
fn file_implements_the_futures_io_traits() {
    use futures::{AsyncReadExt, AsyncSeekExt, AsyncWriteExt};

    TestMachine::new(1).run(async {
        let mut file = File::create_new("f").await.expect("creating an unused path should succeed");
        AsyncWriteExt::write_all(&mut file, b"0123456789")
            .await
            .expect("file I/O should succeed without disk faults");
        AsyncWriteExt::close(&mut file).await.expect("file I/O should succeed without disk faults");
        assert_eq!(
            AsyncSeekExt::seek(&mut file, SeekFrom::Start(6))
                .await
                .expect("seeking to a valid offset should succeed"),
            6
        );
        let mut rest = Vec::new();
        AsyncReadExt::read_to_end(&mut file, &mut rest)
            .await
            .expect("file I/O should succeed without disk faults");
        assert_eq!(rest, b"6789");
    });
}

#[cfg(feature = "tokio")]
#[test]
fn file_implements_the_tokio_io_traits() {
    use std::future::poll_fn;
    use std::pin::Pin;

    use tokio::io::{AsyncRead, AsyncSeek, AsyncWrite, ReadBuf};

    TestMachine::new(1).run(async {
        let mut file = File::create_new("f").await.expect("creating an unused path should succeed");
        let mut file = Pin::new(&mut file);
        let written = poll_fn(|context| AsyncWrite::poll_write(file.as_mut(), context, b"0123456789")).await;
        assert_eq!(written.expect("file I/O should succeed without disk faults"), 10);
        poll_fn(|context| AsyncWrite::poll_flush(file.as_mut(), context))
            .await
            .expect("file I/O should succeed without disk faults");
        AsyncSeek::start_seek(file.as_mut(), SeekFrom::End(-4)).expect("starting a seek cannot fail");
        for _ in 0..2 {
            let at = poll_fn(|context| AsyncSeek::poll_complete(file.as_mut(), context)).await;
            assert_eq!(at.expect("seeking to a valid offset should succeed"), 6);
        }
        let (mut buffer, mut read) = ([0; 8], 0);
        while read < 4 {
            let mut buffer = ReadBuf::new(&mut buffer[read..]);
            poll_fn(|context| AsyncRead::poll_read(file.as_mut(), context, &mut buffer))
                .await
                .expect("reading the rest of the file should succeed");
            read += buffer.filled().len();
        }
        assert_eq!(&buffer, b"6789\0\0\0\0");
    });
}
