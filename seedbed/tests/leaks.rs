//! The standard library within a run, and programs that leave the simulation or hang it.

#![cfg(all(target_os = "linux", target_env = "gnu", target_arch = "x86_64"))]
#![expect(
    clippy::disallowed_types,
    clippy::disallowed_methods,
    reason = "these programs use what users' code uses"
)]

use std::collections::{BTreeSet, HashSet};
use std::sync::Mutex;
use std::time::{Duration, Instant, SystemTime};

use seedbed::time::sleep;
use seedbed::{Node, Testbed};

use crate::failures::{assert_mentions, calm, failure_of, require_completion};

const FIXTURE: &str = "templates/scenario.toml";

fn program(act: fn()) -> impl Fn(&mut Testbed) + Send + Sync {
    move |bed| {
        bed.servers(move |node| async move {
            (node.number() == 2).then(act);
            node.publish(true);
        });
        require_completion(bed);
    }
}

#[test]
fn hash_maps_and_rand_follow_the_seed() {
    static DRAWS: Mutex<Vec<(Vec<u32>, u64)>> = Mutex::new(Vec::new());
    let draw = || {
        let order = Vec::from_iter(HashSet::<u32>::from_iter(0..20));
        DRAWS.lock().expect("no run panics").push((order, rand::random()));
    };
    calm("leaks::random").seeds(1..4).run(program(draw));
    calm("leaks::random-again").seeds(1..4).run(program(draw));
    let (orders, numbers): (BTreeSet<_>, BTreeSet<_>) =
        DRAWS.lock().expect("no run panics").drain(..).unzip();
    assert_eq!((orders.len(), numbers.len()), (3, 3), "each seed should have its own draws, twice the same");
}

/// The standard library keeps its threads in a tree. So the start of a few threads allocates, and that of the others does not.
#[test]
fn rand_follows_the_seed_among_any_number_of_threads() {
    fn draw_on_nested_threads(count: u32) -> BTreeSet<u64> {
        if count == 0 {
            return BTreeSet::new();
        }
        program::intercept::on_new_thread(contract::Seed(1), || {
            let mut numbers = draw_on_nested_threads(count - 1);
            numbers.insert(rand::random());
            numbers
        })
    }
    assert_eq!(draw_on_nested_threads(40).len(), 1);
}

async fn read_clocks(node: Node) {
    let (began, wall) = (Instant::now(), SystemTime::now());
    sleep(Duration::from_secs(3)).await;
    assert_eq!((began.elapsed().as_secs(), wall.elapsed().map(|it| it.as_secs()).ok()), (3, Some(3)));
    assert_eq!(wall.duration_since(SystemTime::UNIX_EPOCH).map(|it| it.as_secs()).ok(), Some(1_700_000_000));
    node.publish(true);
}

#[seedbed::test(faults = "none", seeds = 0..2)]
fn standard_clocks_show_the_simulated_time(bed: &mut Testbed) {
    bed.servers(read_clocks);
    require_completion(bed);
}

#[seedbed::test(faults = "none", seeds = 0..2)]
fn standard_clock_agrees_with_that_of_tokio(bed: &mut Testbed) {
    bed.on_tokio();
    bed.servers(async |node| {
        tokio::time::sleep(Duration::from_millis(70)).await;
        assert_eq!(tokio::time::Instant::now().into_std(), Instant::now());
        read_clocks(node).await;
    });
    require_completion(bed);
}

#[inline(never)]
fn read_fixture() {
    assert!(
        std::fs::read(FIXTURE).is_ok_and(|content| !content.is_empty()),
        "the fixture should be readable"
    );
}

#[test]
fn strict_test_fails_at_each_kind_of_leak_with_the_remedy() {
    let leaks: [(_, fn(), &[_]); 4] = [
        (
            "leaks::file",
            read_fixture,
            &["n2 uses the real file templates/scenario.toml", "leaks::read_fixture", "seedbed::fs"],
        ),
        (
            "leaks::socket",
            || drop(std::net::UdpSocket::bind("127.0.0.1:0")),
            &["n2 uses the real network", "seedbed::net"],
        ),
        ("leaks::thread", || drop(std::thread::spawn(|| ())), &["n2 starts a real thread", "seedbed::spawn"]),
        ("leaks::sleep", || std::thread::sleep(Duration::from_millis(1)), &["n2 sleeps in real time"]),
    ];
    for (name, act, expected) in leaks {
        assert_mentions(
            &failure_of(calm(name).strict(true).allow("templates/nodes"), program(act)),
            expected,
        );
    }
}

#[test]
fn strict_test_writes_no_real_file() {
    const PATH: &str = concat!(env!("CARGO_TARGET_TMPDIR"), "/leaked");
    let _ = std::fs::remove_file(PATH);
    failure_of(calm("leaks::write").strict(true), program(|| drop(std::fs::write(PATH, "x"))));
    assert!(!std::path::Path::new(PATH).exists());
}

#[seedbed::test(faults = "none", seeds = 0..2, strict = true, allow = "templates")]
fn allowed_folder_is_no_leak(bed: &mut Testbed) {
    program(read_fixture)(bed);
}

#[test]
fn file_of_tokio_is_a_leak_although_another_thread_opens_it() {
    let why = failure_of(calm("leaks::tokio-fs").strict(true), |bed| {
        bed.on_tokio();
        bed.servers(async |_| tokio::fs::read(FIXTURE).await.map(drop));
    });
    assert_mentions(&why, &["n1 uses the real file templates/scenario.toml"]);
}

#[seedbed::test(faults = "none", seeds = 0..5)]
#[ignore = "another test runs it in a process of its own"]
fn leaks_a_file(bed: &mut Testbed) {
    program(read_fixture)(bed);
}

#[test]
fn lenient_test_passes_with_one_warning() {
    let (code, errors) = in_own_process("leaks::leaks_a_file");
    assert_eq!((code, errors.matches("warning: ").count()), (Some(0), 1), "{errors}");
    assert_mentions(&errors, &["n2 uses the real file", "leaks::read_fixture"]);
}

#[seedbed::test(faults = "none", seeds = 7..8)]
#[ignore = "another test runs it in a process of its own"]
fn spins(bed: &mut Testbed) {
    // The thread waits for ever, as in a loop, but leaves the cores to other tests.
    program(|| _ = std::sync::Barrier::new(2).wait())(bed);
}

#[test]
fn task_that_never_returns_from_a_poll_ends_the_process_with_its_seed_and_node() {
    let (code, errors) = in_own_process("leaks::spins");
    assert_eq!(code, Some(3), "{errors}");
    assert_mentions(&errors, &["seed 7: a task of n2 spins"]);
}

/// Runs an ignored test in a process of its own. Returns its exit code and its standard error.
fn in_own_process(test: &str) -> (Option<i32>, String) {
    let mut command =
        std::process::Command::new(std::env::current_exe().expect("the test binary should have a path"));
    command.args(["--ignored", "--exact", test]).env("SEEDBED_SPIN_SECONDS", "3");
    let output = command.output().expect("the test binary should start");
    (output.status.code(), String::from_utf8_lossy(&output.stderr).into_owned())
}
