//! One machine with a disk, what its programs see of it, and what a power loss leaves.

use std::cell::{Cell, RefCell};
use std::collections::BTreeSet;
use std::future::Future;
use std::io::{ErrorKind, SeekFrom};
use std::rc::Rc;
use std::time::Duration;

use contract::{Address, ClientId, NodeId, Seed, Time};
use sim::fault::{DiskStall, IoError, NoSpace, ShortRead};
use sim::{Fault, World, WorldConfig, disk_profile};

use super::place::nameless;
use super::*;
use crate::time::{sleep, timeout};
use crate::{Machine, Packet, Shared, spawn};

const NODE: NodeId = NodeId(1);

struct Rig {
    world: World<Packet>,
    shared: Rc<Shared>,
}

impl Rig {
    fn new(seed: u64) -> Self {
        let disk = disk_profile("nvme").expect("a known profile");
        let config = WorldConfig { seed: Seed(seed), nodes: 1, clients: 1, disk, ..WorldConfig::default() };
        Self { world: World::new(&config), shared: Shared::new(Seed(seed), 1, 1) }
    }

    /// Begins a program on the node: its result, once there is one.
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
        let place = Rc::clone(&result);
        machine.run(async move {
            let value = program.await;
            *place.borrow_mut() = Some(value);
        });
        result
    }

    /// Runs a program to its end.
    fn run<T: 'static>(&self, program: impl Future<Output = T> + 'static) -> T {
        let result = self.start(program);
        assert_eq!(self.world.next(Time::FAR), None, "nobody sends anything");
        result.take().expect("nothing is left to wait for")
    }

    fn cycle_power(&self) {
        self.world.crash(NODE);
        self.world.restart(NODE);
    }
}

fn kind<T: std::fmt::Debug>(result: io::Result<T>) -> ErrorKind {
    result.expect_err("it must fail").kind()
}

async fn sync_root() {
    File::open("/").await.expect("the root").sync_all().await.expect("a sound disk");
}

#[test]
fn a_log_survives_as_far_as_it_was_synced() {
    let (mut lost, mut kept) = (0, 0);
    for seed in 0..200 {
        let rig = Rig::new(seed);
        let (written, synced) = (Rc::new(Cell::new(0_u64)), Rc::new(Cell::new(0_u64)));
        let (writing, syncing) = (Rc::clone(&written), Rc::clone(&synced));
        let _ = rig.start(async move {
            let mut log = OpenOptions::new().append(true).create(true).open("log").await.expect("it is made");
            sync_root().await;
            for record in 1_u64.. {
                log.write_all(&record.to_le_bytes().repeat(100)).await.expect("a sound disk");
                writing.set(record);
                if record % 5 == 0 {
                    log.sync_data().await.expect("a sound disk");
                    syncing.set(record);
                }
            }
        });
        rig.world.next(Time::ZERO + Duration::from_micros(6_000 + 211 * seed));
        rig.cycle_power();
        let log = rig.run(async { read("log").await });
        if synced.get() == 0 && log.is_err() {
            continue;
        }
        let log = log.expect("its name was synced");
        let whole = |(record, found): &(u64, &[u8])| *found == record.to_le_bytes().repeat(100);
        let whole = (1..).zip(log.chunks(800)).take_while(whole).count() as u64;
        assert!(whole >= synced.get(), "seed {seed}: {whole} records are left, {} were synced", synced.get());
        lost += u64::from(whole < written.get());
        kept += u64::from(whole > synced.get());
    }
    assert!(lost > 20 && kept > 20, "what was not synced is lost at times, and at times not: {lost}, {kept}");
}

#[test]
fn a_rename_is_durable_with_the_sync_of_its_directory() {
    let outcomes = |is_synced: bool| -> BTreeSet<(bool, String)> {
        let outcome = |seed| {
            let rig = Rig::new(seed);
            rig.run(async move {
                for name in ["old", "new"] {
                    write(name, name).await.expect("a sound disk");
                    File::open(name).await.expect("it is there").sync_all().await.expect("a sound disk");
                }
                sync_root().await;
                rename("new", "old").await.expect("a sound disk");
                if is_synced {
                    sync_root().await;
                }
            });
            rig.cycle_power();
            rig.run(async {
                (try_exists("new").await.expect("a path"), read_to_string("old").await.expect("one"))
            })
        };
        (0..30).map(outcome).collect()
    };
    let (undone, done) = ((true, "old".to_owned()), (false, "new".to_owned()));
    assert_eq!(outcomes(false), BTreeSet::from([undone, done.clone()]));
    assert_eq!(outcomes(true), BTreeSet::from([done]));
}

#[test]
fn names_come_and_go() {
    Rig::new(1).run(async {
        create_dir("a").await.expect("a free name");
        assert_eq!(kind(create_dir("a").await), ErrorKind::AlreadyExists);
        assert_eq!(kind(create_dir("b/c").await), ErrorKind::NotFound);
        create_dir_all("/b/c/d").await.expect("free names");
        create_dir_all("b/c").await.expect("it is there already");
        create_dir_all("").await.expect("as std has it");

        write("a/one", "1").await.expect("a directory");
        assert_eq!(kind(write("x/one", "1").await), ErrorKind::NotFound);
        assert_eq!(kind(write("a/one/more", "1").await), ErrorKind::NotADirectory);
        assert_eq!(kind(write("a", "1").await), ErrorKind::IsADirectory);
        assert_eq!(kind(create_dir_all("a/one/more").await), ErrorKind::NotADirectory);
        assert_eq!(kind(create_dir_all("a/one").await), ErrorKind::AlreadyExists);
        assert_eq!(kind(try_exists("a/one/more").await), ErrorKind::NotADirectory);
        assert_eq!(read_to_string("/b/../a/./one").await.expect("the same file"), "1");

        hard_link("a/one", "b/two").await.expect("a free name");
        assert_eq!(kind(hard_link("a/one", "b/two").await), ErrorKind::AlreadyExists);
        assert_eq!(kind(hard_link("a", "z").await), ErrorKind::PermissionDenied);
        write("a/one", "both").await.expect("it is there");
        assert_eq!(read("b/two").await.expect("the same file"), b"both");
        assert_eq!(copy("b/two", "b/three").await.expect("a file"), 4);
        write("b/two", "").await.expect("it is there");
        assert_eq!(read("b/three").await.expect("a file of its own"), b"both");
        assert_eq!(kind(copy("a", "z").await), ErrorKind::InvalidInput);

        rename("b/three", "a/one").await.expect("both are there");
        assert_eq!(read("a/one").await.expect("it was replaced"), b"both");
        assert_eq!(kind(rename("b/three", "z").await), ErrorKind::NotFound);
        assert_eq!(kind(rename("a/one", "b").await), ErrorKind::IsADirectory);
        assert_eq!(kind(rename("a", "z").await), ErrorKind::Unsupported);

        let found = metadata("a/one").await.expect("a file");
        assert!(found.is_file() && !found.is_dir() && found.len() == 4);
        assert!(metadata("a").await.expect("a directory").file_type().is_dir());
        assert_eq!(kind(metadata("z").await), ErrorKind::NotFound);

        assert_eq!(kind(remove_file("b").await), ErrorKind::IsADirectory);
        assert_eq!(kind(remove_dir("a/one").await), ErrorKind::NotADirectory);
        assert_eq!(kind(remove_dir("a").await), ErrorKind::DirectoryNotEmpty);
        assert_eq!(kind(remove_dir_all("a/one").await), ErrorKind::NotADirectory);
        assert_eq!(kind(remove_dir_all("a/..").await), ErrorKind::ResourceBusy);
        remove_file("a/one").await.expect("a file");
        assert_eq!(kind(remove_file("a/one").await), ErrorKind::NotFound);
        remove_dir("a").await.expect("it is empty");
        remove_dir_all("b").await.expect("a directory");
        assert_eq!(kind(remove_dir_all("b").await), ErrorKind::NotFound);
        assert!(read_dir("/").await.expect("the root").next_entry().await.expect("none").is_none());
    });
}

#[test]
fn a_directory_lists_its_names_in_no_order() {
    let listed = |seed| {
        Rig::new(seed).run(async {
            create_dir_all("d/below").await.expect("free names");
            for name in ["d/one", "d/two", "d/below/three", "d.txt"] {
                write(name, name).await.expect("a sound disk");
            }
            assert_eq!(kind(read_dir("d/one").await), ErrorKind::NotADirectory);
            let (mut entries, mut names) = (read_dir("/d").await.expect("a directory"), Vec::new());
            while let Some(entry) = entries.next_entry().await.expect("no error") {
                let is_file = entry.file_type().await.expect("it is there").is_file();
                assert_eq!(entry.path(), Path::new("/d").join(entry.file_name()));
                names.push((entry.file_name().into_string().expect("text"), is_file));
            }
            names
        })
    };
    let orders: BTreeSet<_> = (0..50).map(listed).collect();
    assert_eq!(orders.len(), 6, "{orders:?}");
    let names = [("below".to_owned(), false), ("one".to_owned(), true), ("two".to_owned(), true)];
    assert_eq!(orders.first().expect("six"), &names);
}

#[test]
fn a_file_is_read_and_written_at_its_position() {
    Rig::new(1).run(async {
        let mut file = File::create_new("f").await.expect("a free name");
        assert_eq!(kind(File::create_new("f").await), ErrorKind::AlreadyExists);
        file.write_all(b"0123456789").await.expect("a sound disk");
        assert_eq!(file.read(&mut [0; 4]).await.expect("the end"), 0);
        assert_eq!(file.seek(SeekFrom::End(-8)).await.expect("a place"), 2);
        let mut clone = file.try_clone().await.expect("another handle");
        let mut two = [0; 2];
        clone.read_exact(&mut two).await.expect("there is more");
        assert_eq!(&two, b"23");
        assert_eq!(file.write(b"xy").await.expect("a sound disk"), 2);
        let mut rest = b"rest: ".to_vec();
        assert_eq!(clone.read_to_end(&mut rest).await.expect("a sound disk"), 4);
        assert_eq!(rest, b"rest: 6789");
        assert_eq!(file.seek(SeekFrom::Current(-3)).await.expect("a place"), 7);
        assert_eq!(kind(file.read_exact(&mut [0; 4]).await), ErrorKind::UnexpectedEof);
        assert_eq!(kind(file.seek(SeekFrom::Current(-11)).await), ErrorKind::InvalidInput);
        assert_eq!(kind(file.seek(SeekFrom::Start(u64::MAX)).await), ErrorKind::InvalidInput);

        file.seek(SeekFrom::Start(i64::MAX as u64)).await.expect("as on Linux");
        assert_eq!(file.read(&mut two).await.expect("far behind the end"), 0);
        assert_eq!(kind(file.write(b"x").await), ErrorKind::FileTooLarge);
        assert_eq!(kind(file.set_len(u64::MAX).await), ErrorKind::FileTooLarge);
        file.set_len(5).await.expect("a sound disk");
        file.set_len(6).await.expect("a sound disk");
        assert_eq!(read("f").await.expect("a file"), b"0123x\0");
        write("f", b"\xff").await.expect("a sound disk");
        assert_eq!(kind(read_to_string("f").await), ErrorKind::InvalidData);
    });
}

#[test]
fn a_file_is_opened_as_std_does() {
    Rig::new(1).run(async {
        write("f", "old").await.expect("a sound disk");
        let open = async |flags: &str, path: &str| {
            let has = |flag| flags.contains(flag);
            let mut options = File::options();
            options.read(has('r')).write(has('w')).append(has('a'));
            options.truncate(has('t')).create(has('c')).create_new(has('n')).open(path).await
        };
        for contradiction in ["", "t", "rc", "rn", "rt", "at"] {
            assert_eq!(kind(open(contradiction, "f").await), ErrorKind::InvalidInput, "{contradiction}");
        }
        for missing in ["r", "w", "a", "wt"] {
            assert_eq!(kind(open(missing, "g").await), ErrorKind::NotFound, "{missing}");
        }
        assert_eq!(kind(open("rw", "/").await), ErrorKind::IsADirectory);
        assert_eq!(kind(open("wn", "/").await), ErrorKind::AlreadyExists);
        open("ac", "f").await.expect("it is there").write_all(b" and new").await.expect("a sound disk");
        assert_eq!(read("f").await.expect("a file"), b"old and new");
        open("w", "f").await.expect("it is there").write_all(b"OLD").await.expect("a sound disk");
        assert_eq!(read("f").await.expect("a file"), b"OLD and new");
        open("wt", "f").await.expect("it is there");
        assert_eq!(read("f").await.expect("a file"), b"");

        let mut only_read = open("r", "f").await.expect("it is there");
        assert_eq!(kind(only_read.write(b"x").await), nameless());
        assert_eq!(kind(only_read.set_len(0).await), ErrorKind::InvalidInput);
        assert_eq!(kind(open("w", "f").await.expect("it is there").read(&mut [0]).await), nameless());
        assert_eq!(
            kind(open("r", "/").await.expect("the root").read(&mut [0]).await),
            ErrorKind::IsADirectory
        );
    });
}

#[test]
fn who_appends_overwrites_nobody() {
    let run = |seed| {
        let rig = Rig::new(seed);
        let log = rig.run(async {
            let open =
                async || OpenOptions::new().append(true).create(true).open("log").await.expect("a file");
            let (one, two) = (open().await, open().await);
            let clone = one.try_clone().await.expect("another handle");
            let append = |(mut file, letter): (File, u8)| {
                spawn(async move {
                    for _ in 0..10 {
                        file.write_all(&[letter; 3]).await.expect("a sound disk");
                    }
                })
            };
            for task in [(one, b'a'), (two, b'b'), (clone, b'c')].map(append) {
                task.await.expect("it ends");
            }
            read("log").await.expect("a file")
        });
        (log, rig.world.digest())
    };
    let mut logs = BTreeSet::new();
    for seed in 0..20 {
        let (log, digest) = run(seed);
        let (records, rest) = log.as_chunks::<3>();
        assert!(rest.is_empty() && records.iter().all(|[a, b, c]| a == b && b == c), "{records:?}");
        for letter in *b"abc" {
            assert_eq!(records.iter().filter(|record| record[0] == letter).count(), 10);
        }
        assert_eq!(run(seed), (log.clone(), digest), "the same seed gives the same run");
        logs.insert(log);
    }
    assert!(logs.len() > 1, "whose turn it is depends on the seed");
}

#[test]
fn a_full_disk_says_so() {
    let rig = Rig::new(1);
    rig.run(async { write("f", "four").await.expect("there is space") });
    let full = rig.world.inject(&Fault::NoSpace(NoSpace { node: NODE, left_bytes: 3 }));
    rig.run(async {
        let mut file = OpenOptions::new().append(true).open("f").await.expect("it is there");
        let error = file.write_all(b"more").await.expect_err("there are three bytes");
        assert_eq!(error.kind(), ErrorKind::StorageFull);
        assert_eq!(error.to_string(), "f: no space left on the device");
        assert_eq!(kind(file.set_len(8).await), ErrorKind::StorageFull);
        file.write_all(b"yes").await.expect("three bytes");
        assert_eq!(read("f").await.expect("a file"), b"fouryes");
    });
    rig.world.recover(full);
    rig.run(async { write("g", "more").await.expect("there is space") });
}

#[test]
fn a_failing_device_gives_errors_and_short_reads() {
    let rig = Rig::new(1);
    rig.run(async {
        write("f", [7; 10_000]).await.expect("a sound disk");
        File::open("f").await.expect("it is there").sync_all().await.expect("a sound disk");
        sync_root().await;
    });
    rig.cycle_power();
    let bad =
        rig.world.inject(&Fault::IoError(IoError { node: NODE, read_ppm: 1_000_000, write_ppm: 1_000_000 }));
    rig.run(async {
        let error = read("f").await.expect_err("nothing can be read");
        assert_eq!(error.kind(), nameless());
        assert_eq!(error.to_string(), "f: input/output error during read: the device failed");
        assert_eq!(kind(write("g", "x").await), nameless());
    });
    rig.world.recover(bad);
    let short = rig.world.inject(&Fault::ShortRead(ShortRead { node: NODE, ppm: 900_000 }));
    rig.run(async {
        assert_eq!(read("f").await.expect("it can be read again"), [7; 10_000]);
        let (mut file, mut buffer) = (File::open("f").await.expect("it is there"), [0; 9_000]);
        assert!(file.read(&mut buffer).await.expect("some") < 9_000);
        file.seek(SeekFrom::Start(0)).await.expect("a place");
        file.read_exact(&mut buffer).await.expect("all of it");
        assert_eq!(buffer, [7; 9_000]);
    });
    rig.world.recover(short);
}

/// What is given up goes on: a write happens, a read gives its bytes back, and nobody waits for ever.
#[test]
fn what_is_given_up_harms_nobody() {
    let rig = Rig::new(1);
    rig.run(async {
        write("f", "0123456789").await.expect("a sound disk");
        File::open("f").await.expect("it is there").sync_all().await.expect("a sound disk");
        sync_root().await;
    });
    rig.cycle_power();
    let stalled = rig.world.inject(&Fault::DiskStall(DiskStall { node: NODE }));
    let moment = Duration::from_millis(1);
    let result = rig.start(async move {
        let mut file = OpenOptions::new().read(true).write(true).open("f").await.expect("it is there");
        let mut clone = file.try_clone().await.expect("another handle");
        assert!(timeout(moment, file.read(&mut [0; 5])).await.is_err(), "the disk stands still");
        sleep(moment * 10).await;
        let mut two = [0; 2];
        file.read_exact(&mut two).await.expect("a sound disk");
        assert_eq!(&two, b"01");
        assert!(timeout(Duration::from_nanos(1), file.write(b"ab")).await.is_err(), "a write takes longer");
        clone.write_all(b"cd").await.expect("a sound disk");
        file.write_all(b"ef").await.expect("a sound disk");
        assert!(timeout(Duration::from_nanos(1), file.write(b"ghij")).await.is_err(), "a write takes longer");
        assert_eq!(file.metadata().await.expect("a file").len(), 12);
        read("f").await.expect("a file")
    });
    rig.world.next(Time::ZERO + Duration::from_secs(1));
    assert!(result.borrow().is_none());
    rig.world.recover(stalled);
    assert_eq!(rig.world.next(Time::FAR), None);
    assert_eq!(result.take().expect("it ended"), b"01abcdefghij");
}

#[test]
fn a_client_has_no_disk() {
    let rig = Rig::new(1);
    let result = rig.start_at(ClientId(1).into(), async { read("f").await });
    assert_eq!(rig.world.next(Time::FAR), None);
    let error = result.take().expect("it ended").expect_err("there is no disk");
    assert_eq!(
        (error.kind(), &*error.to_string()),
        (ErrorKind::Unsupported, "f: c1 has no disk, for it is a client")
    );
}

/// By the traits alone, as others' code does it.
#[test]
fn a_file_has_the_traits_of_futures() {
    use futures::{AsyncReadExt, AsyncSeekExt, AsyncWriteExt};

    Rig::new(1).run(async {
        let mut file = File::create_new("f").await.expect("a free name");
        AsyncWriteExt::write_all(&mut file, b"0123456789").await.expect("a sound disk");
        AsyncWriteExt::close(&mut file).await.expect("a sound disk");
        assert_eq!(AsyncSeekExt::seek(&mut file, SeekFrom::Start(6)).await.expect("a place"), 6);
        let mut rest = Vec::new();
        AsyncReadExt::read_to_end(&mut file, &mut rest).await.expect("a sound disk");
        assert_eq!(rest, b"6789");
    });
}

#[cfg(feature = "tokio")]
#[test]
fn a_file_has_the_traits_of_tokio() {
    use std::future::poll_fn;
    use std::pin::Pin;

    use tokio::io::{AsyncRead, AsyncSeek, AsyncWrite, ReadBuf};

    Rig::new(1).run(async {
        let mut file = File::create_new("f").await.expect("a free name");
        let mut file = Pin::new(&mut file);
        let written = poll_fn(|context| AsyncWrite::poll_write(file.as_mut(), context, b"0123456789")).await;
        assert_eq!(written.expect("a sound disk"), 10);
        poll_fn(|context| AsyncWrite::poll_flush(file.as_mut(), context)).await.expect("a sound disk");
        AsyncSeek::start_seek(file.as_mut(), SeekFrom::End(-4)).expect("it is only noted");
        for _ in 0..2 {
            let at = poll_fn(|context| AsyncSeek::poll_complete(file.as_mut(), context)).await;
            assert_eq!(at.expect("a place"), 6);
        }
        let (mut buffer, mut read) = ([0; 8], 0);
        while read < 4 {
            let mut buffer = ReadBuf::new(&mut buffer[read..]);
            poll_fn(|context| AsyncRead::poll_read(file.as_mut(), context, &mut buffer)).await.expect("more");
            read += buffer.filled().len();
        }
        assert_eq!(&buffer, b"6789\0\0\0\0");
    });
}
