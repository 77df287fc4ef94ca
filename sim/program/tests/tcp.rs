//! Connections between programs of a world that loses, cuts and crashes.

mod lab;

use std::cell::Cell;
use std::io::{self, ErrorKind};
use std::rc::Rc;
use std::time::Duration;

use contract::{NodeId, Time};
use lab::{Lab, ONE, TWO, bad, ms, pattern, seconds, taken};
use seedbed_program::io::{AsyncReadExt as _, AsyncWriteExt as _};
use seedbed_program::net::{TcpListener, TcpStream};
use seedbed_program::spawn;
use seedbed_program::time::{Instant, sleep, timeout};
use sim::config::Links;
use sim::fault::{Crash, Cut, Kill, Pause, SlowCpu};
use sim::{Blocking, Digest, Fault};

const WINDOW: usize = 65_536;

/// Takes one connection at port 80.
async fn accept() -> TcpStream {
    TcpListener::bind("0.0.0.0:80").await.expect("a free port").accept().await.expect("somebody").0
}

/// Answers each connection with what comes over it.
async fn echo() {
    let listener = TcpListener::bind("0.0.0.0:80").await.expect("a free port");
    loop {
        let (mut stream, peer) = listener.accept().await.expect("somebody");
        assert_eq!(stream.peer_addr().expect("it has one"), peer);
        drop(spawn(async move {
            let mut buffer = [0; 4096];
            while let Ok(length @ 1..) = stream.read(&mut buffer).await {
                if stream.write_all(&buffer[..length]).await.is_err() {
                    break;
                }
            }
        }));
    }
}

async fn ask(to: &str, question: &[u8]) -> io::Result<Vec<u8>> {
    let mut stream = TcpStream::connect(to).await?;
    stream.write_all(question).await?;
    stream.close().await?;
    let mut answer = Vec::new();
    stream.read_to_end(&mut answer).await?;
    Ok(answer)
}

#[test]
fn a_connection_takes_one_round_trip_and_so_does_an_answer() {
    let lab = Lab::steady();
    drop(lab.run(TWO, echo()));
    let times = lab.run(ONE, async {
        let start = Instant::now();
        let mut stream = TcpStream::connect("n2:80").await.expect("somebody listens");
        assert_eq!(stream.peer_addr().expect("it has one"), "10.0.0.2:80".parse().expect("an address"));
        let connected = start.elapsed();
        stream.write_all(b"hello").await.expect("it is open");
        let mut answer = [0; 5];
        stream.read_exact(&mut answer).await.expect("an answer");
        assert_eq!(&answer, b"hello");
        (connected, start.elapsed())
    });
    lab.go(Time::FAR);
    assert_eq!(taken(&times), (ms(20), ms(40)));
}

/// What a machine tells itself comes in order, though all of it comes at one moment.
#[test]
fn a_machine_connects_to_itself() {
    for seed in 0..20 {
        let lab = Lab::new(seed, bad(0.3));
        drop(lab.run(ONE, echo()));
        let question = pattern(300_000);
        let answer = lab.run(ONE, {
            let question = question.clone();
            async move {
                let (mut reading, mut writing) =
                    TcpStream::connect("n1:80").await.expect("it listens").into_split();
                drop(spawn(async move { writing.write_all(&question).await.expect("it reads") }));
                let mut answer = Vec::new();
                reading.read_to_end(&mut answer).await.expect("it answers");
                let refused = ask("n1:81", b"").await.expect_err("nobody listens").kind();
                (answer, refused, Instant::now().since_start())
            }
        });
        lab.go(Time::FAR);
        assert!(taken(&answer) == (question, ErrorKind::ConnectionRefused, Duration::ZERO), "seed {seed}");
    }
}

/// Both ways at once, each far more than the window holds.
#[test]
fn large_transfers_arrive_whole_and_in_order() {
    let mut resent = 0;
    for seed in 0..10 {
        let lab = Lab::new(seed, bad(0.05));
        let exchange = |stream: TcpStream, content: Vec<u8>| async move {
            let (mut reading, mut writing) = stream.into_split();
            let written = spawn(async move { writing.write_all(&content).await });
            let mut read = Vec::new();
            reading.read_to_end(&mut read).await.expect("it comes");
            written.await.expect("nobody aborts it").expect("it is read");
            read
        };
        let (there, back) = (pattern(400_000), pattern(300_001));
        let (own, other) = (there.clone(), back.clone());
        let at_two = lab.run(TWO, async move { exchange(accept().await, other).await });
        let at_one = lab.run(ONE, async move {
            exchange(TcpStream::connect("n2:80").await.expect("it listens"), own).await
        });
        lab.go(Time::FAR);
        assert!(taken(&at_two) == there && taken(&at_one) == back, "seed {seed}");
        resent += lab.world.stats().segments_resent;
    }
    assert!(resent > 100, "{resent} losses are no trial");
}

#[test]
fn who_has_said_all_still_hears_the_answer() {
    for seed in 0..20 {
        let lab = Lab::new(seed, bad(0.1));
        drop(lab.run(TWO, async {
            let mut stream = accept().await;
            let mut question = Vec::new();
            stream.read_to_end(&mut question).await.expect("it ends");
            sleep(seconds(1)).await;
            question.reverse();
            stream.write_all(&question).await.expect("the other side still reads");
        }));
        let answer = lab.run(ONE, async {
            let mut stream = TcpStream::connect("n2:80").await.expect("it listens");
            stream.write_all(b"abc").await.expect("it is open");
            stream.close().await.expect("once");
            let error = stream.write(b"d").await.expect_err("all was said");
            assert_eq!(error.to_string(), "Broken pipe (os error 32)");
            let mut answer = String::new();
            stream.read_to_string(&mut answer).await.expect("it ends in order");
            answer
        });
        lab.go(Time::FAR);
        assert_eq!(taken(&answer), "cba", "seed {seed}");
    }
}

/// Both sides end at the same moment, and both drop the stream: what is under way arrives all the same.
#[test]
fn a_dropped_connection_loses_nothing() {
    for seed in 0..50 {
        let lab = Lab::new(seed, bad(0.3));
        let talk = |mut stream: TcpStream| async move {
            sleep(ms(500)).await;
            stream.write_all(&pattern(5000)).await.expect("it is open");
            let (mut reading, writing) = stream.into_split();
            drop(writing);
            let mut heard = Vec::new();
            reading.read_to_end(&mut heard).await.expect("it ends in order");
            heard.len()
        };
        let two = lab.run(TWO, async move { talk(accept().await).await });
        let one =
            lab.run(ONE, async move { talk(TcpStream::connect("n2:80").await.expect("it listens")).await });
        lab.go(Time::FAR);
        assert_eq!((taken(&one), taken(&two)), (5000, 5000), "seed {seed}");
    }
}

/// A connection whose other side writes once, and is then disturbed. What its reader and writer see.
fn broken_by(strike: impl FnOnce(&mut Lab)) -> (io::Result<usize>, io::Result<usize>) {
    let mut lab = Lab::steady();
    drop(lab.run(TWO, async {
        let mut stream = accept().await;
        stream.write_all(b"unread").await.expect("it is open");
        std::future::pending::<()>().await;
    }));
    let seen = lab.run(ONE, async {
        let mut stream = TcpStream::connect("n2:80").await.expect("it listens");
        sleep(seconds(2)).await;
        stream.write_all(b"hello").await.expect("nobody knows yet");
        sleep(seconds(15)).await;
        assert_eq!(stream.read(&mut [0; 10]).await.expect("it had arrived"), 6);
        let read = timeout(seconds(1), stream.read(&mut [0; 10])).await.unwrap_or(Ok(0));
        (read, stream.write(b"more").await)
    });
    lab.go_for(seconds(1));
    strike(&mut lab);
    lab.go(Time::FAR);
    taken(&seen)
}

#[test]
fn a_broken_connection_is_reset() {
    let is_reset = |result: io::Result<usize>| {
        let error = result.expect_err("the connection is broken");
        assert_eq!(error.kind(), ErrorKind::ConnectionReset);
        assert_eq!(error.to_string(), "Connection reset by peer (os error 104)");
        #[cfg(target_os = "linux")]
        assert_eq!(error.to_string(), io::Error::from_raw_os_error(104).to_string());
    };
    let partition = broken_by(|lab| {
        lab.world.block(&[Links::at(ONE)], Blocking::Drop);
    });
    let power_loss = broken_by(|lab| {
        lab.world.crash(TWO);
    });
    let reboot = broken_by(|lab| {
        lab.world.crash(TWO);
        lab.restart(TWO);
    });
    for (read, written) in [partition, power_loss, reboot] {
        is_reset(read);
        is_reset(written);
    }
    let (read, written) = broken_by(|_| {});
    assert_eq!((read.expect("nothing more comes"), written.expect("it is open")), (0, 4));
}

/// A task that waits for what comes is told at once that its peer was killed.
#[test]
fn who_waits_hears_of_a_killed_peer() {
    let lab = Lab::steady();
    drop(lab.run(TWO, async {
        let _stream = accept().await;
        std::future::pending::<()>().await;
    }));
    let seen = lab.run(ONE, async {
        let mut stream = TcpStream::connect("n2:80").await.expect("it listens");
        (stream.read(&mut [0; 10]).await.expect_err("it was killed").kind(), Instant::now().since_start())
    });
    lab.go_for(seconds(1));
    lab.world.kill(TWO);
    lab.go(Time::FAR);
    assert_eq!(taken(&seen), (ErrorKind::ConnectionReset, ms(1010)));
}

#[test]
fn who_drops_what_it_has_not_read_resets() {
    let lab = Lab::steady();
    drop(lab.run(TWO, async {
        let stream = accept().await;
        sleep(seconds(1)).await;
        drop(stream);
    }));
    let seen = lab.run(ONE, async {
        let mut stream = TcpStream::connect("n2:80").await.expect("it listens");
        stream.write_all(b"hello").await.expect("it is open");
        stream.read(&mut [0; 10]).await.map_err(|error| error.kind())
    });
    lab.go(Time::FAR);
    assert_eq!(taken(&seen), Err(ErrorKind::ConnectionReset));
}

#[test]
fn a_connection_that_nobody_takes_is_refused() {
    let mut lab = Lab::steady();
    let refused = || async {
        let start = Instant::now();
        let error = TcpStream::connect("n2:80").await.expect_err("nobody listens");
        assert_eq!(error.to_string(), "Connection refused (os error 111)");
        (error.kind(), start.elapsed())
    };
    let no_listener = lab.run(ONE, refused());
    lab.go(Time::FAR);
    assert_eq!(taken(&no_listener), (ErrorKind::ConnectionRefused, ms(20)));

    lab.world.kill(TWO);
    let no_process = lab.run(ONE, refused());
    lab.go(Time::FAR);
    assert_eq!(taken(&no_process), (ErrorKind::ConnectionRefused, ms(20)));

    lab.restart(TWO);
    let no_machine =
        lab.run(ONE, async { TcpStream::connect("n3:80").await.expect_err("there are two").kind() });
    lab.go(Time::FAR);
    assert_eq!(taken(&no_machine), ErrorKind::HostUnreachable);
}

/// Linux asks seven times in 127 seconds. The world sends again what is lost of each attempt: 6.2 seconds after the one that
/// begins after 15.
#[test]
fn who_gets_no_answer_asks_again_and_gives_up() {
    let lab = Lab::steady();
    drop(lab.run(TWO, echo()));
    let cut = lab.world.block(&[Links::at(ONE)], Blocking::Drop);
    let connect = || async {
        let start = Instant::now();
        let connected = TcpStream::connect("n2:80").await.map(drop).map_err(|error| error.kind());
        (connected, start.elapsed())
    };
    let outcome = lab.run(ONE, connect());
    lab.go(Time::FAR);
    assert_eq!(taken(&outcome), (Err(ErrorKind::TimedOut), seconds(127)));

    let outcome = lab.run(ONE, connect());
    lab.go_for(seconds(20));
    lab.world.heal(cut);
    lab.go(Time::FAR);
    assert_eq!(taken(&outcome), (Ok(()), seconds(15) + ms(6200) + ms(20)));
}

#[test]
fn a_writer_waits_until_the_reader_has_read() {
    let lab = Lab::steady();
    let written = Rc::new(Cell::new(0));
    drop(lab.run(TWO, async {
        let mut stream = accept().await;
        sleep(seconds(10)).await;
        stream.read_exact(&mut [0; 2000]).await.expect("it was sent");
        std::future::pending::<()>().await;
    }));
    drop(lab.run(ONE, {
        let written = Rc::clone(&written);
        async move {
            let mut stream = TcpStream::connect("n2:80").await.expect("it listens");
            loop {
                written.set(written.get() + stream.write(&[7; 1000]).await.expect("it is open"));
            }
        }
    }));
    lab.go_for(seconds(9));
    assert_eq!(written.get(), WINDOW);
    lab.go_for(seconds(9));
    assert_eq!(written.get(), WINDOW + 2000);
}

/// What became of connections.
#[derive(Clone, Default)]
struct Fates {
    whole: Rc<Cell<u32>>,
    broken: Rc<Cell<u32>>,
    /// Nothing came for long.
    silent: Rc<Cell<u32>>,
}

/// Has a peer echo a large content, again and again. What comes back is the beginning of that content, and all of it if the
/// connection ends in order.
async fn trade(peer: &'static str, fates: Fates) {
    let content = Rc::new(pattern(100_000));
    loop {
        sleep(ms(50)).await;
        let Ok(stream) = TcpStream::connect(peer).await else { continue };
        let (mut reading, mut writing) = stream.into_split();
        let own = Rc::clone(&content);
        let written = spawn(async move { writing.write_all(&own).await });
        let mut answer = Vec::new();
        let read = timeout(seconds(30), reading.read_to_end(&mut answer)).await;
        assert!(content.starts_with(&answer));
        let fate = match read {
            Err(_) => &fates.silent,
            Ok(Err(_)) => &fates.broken,
            Ok(Ok(_)) => {
                written.await.expect("nobody aborts it").expect("the other side has read it");
                assert_eq!(answer.len(), content.len());
                &fates.whole
            }
        };
        fate.set(fate.get() + 1);
    }
}

/// Two nodes trade while one or the other is struck: in a bad storm by what may lose news of a broken connection, too.
fn storm(seed: u64, is_bad: bool, fates: &Fates) {
    let mut lab = Lab::new(seed, bad(if is_bad { 0.02 } else { 0.0 }));
    let begin = |lab: &Lab, node: NodeId| {
        lab.machines[node.slot()].run(echo());
        lab.machines[node.slot()].run(trade(["n2:80", "n1:80"][node.slot()], fates.clone()));
    };
    begin(&lab, ONE);
    begin(&lab, TWO);
    let mut draw = seed;
    for _ in 0..40 {
        // Knuth's generator for MMIX.
        draw = draw.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1_442_695_040_888_963_407);
        let node = if draw >> 40 & 1 == 0 { ONE } else { TWO };
        let cut = |blocking| Fault::Cut(Cut { links: vec![Links::out_of(node)], blocking });
        let fault = match draw >> 41 & 7 {
            0 if is_bad => Fault::Crash(Crash { node }),
            1 if is_bad => cut(Blocking::Drop),
            2 if is_bad => cut(Blocking::HoldInFlight),
            0 | 3 => Fault::Kill(Kill { node }),
            1 | 4 => cut(Blocking::Hold),
            5 => Fault::SlowCpu(SlowCpu { node, permille: 1000, per_message: ms(1) }),
            _ => Fault::Pause(Pause { node, clock_stops: draw >> 44 & 1 == 0 }),
        };
        let struck = lab.world.inject(&fault);
        lab.go_for(ms(draw >> 45 & 1023));
        let was_down = !lab.world.is_up(node);
        lab.world.recover(struck);
        if was_down {
            lab.restart(node);
            begin(&lab, node);
        }
        lab.go_for(ms(draw >> 55 & 255));
    }
    let before = fates.whole.get();
    let recovers = (0..100).any(|_| {
        lab.go_for(seconds(1));
        fates.whole.get() > before + 10
    });
    assert!(recovers, "seed {seed}: trade does not recover");
}

#[test]
fn whatever_strikes_a_connection_is_whole_or_broken() {
    for is_bad in [false, true] {
        let fates = Fates::default();
        (0..6).for_each(|seed| storm(seed, is_bad, &fates));
        assert!(fates.broken.get() > 5, "{} broken connections are no storm", fates.broken.get());
        // Who only listens does not hear of a power loss, nor of a reset that is lost.
        assert!(is_bad || fates.silent.get() == 0, "{} connections fell silent", fates.silent.get());
    }
}

fn many(seed: u64) -> Digest {
    let lab = Lab::new(seed, bad(0.02));
    drop(lab.run(TWO, echo()));
    let answered = lab.run(ONE, async {
        let asking: Vec<_> = (0..1000_u32)
            .map(|number| spawn(async move { ask("n2:80", &number.to_be_bytes()).await.expect("an answer") }))
            .collect();
        for (number, answer) in (0_u32..).zip(asking) {
            assert_eq!(answer.await.expect("nobody aborts it"), number.to_be_bytes());
        }
    });
    lab.go(Time::FAR);
    taken(&answered);
    lab.world.digest()
}

#[test]
fn many_connections_keep_apart_and_repeat() {
    assert_eq!(many(1), many(1));
    assert_ne!(many(1), many(2));
}

/// A machine has 16 384 ports for connections: those that have ended are free again.
#[test]
fn ports_come_back() {
    let lab = Lab::steady();
    drop(lab.run(TWO, echo()));
    let ports = lab.run(ONE, async {
        let mut ports = Vec::new();
        for _ in 0..16_385 {
            let stream = TcpStream::connect("n2:80").await.expect("a port is free");
            ports.push(stream.local_addr().expect("it has one").port());
        }
        ports
    });
    lab.go(Time::FAR);
    let mut ports = taken(&ports);
    assert_eq!(ports.pop(), Some(ports[0]));
    ports.sort_unstable();
    ports.dedup();
    assert_eq!(ports.len(), 16_384);
}

/// 4096 wait. The others ask again, and come in once there is room.
#[test]
fn a_full_backlog_makes_others_wait() {
    const MORE: usize = 4100;
    let lab = Lab::steady();
    let accepted = lab.run(TWO, async {
        let listener = TcpListener::bind("0.0.0.0:80").await.expect("a free port");
        sleep(ms(500)).await;
        for _ in 0..MORE {
            drop(listener.accept().await.expect("somebody"));
        }
    });
    let connected = Rc::new(Cell::new(0));
    for _ in 0..MORE {
        let connected = Rc::clone(&connected);
        drop(lab.run(ONE, async move {
            drop(TcpStream::connect("n2:80").await.expect("there will be room"));
            connected.set(connected.get() + 1);
        }));
    }
    lab.go_for(ms(900));
    assert_eq!(connected.get(), 4096);
    lab.go(Time::FAR);
    assert_eq!(connected.get(), MORE);
    taken(&accepted);
}

/// Who waits at a listener that is dropped is told, and its port is free.
#[test]
fn a_dropped_listener_resets_who_waits() {
    let lab = Lab::steady();
    drop(lab.run(TWO, async {
        for _ in 0..2 {
            let listener = TcpListener::bind("0.0.0.0:80").await.expect("a free port");
            let taken = TcpListener::bind("0.0.0.0:80").await.expect_err("it is taken");
            assert_eq!(taken.kind(), ErrorKind::AddrInUse);
            sleep(seconds(1)).await;
            drop(listener);
        }
    }));
    let seen = lab.run(ONE, async {
        let mut stream = TcpStream::connect("n2:80").await.expect("it listens");
        stream.read(&mut [0; 10]).await.map_err(|error| error.kind())
    });
    lab.go(Time::FAR);
    assert_eq!(taken(&seen), Err(ErrorKind::ConnectionReset));
}

/// By the traits of tokio.
#[cfg(feature = "tokio")]
#[test]
fn tokio_reads_and_writes() {
    use std::future::poll_fn;
    use std::pin::Pin;
    use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};

    let lab = Lab::steady();
    drop(lab.run(TWO, echo()));
    let answer = lab.run(ONE, async {
        let mut stream = TcpStream::connect("n2:80").await.expect("it listens");
        let written =
            poll_fn(|context| AsyncWrite::poll_write(Pin::new(&mut stream), context, b"hello")).await;
        assert_eq!(written.expect("it is open"), 5);
        poll_fn(|context| AsyncWrite::poll_shutdown(Pin::new(&mut stream), context)).await.expect("once");
        let mut place = [0; 10];
        let mut buffer = ReadBuf::new(&mut place);
        buffer.put_slice(b"> ");
        poll_fn(|context| AsyncRead::poll_read(Pin::new(&mut stream), context, &mut buffer))
            .await
            .expect("it answers");
        buffer.filled().to_vec()
    });
    lab.go(Time::FAR);
    assert_eq!(taken(&answer), b"> hello");
}
