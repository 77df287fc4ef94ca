//! A simulated node with an empty store.

use std::cell::RefCell;
use std::ops::RangeInclusive;
use std::rc::Rc;
use std::time::Duration;

use contract::{Engine, Env, NodeId, Seed, Time};
use seedbed_sql::{Outcome, Session, Settings};
use sim::{SimEnv, World, WorldConfig};
use storage::{Lsm, LsmOptions};
use transaction::{Database, Environment, LocalBoxFuture, LocalLink, Options};

const NODE: NodeId = NodeId(1);

struct SimEnvironment(SimEnv<()>);

impl Environment for SimEnvironment {
    fn now(&self) -> Time {
        self.0.now()
    }

    fn sleep(&self, duration: Duration) -> LocalBoxFuture<'static, ()> {
        Box::pin(self.0.sleep(duration))
    }

    fn spawn(&self, task: LocalBoxFuture<'static, ()>) {
        self.0.spawn(task);
    }

    fn draw_pause_ms(&self, within: RangeInclusive<u64>) -> u64 {
        *within.end()
    }
}

pub(crate) struct Node {
    world: World<()>,
    pub(crate) database: Database,
}

impl Node {
    pub(crate) fn new(seed: u64) -> Self {
        let world = World::new(&WorldConfig { seed: Seed(seed), nodes: 1, ..WorldConfig::default() });
        let (env, fs) = (world.env(NODE), world.fs(NODE));
        let open = async move {
            let engine =
                Lsm::open(&fs, "store", &LsmOptions::default()).await.expect("the store should open");
            LocalLink::new(Rc::new(SimEnvironment(env)), engine).database(Options::default())
        };
        Self { database: run(&world, open), world }
    }

    pub(crate) fn session(&self) -> Session {
        Session::new(self.database.clone(), Settings::default())
    }

    pub(crate) fn run<T: 'static>(&self, work: impl Future<Output = T> + 'static) -> T {
        run(&self.world, work)
    }
}

fn run<T: 'static>(world: &World<()>, work: impl Future<Output = T> + 'static) -> T {
    let (result, deadline) = (Rc::new(RefCell::new(None)), world.now() + Duration::from_secs(600));
    let slot = Rc::clone(&result);
    world.env(NODE).spawn(async move { _ = slot.replace(Some(work.await)) });
    loop {
        if let Some(result) = result.take() {
            return result;
        }
        assert!(world.now() < deadline, "the work should end within ten simulated minutes");
        let until = world.now() + Duration::from_millis(1);
        while world.next(until).is_some() {}
        world.wait_until(until);
    }
}

/// Runs a statement that must succeed.
pub(crate) async fn execute(session: &mut Session, text: &str) -> Outcome {
    session.execute(text, &[]).await.unwrap_or_else(|error| panic!("{text}\n{error:?}"))
}

pub(crate) fn lines(outcome: &Outcome) -> Vec<String> {
    outcome.rows.iter().map(|row| Vec::from_iter(row.iter().map(ToString::to_string)).join("|")).collect()
}

pub(crate) async fn sorted_lines(session: &mut Session, query: &str) -> Vec<String> {
    let mut lines = lines(&execute(session, query).await);
    lines.sort();
    lines
}

/// The first `count` seeds, and further ones for `SEEDBED_FUZZ_SECONDS`.
#[expect(clippy::disallowed_types, reason = "the clock only ends a long search")]
pub(crate) fn seeds(count: u64) -> impl Iterator<Item = u64> {
    let seconds = std::env::var("SEEDBED_FUZZ_SECONDS").map_or(Ok(0), |text| text.parse());
    let (seconds, start) =
        (seconds.expect("SEEDBED_FUZZ_SECONDS should be a whole number"), std::time::Instant::now());
    (0..).take_while(move |seed| *seed < count || start.elapsed().as_secs() < seconds)
}
