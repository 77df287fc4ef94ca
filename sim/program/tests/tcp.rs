//! Connections between programs of a world that loses, cuts and crashes.

use std::cell::Cell;
use std::io::{self, ErrorKind};
use std::rc::Rc;
use std::time::Duration;

use contract::{NodeId, Time};
use seedbed_program::io::{AsyncReadExt as _, AsyncWriteExt as _};
use seedbed_program::net::{TcpListener, TcpStream};
use seedbed_program::spawn;
use seedbed_program::time::{Instant, sleep, timeout};
use sim::config::Links;
use sim::fault::{Crash, Cut, Kill, Pause, SlowCpu};
use sim::{Blocking, Digest, Fault};

use crate::lab::{ONE, TWO, TwoNodeWorld, accept, ask, bad, echo, ms, pattern, seconds, taken};

const WINDOW: usize = 65_536;

#[test]
fn connect_and_echo_each_take_one_round_trip() {
    let lab = TwoNodeWorld::steady();
    drop(lab.run(TWO, echo()));
    let times = lab.run(ONE, async {
        let start = Instant::now();
        let mut stream =
            TcpStream::connect("n2:80").await.expect("connecting to a listening port should succeed");
        assert_eq!(
            stream.peer_addr().expect("a connected stream should have an address"),
            "10.0.0.2:80".parse().expect("the test address should parse")
        );
        let connected = start.elapsed();
        stream.write_all(b"hello").await.expect("writing to an open connection should succeed");
        let mut answer = [0; 5];
        stream.read_exact(&mut answer).await.expect("the echo server should answer");
        assert_eq!(&answer, b"hello");
        (connected, start.elapsed())
    });
    lab.go(Time::FAR);
    assert_eq!(taken(&times), (ms(20), ms(40)));
}

/// Loopback data arrives in order, although all of it arrives at the same time.
#[test]
fn loopback_connection_delivers_data_in_order() {
    for seed in 0..20 {
        let lab = TwoNodeWorld::new(seed, bad(0.3));
        drop(lab.run(ONE, echo()));
        let question = pattern(300_000);
        let answer = lab.run(ONE, {
            let question = question.clone();
            async move {
                let (mut reading, mut writing) = TcpStream::connect("n1:80")
                    .await
                    .expect("connecting to a listening port should succeed")
                    .into_split();
                drop(spawn(async move {
                    writing.write_all(&question).await.expect("writing to the echo server should succeed")
                }));
                let mut answer = Vec::new();
                reading.read_to_end(&mut answer).await.expect("the echo server should answer");
                let refused =
                    ask("n1:81", b"").await.expect_err("connecting to a closed port should fail").kind();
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
        let lab = TwoNodeWorld::new(seed, bad(0.05));
        let exchange = |stream: TcpStream, content: Vec<u8>| async move {
            let (mut reading, mut writing) = stream.into_split();
            let written = spawn(async move { writing.write_all(&content).await });
            let mut read = Vec::new();
            reading.read_to_end(&mut read).await.expect("reading the whole transfer should succeed");
            written
                .await
                .expect("the spawned task should not be aborted")
                .expect("writing the whole transfer should succeed");
            read
        };
        let (there, back) = (pattern(400_000), pattern(300_001));
        let (own, other) = (there.clone(), back.clone());
        let at_two = lab.run(TWO, async move { exchange(accept().await, other).await });
        let at_one = lab.run(ONE, async move {
            exchange(
                TcpStream::connect("n2:80").await.expect("connecting to a listening port should succeed"),
                own,
            )
            .await
        });
        lab.go(Time::FAR);
        assert!(taken(&at_two) == there && taken(&at_one) == back, "seed {seed}");
        resent += lab.world.stats().segments_resent;
    }
    assert!(resent > 100, "the test needs over 100 retransmissions, but had {resent}");
}

#[test]
fn half_closed_connection_still_receives_data() {
    for seed in 0..20 {
        let lab = TwoNodeWorld::new(seed, bad(0.1));
        drop(lab.run(TWO, async {
            let mut stream = accept().await;
            let mut question = Vec::new();
            stream.read_to_end(&mut question).await.expect("reading up to the peer's FIN should succeed");
            sleep(seconds(1)).await;
            question.reverse();
            stream.write_all(&question).await.expect("writing to a half-closed connection should succeed");
        }));
        let answer = lab.run(ONE, async {
            let mut stream =
                TcpStream::connect("n2:80").await.expect("connecting to a listening port should succeed");
            stream.write_all(b"abc").await.expect("writing to an open connection should succeed");
            stream.close().await.expect("shutting down the write side should succeed");
            let error = stream.write(b"d").await.expect_err("writing after shutdown should fail");
            assert_eq!(error.to_string(), "Broken pipe (os error 32)");
            let mut answer = String::new();
            stream.read_to_string(&mut answer).await.expect("the connection should close without a reset");
            answer
        });
        lab.go(Time::FAR);
        assert_eq!(taken(&answer), "cba", "seed {seed}");
    }
}

/// Both sides close at the same time. The data in flight still arrives.
#[test]
fn simultaneous_close_delivers_data_in_flight() {
    for seed in 0..50 {
        let lab = TwoNodeWorld::new(seed, bad(0.3));
        let talk = |mut stream: TcpStream| async move {
            sleep(ms(500)).await;
            stream.write_all(&pattern(5000)).await.expect("writing to an open connection should succeed");
            let (mut reading, writing) = stream.into_split();
            drop(writing);
            let mut heard = Vec::new();
            reading.read_to_end(&mut heard).await.expect("the connection should close without a reset");
            heard.len()
        };
        let two = lab.run(TWO, async move { talk(accept().await).await });
        let one = lab.run(ONE, async move {
            talk(TcpStream::connect("n2:80").await.expect("connecting to a listening port should succeed"))
                .await
        });
        lab.go(Time::FAR);
        assert_eq!((taken(&one), taken(&two)), (5000, 5000), "seed {seed}");
    }
}

/// The peer writes once, and then `strike` disturbs the connection. Returns the results of a later read and write.
fn broken_by(strike: impl FnOnce(&mut TwoNodeWorld)) -> (io::Result<usize>, io::Result<usize>) {
    let mut lab = TwoNodeWorld::steady();
    drop(lab.run(TWO, async {
        let mut stream = accept().await;
        stream.write_all(b"unread").await.expect("writing to an open connection should succeed");
        std::future::pending::<()>().await;
    }));
    let seen = lab.run(ONE, async {
        let mut stream =
            TcpStream::connect("n2:80").await.expect("connecting to a listening port should succeed");
        sleep(seconds(2)).await;
        stream
            .write_all(b"hello")
            .await
            .expect("a write should succeed until the sender detects the broken connection");
        sleep(seconds(15)).await;
        assert_eq!(
            stream.read(&mut [0; 10]).await.expect("data received before the reset should stay readable"),
            6
        );
        let read = timeout(seconds(1), stream.read(&mut [0; 10])).await.unwrap_or(Ok(0));
        (read, stream.write(b"more").await)
    });
    lab.go_for(seconds(1));
    strike(&mut lab);
    lab.go(Time::FAR);
    taken(&seen)
}

#[test]
fn partition_and_power_loss_reset_the_connection() {
    let is_reset = |result: io::Result<usize>| {
        let error = result.expect_err("I/O on a broken connection should fail");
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
    assert_eq!(
        (
            read.expect("reading from an intact connection should not fail"),
            written.expect("writing to an open connection should succeed")
        ),
        (0, 4)
    );
}

#[test]
fn blocked_read_fails_when_the_peer_is_killed() {
    let lab = TwoNodeWorld::steady();
    drop(lab.run(TWO, async {
        let _stream = accept().await;
        std::future::pending::<()>().await;
    }));
    let seen = lab.run(ONE, async {
        let mut stream =
            TcpStream::connect("n2:80").await.expect("connecting to a listening port should succeed");
        (
            stream.read(&mut [0; 10]).await.expect_err("reading from a killed peer should fail").kind(),
            Instant::now().since_start(),
        )
    });
    lab.go_for(seconds(1));
    lab.world.kill(TWO);
    lab.go(Time::FAR);
    assert_eq!(taken(&seen), (ErrorKind::ConnectionReset, ms(1010)));
}

#[test]
fn closing_with_unread_data_resets_the_peer() {
    let lab = TwoNodeWorld::steady();
    drop(lab.run(TWO, async {
        let stream = accept().await;
        sleep(seconds(1)).await;
        drop(stream);
    }));
    let seen = lab.run(ONE, async {
        let mut stream =
            TcpStream::connect("n2:80").await.expect("connecting to a listening port should succeed");
        stream.write_all(b"hello").await.expect("writing to an open connection should succeed");
        stream.read(&mut [0; 10]).await.map_err(|error| error.kind())
    });
    lab.go(Time::FAR);
    assert_eq!(taken(&seen), Err(ErrorKind::ConnectionReset));
}

#[test]
fn connect_without_a_listener_is_refused() {
    let mut lab = TwoNodeWorld::steady();
    let refused = || async {
        let start = Instant::now();
        let error = TcpStream::connect("n2:80").await.expect_err("connecting to a closed port should fail");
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
    let no_machine = lab.run(ONE, async {
        TcpStream::connect("n3:80")
            .await
            .expect_err("connecting to a node that does not exist should fail")
            .kind()
    });
    lab.go(Time::FAR);
    assert_eq!(taken(&no_machine), ErrorKind::HostUnreachable);
}

/// Linux makes seven attempts in 127 seconds. The world also retransmits each attempt's SYN. So after a heal at 20 s,
/// the attempt that began at 15 s succeeds with its retransmission 6.2 s later.
#[test]
fn unanswered_connect_retries_and_then_times_out() {
    let lab = TwoNodeWorld::steady();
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
fn full_window_blocks_the_writer() {
    let lab = TwoNodeWorld::steady();
    let written = Rc::new(Cell::new(0));
    drop(lab.run(TWO, async {
        let mut stream = accept().await;
        sleep(seconds(10)).await;
        stream.read_exact(&mut [0; 2000]).await.expect("reading buffered data should succeed");
        std::future::pending::<()>().await;
    }));
    drop(lab.run(ONE, {
        let written = Rc::clone(&written);
        async move {
            let mut stream =
                TcpStream::connect("n2:80").await.expect("connecting to a listening port should succeed");
            loop {
                written.set(
                    written.get()
                        + stream
                            .write(&[7; 1000])
                            .await
                            .expect("writing to an open connection should succeed"),
                );
            }
        }
    }));
    lab.go_for(seconds(9));
    assert_eq!(written.get(), WINDOW);
    lab.go_for(seconds(9));
    assert_eq!(written.get(), WINDOW + 2000);
}

/// Counts connections by their outcome.
#[derive(Clone, Default)]
struct ConnectionOutcomeCounts {
    whole: Rc<Cell<u32>>,
    broken: Rc<Cell<u32>>,
    /// The read timed out.
    silent: Rc<Cell<u32>>,
}

/// Repeatedly has a peer echo a large payload. The answer must be a prefix of the payload, and all of it if the
/// connection closes normally.
async fn request_echoes(peer: &'static str, counts: ConnectionOutcomeCounts) {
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
        let count = match read {
            Err(_) => &counts.silent,
            Ok(Err(_)) => &counts.broken,
            Ok(Ok(_)) => {
                written
                    .await
                    .expect("the spawned task should not be aborted")
                    .expect("the write should have succeeded, because all its data was echoed back");
                assert_eq!(answer.len(), content.len());
                &counts.whole
            }
        };
        count.set(count.get() + 1);
    }
}

/// Two nodes echo data while random faults hit them. `is_lossy` adds faults that can lose a reset.
fn run_with_random_faults(seed: u64, is_lossy: bool, counts: &ConnectionOutcomeCounts) {
    let mut lab = TwoNodeWorld::new(seed, bad(if is_lossy { 0.02 } else { 0.0 }));
    let begin = |lab: &TwoNodeWorld, node: NodeId| {
        lab.machines[node.slot()].run(echo());
        lab.machines[node.slot()].run(request_echoes(["n2:80", "n1:80"][node.slot()], counts.clone()));
    };
    begin(&lab, ONE);
    begin(&lab, TWO);
    let mut draw = seed;
    for _ in 0..40 {
        // Draw the next fault with Knuth's MMIX linear congruential generator.
        draw = draw.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1_442_695_040_888_963_407);
        let node = if draw >> 40 & 1 == 0 { ONE } else { TWO };
        let cut = |blocking| Fault::Cut(Cut { links: vec![Links::out_of(node)], blocking });
        let fault = match draw >> 41 & 7 {
            0 if is_lossy => Fault::Crash(Crash { node }),
            1 if is_lossy => cut(Blocking::Drop),
            2 if is_lossy => cut(Blocking::HoldInFlight),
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
    let before = counts.whole.get();
    let recovers = (0..100).any(|_| {
        lab.go_for(seconds(1));
        counts.whole.get() > before + 10
    });
    assert!(recovers, "seed {seed}: echo traffic did not resume after the faults");
}

#[test]
fn faults_never_corrupt_or_silently_truncate_data() {
    for is_lossy in [false, true] {
        let counts = ConnectionOutcomeCounts::default();
        (0..6).for_each(|seed| run_with_random_faults(seed, is_lossy, &counts));
        assert!(
            counts.broken.get() > 5,
            "the faults should break more than 5 connections, but broke {}",
            counts.broken.get()
        );
        // An endpoint that only reads never learns that its peer lost power, or that the peer's RST was lost. So
        // connections are allowed to hang if the run injects such faults.
        assert!(
            is_lossy || counts.silent.get() == 0,
            "no connection should hang unless a fault can lose its RST, but {} hung",
            counts.silent.get()
        );
    }
}

fn digest_of_many_connections(seed: u64) -> Digest {
    let lab = TwoNodeWorld::new(seed, bad(0.02));
    drop(lab.run(TWO, echo()));
    let answered = lab.run(ONE, async {
        let asking: Vec<_> = (0..1000_u32)
            .map(|number| {
                spawn(async move {
                    ask("n2:80", &number.to_be_bytes()).await.expect("the echo server should answer")
                })
            })
            .collect();
        for (number, answer) in (0_u32..).zip(asking) {
            assert_eq!(answer.await.expect("the spawned task should not be aborted"), number.to_be_bytes());
        }
    });
    lab.go(Time::FAR);
    taken(&answered);
    lab.world.digest()
}

#[test]
fn concurrent_connections_are_isolated_and_deterministic() {
    assert_eq!(digest_of_many_connections(1), digest_of_many_connections(1));
    assert_ne!(digest_of_many_connections(1), digest_of_many_connections(2));
}

/// A machine has 16 384 ports for connections: those that have ended are free again.
#[test]
fn ephemeral_ports_are_reused_after_close() {
    let lab = TwoNodeWorld::steady();
    drop(lab.run(TWO, echo()));
    let ports = lab.run(ONE, async {
        let mut ports = Vec::new();
        for _ in 0..16_385 {
            let stream = TcpStream::connect("n2:80").await.expect("an ephemeral port should be free");
            ports.push(stream.local_addr().expect("a connected stream should have an address").port());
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

/// The backlog holds 4096 connections. The other clients retry, and connect once there is room.
#[test]
fn full_backlog_delays_new_connections() {
    const MORE: usize = 4100;
    let lab = TwoNodeWorld::steady();
    let accepted = lab.run(TWO, async {
        let listener = TcpListener::bind("0.0.0.0:80").await.expect("binding a free port should succeed");
        sleep(ms(500)).await;
        for _ in 0..MORE {
            drop(listener.accept().await.expect("accepting a connection should succeed"));
        }
    });
    let connected = Rc::new(Cell::new(0));
    for _ in 0..MORE {
        let connected = Rc::clone(&connected);
        drop(lab.run(ONE, async move {
            drop(
                TcpStream::connect("n2:80")
                    .await
                    .expect("connecting should succeed once the backlog has room"),
            );
            connected.set(connected.get() + 1);
        }));
    }
    lab.go_for(ms(900));
    assert_eq!(connected.get(), 4096);
    lab.go(Time::FAR);
    assert_eq!(connected.get(), MORE);
    taken(&accepted);
}

/// Dropping the listener also frees its port.
#[test]
fn dropping_a_listener_resets_unaccepted_connections() {
    let lab = TwoNodeWorld::steady();
    drop(lab.run(TWO, async {
        for _ in 0..2 {
            let listener = TcpListener::bind("0.0.0.0:80").await.expect("binding a free port should succeed");
            let taken = TcpListener::bind("0.0.0.0:80").await.expect_err("binding a port twice should fail");
            assert_eq!(taken.kind(), ErrorKind::AddrInUse);
            sleep(seconds(1)).await;
            drop(listener);
        }
    }));
    let seen = lab.run(ONE, async {
        let mut stream =
            TcpStream::connect("n2:80").await.expect("connecting to a listening port should succeed");
        stream.read(&mut [0; 10]).await.map_err(|error| error.kind())
    });
    lab.go(Time::FAR);
    assert_eq!(taken(&seen), Err(ErrorKind::ConnectionReset));
}

#[cfg(feature = "tokio")]
#[test]
fn tcp_stream_implements_the_tokio_io_traits() {
    use std::future::poll_fn;
    use std::pin::Pin;
    use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};

    let lab = TwoNodeWorld::steady();
    drop(lab.run(TWO, echo()));
    let answer = lab.run(ONE, async {
        let mut stream =
            TcpStream::connect("n2:80").await.expect("connecting to a listening port should succeed");
        let written =
            poll_fn(|context| AsyncWrite::poll_write(Pin::new(&mut stream), context, b"hello")).await;
        assert_eq!(written.expect("writing to an open connection should succeed"), 5);
        poll_fn(|context| AsyncWrite::poll_shutdown(Pin::new(&mut stream), context))
            .await
            .expect("shutting down the write side should succeed");
        let mut bytes = [0; 10];
        let mut buffer = ReadBuf::new(&mut bytes);
        buffer.put_slice(b"> ");
        poll_fn(|context| AsyncRead::poll_read(Pin::new(&mut stream), context, &mut buffer))
            .await
            .expect("the echo server should answer");
        buffer.filled().to_vec()
    });
    lab.go(Time::FAR);
    assert_eq!(taken(&answer), b"> hello");
}
