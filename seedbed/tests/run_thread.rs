//! A run of programs has its own thread. Each closure must stay on the thread that has made it.

#![cfg(all(target_os = "linux", target_env = "gnu", target_arch = "x86_64"))]

use std::cell::{Cell, RefCell};
use std::rc::Rc;
use std::thread;
use std::time::Duration;

use seedbed::contract::FailureModel;
use seedbed::net::UdpSocket;
use seedbed::testbed::programs::{self, on_run_thread, run_on_own_thread};
use seedbed::testbed::scenario::Scenario;
use seedbed::testbed::timeline::{Keep, Recorder, Timeline, What};
use seedbed::testbed::{Exceeded, RunContext, RunSpec, Seed};
use seedbed::time::sleep;
use seedbed::{Node, Testbed};

const MODEL: FailureModel = FailureModel::MINORITY;

thread_local! {
    /// The servers that have started on this thread.
    static SERVERS: Cell<u64> = const { Cell::new(0) };
}

fn spec() -> RunSpec {
    let text = "name = 'thread'\nbudget.time = '2s'\ncluster.nodes = 3\n";
    let scenario = Scenario::parse("thread.toml", text, &[]).expect("the scenario is valid");
    scenario.spec(Seed(1), None).expect("it suits every seed")
}

async fn chatter(_: Node) -> std::io::Result<()> {
    SERVERS.set(SERVERS.get() + 1);
    let socket = UdpSocket::bind("0.0.0.0:7").await?;
    loop {
        socket.send_to(b"hello", "10.0.0.1:7").await?;
        sleep(Duration::from_millis(1)).await;
    }
}

fn setup(bed: &mut Testbed) {
    bed.servers(chatter);
}

fn trace_of(run: impl FnOnce(RunContext)) -> Vec<String> {
    let caller = thread::current().id();
    let lines = Rc::new(RefCell::new(Vec::new()));
    let shared = Rc::clone(&lines);
    run(RunContext::tracing(Some(Box::new(move |line| {
        assert_eq!(thread::current().id(), caller);
        shared.borrow_mut().push(line.to_owned());
    }))));
    lines.take()
}

#[test]
#[expect(deprecated, reason = "the old function runs on the caller's thread")]
fn whole_trace_reaches_the_caller_on_its_own_thread() {
    let passed = trace_of(|context| drop(run_on_own_thread(&spec(), &setup, MODEL, context, &mut || None)));
    assert_eq!(SERVERS.get(), 0);
    let direct = trace_of(|context| drop(programs::run(&spec(), &setup, MODEL, context, &mut || None)));
    assert_eq!(SERVERS.get(), 3);
    assert!(direct.len() > 5000, "the trace should fill several batches");
    assert!(passed == direct, "{} lines were passed, of {}", passed.len(), direct.len());
}

#[test]
fn limit_stays_with_the_caller_and_measures_the_thread_of_the_run() {
    let mut exceeded = || {
        assert_eq!(SERVERS.get(), 0);
        Some(Exceeded::Memory(on_run_thread(|| SERVERS.get())))
    };
    let ended = run_on_own_thread(&spec(), &setup, MODEL, RunContext::default(), &mut exceeded);
    assert_eq!(ended.err().map(|unfinished| unfinished.limit), Some(Exceeded::Memory(3)));
}

#[test]
#[should_panic(expected = "a broken limit")]
fn panic_of_a_callback_does_not_hang_the_run() {
    drop(run_on_own_thread(&spec(), &setup, MODEL, RunContext::default(), &mut || panic!("a broken limit")));
}

#[test]
fn messages_are_named_on_the_thread_of_the_run() {
    let naming = |bed: &mut Testbed| {
        setup(bed);
        bed.name_messages(|_| Some(format!("one of {} servers", SERVERS.get())));
    };
    let recorder = Recorder::new(Timeline::new("thread", 3, Keep::default()));
    let mut context = RunContext::default();
    context.recorder = recorder.clone();
    drop(run_on_own_thread(&spec(), &naming, MODEL, context, &mut || None));
    let name = recorder.take().events.iter().find_map(|event| match &event.what {
        What::Send { text, .. } => Some(text.to_string()),
        _ => None,
    });
    assert_eq!(name.as_deref(), Some("one of 3 servers"));
}
