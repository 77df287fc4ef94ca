//! Services that are written for tokio: only their sockets and files are Seedbed's.

use std::io;
use std::sync::Arc;
use std::time::Duration;

use seedbed::contract::kv::{Op, Ret};
use seedbed::fs::{self, File};
use seedbed::net::{TcpListener, TcpStream};
use seedbed::{Failure, Node, Testbed, Trial};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::sync::{Mutex, mpsc};
use tokio::time::{Instant, interval, sleep, timeout};

/// The value that node 1 stores. The other nodes forward requests to node 1.
type SharedValue = Arc<Mutex<Vec<u8>>>;

async fn store(value: &[u8]) -> io::Result<()> {
    let mut file = File::create("new").await?;
    file.write_all(value).await?;
    file.sync_data().await?;
    fs::rename("new", "value").await?;
    File::open("/").await?.sync_all().await
}

/// Spawns a tokio task for each connection. The task must use its own node's network and disk.
async fn serve(_: Node) -> io::Result<()> {
    let before = if fs::try_exists("value").await? { fs::read("value").await? } else { Vec::new() };
    let value = SharedValue::new(Mutex::new(before));
    let listener = TcpListener::bind("0.0.0.0:80").await?;
    loop {
        let (connection, _) = listener.accept().await?;
        let value = Arc::clone(&value);
        tokio::spawn(async move { answer(connection, value).await });
    }
}

async fn answer(mut connection: TcpStream, value: SharedValue) -> io::Result<()> {
    let mut question = Vec::new();
    connection.read_to_end(&mut question).await?;
    let answer = if Node::current().number() == 1 {
        let mut value = value.lock().await;
        if let [b'w', new @ ..] = &question[..] {
            store(new).await?;
            *value = new.to_vec();
        }
        value.clone()
    } else {
        ask(1, &question).await?
    };
    // Start the answer with `=`, so that the client can distinguish an empty value from a closed connection.
    connection.write_all(b"=").await?;
    connection.write_all(&answer).await?;
    connection.shutdown().await
}

async fn ask(server: u16, question: &[u8]) -> io::Result<Vec<u8>> {
    let mut connection = TcpStream::connect((format!("n{server}").as_str(), 80)).await?;
    connection.write_all(question).await?;
    connection.shutdown().await?;
    let mut answer = Vec::new();
    connection.read_to_end(&mut answer).await?;
    match answer.split_first() {
        Some((b'=', value)) => Ok(value.to_vec()),
        _ => Err(io::ErrorKind::UnexpectedEof.into()),
    }
}

async fn request(node: Node, op: Op) -> Result<Ret, Failure> {
    let question = match &op {
        Op::Put { value, .. } => [b"w", &**value].concat(),
        _ => b"r".to_vec(),
    };
    let server = node.number() % node.nodes() + 1;
    let asked = timeout(Duration::from_millis(200), ask(server, &question)).await;
    let value = asked.map_err(io::Error::from)??;
    Ok(match op {
        Op::Put { .. } => Ret::Done,
        _ => Ret::Value((!value.is_empty()).then(|| value.as_slice().into())),
    })
}

#[seedbed::test(
    keys = 1,
    mix = "{ get = 0.5, put = 0.5 }",
    set = "swarm.kinds=[\"crash\", \"kill\", \"pause\", \"partition\", \"loss\"]",
    set = "swarm.on=0.7"
)]
fn tokio_service_survives_faults(bed: &mut Testbed) {
    bed.on_tokio();
    bed.servers(serve);
    bed.requests(request);
}

#[seedbed::test(
    keys = 1,
    seeds = 0..10,
    mix = "{ get = 0.5, put = 0.5 }",
    set = "swarm.on=0",
    set = "fault=[{ kind = \"pause\", target = \"@clients\", every = \"300ms\", for = \"250ms\" }]"
)]
fn tokio_clients_resume_after_a_pause(bed: &mut Testbed) {
    bed.on_tokio();
    bed.servers(serve);
    bed.requests(request);
}

/// Timers fire up to two milliseconds late, as on a real machine. Tokio's clock shows the simulated time.
#[seedbed::test(faults = "none", mix = "{ get = 1 }", seeds = 0..10)]
fn tokio_timers_follow_the_simulated_clock(bed: &mut Testbed) {
    bed.on_tokio();
    bed.servers(async |node| {
        let (sender, mut receiver) = mpsc::channel(1);
        tokio::spawn(async move {
            let mut ticks = interval(Duration::from_millis(50));
            loop {
                ticks.tick().await;
                let _ = sender.send(Instant::now()).await;
            }
        });
        let origin = (Instant::now(), node.clock());
        let check = |began: Instant, asked: Duration| {
            let (shown, real) = (origin.0.elapsed(), node.clock().since(origin.1));
            assert_eq!(shown, real, "tokio's clock should show the simulated time");
            let slept = began.elapsed();
            assert!(slept >= asked && slept < asked + Duration::from_millis(2), "a sleep of {asked:?} took {slept:?}");
        };
        sleep(Duration::from_micros(10_300)).await;
        check(origin.0, Duration::from_micros(10_300));
        let began = Instant::now();
        tokio::select! {
            () = sleep(Duration::from_millis(20)) => panic!("the 10 ms sleep should finish before the 20 ms sleep"),
            () = sleep(Duration::from_millis(10)) => {}
        }
        check(began, Duration::from_millis(10));
        let first = receiver.recv().await.expect("the ticker task should still run");
        assert!(first <= origin.0 + Duration::from_millis(2), "the first tick should fire immediately");
        let mut before = receiver.recv().await.expect("the ticker task should still run");
        while let Some(tick) = receiver.recv().await {
            let passed = tick - before;
            assert!(passed.abs_diff(Duration::from_millis(50)) < Duration::from_millis(1), "{passed:?}");
            before = tick;
        }
    });
    bed.requests(async |_, _| Ok(Ret::Value(None)));
}

fn failure_message(name: &'static str, setup: fn(&mut Testbed)) -> String {
    let trial = Trial::new(name).seeds(0..1).faults("none").mix("{ get = 1 }").shrink_for(Duration::ZERO);
    let failed = std::panic::catch_unwind(|| trial.run(setup)).expect_err("the trial should fail");
    failed.downcast_ref::<String>().expect("the panic payload should be a String").clone()
}

#[test]
fn panic_in_a_tokio_task_fails_the_test() {
    let why = failure_message("on_tokio::panics", |bed| {
        bed.on_tokio();
        bed.servers(async |node| {
            if node.number() == 2 {
                tokio::spawn(async {
                    sleep(Duration::from_millis(7)).await;
                    panic!("seven")
                });
            }
        });
        bed.requests(async |_, _| Ok(Ret::Value(None)));
    });
    assert!(
        why.contains("n2 at 0.007000000s") && why.contains("on_tokio.rs") && why.contains("seven"),
        "{why}"
    );
}

/// Dropping the task that holds the sender wakes the receiver's task, and closes its connection.
#[test]
fn failed_assertion_is_reported_although_other_tasks_hold_channels_and_sockets() {
    let why = failure_message("on_tokio::first-panic", |bed| {
        bed.on_tokio();
        bed.servers(async |node| {
            let _listener = TcpListener::bind("0.0.0.0:80").await?;
            for _ in 0..20 {
                let ((sender, mut receiver), connection) =
                    (mpsc::channel::<()>(1), TcpStream::connect("n1:80").await?);
                tokio::spawn(async move { receiver.recv().await });
                tokio::spawn(async move { (std::future::pending::<()>().await, sender, connection) });
            }
            sleep(Duration::from_millis(500)).await;
            assert!(node.number() != 2, "the first cause");
            io::Result::Ok(())
        });
    });
    assert!(why.starts_with("seed 0 fails\n  n2 at") && why.contains("the first cause"), "{why}");
}

#[seedbed::test(faults = "none", seeds = 0..1)]
fn task_may_catch_its_own_panic(bed: &mut Testbed) {
    bed.on_tokio();
    bed.servers(async |node| {
        assert!(std::panic::catch_unwind(|| panic!("caught")).is_err());
        sleep(Duration::from_millis(1)).await;
        node.publish(true);
    });
    crate::failures::require_completion(bed);
}

#[test]
fn socket_of_tokio_gets_advice_that_a_user_can_follow() {
    let why = failure_message("on_tokio::real-socket", |bed| {
        bed.on_tokio();
        bed.servers(async |_| tokio::net::TcpListener::bind("127.0.0.1:0").await.map(drop));
    });
    assert!(why.contains("Use `seedbed::net`") && !why.contains("enable_io"), "{why}");
}

/// A task that survived a crash would find its channel closed, which cannot happen in a real process.
#[seedbed::test(
    mix = "{ get = 1 }",
    seeds = 0..20,
    set = "swarm.kinds=[\"crash\", \"kill\"]",
    set = "swarm.on=1",
    sometimes = ["crash", "kill"]
)]
fn crash_stops_spawned_tokio_tasks(bed: &mut Testbed) {
    bed.on_tokio();
    bed.servers(async |_| {
        let (sender, mut ticks) = mpsc::channel(1);
        tokio::spawn(async move {
            loop {
                sleep(Duration::from_millis(30)).await;
                sender.send(()).await.expect("a task should not outlive its server");
            }
        });
        while timeout(Duration::from_millis(40), ticks.recv())
            .await
            .expect("another node's crash should not stop this node's task")
            .is_some()
        {}
    });
    bed.requests(async |_, _| Ok(Ret::Value(None)));
}

/// Many datagrams arrive in each millisecond, so the runtime delivers them in batches.
#[seedbed::test(nodes = 2, seeds = 0..3, faults = "none", mix = "{ get = 1 }")]
fn tokio_clock_stays_exact_between_the_messages_of_a_batch(bed: &mut Testbed) {
    bed.on_tokio();
    bed.servers(async |node| {
        let socket = seedbed::net::UdpSocket::bind("0.0.0.0:7").await?;
        sleep(Duration::from_millis(5)).await;
        let (of_tokio, of_machine) = (Instant::now(), seedbed::time::Instant::now());
        for _ in 0..50 {
            socket.send_to(b"x", (format!("n{}", 3 - node.number()).as_str(), 7)).await?;
        }
        for _ in 0..50 {
            timeout(Duration::from_millis(500), socket.recv_from(&mut [0])).await??;
            assert_eq!(of_tokio.elapsed(), of_machine.elapsed());
        }
        std::future::pending::<io::Result<()>>().await
    });
    bed.requests(async |_, _| Ok(Ret::Value(None)));
}
