//! Small uses of sockets, files and timers. The parent module says whose.

#[path = "files.rs"]
mod files;
#[path = "sockets.rs"]
mod sockets;

use std::cell::RefCell;
use std::fmt::Debug;
use std::future::pending;
use std::io;
use std::path::Path;
use std::pin::pin;
use std::time::Duration;

use super::time::{self, Instant};
use super::{spawn_blocking, yield_now};
use crate::conformance::Results;

const MOMENT: Duration = Duration::from_millis(50);
/// A probe that takes longer hangs.
const PATIENCE: Duration = Duration::from_secs(8);

pub(in crate::conformance) async fn all(folder: &Path) -> Results {
    let mut results = Results::new();
    Box::pin(sockets::probe_streams(&mut results, folder)).await;
    Box::pin(sockets::probe_datagrams(&mut results)).await;
    Box::pin(files::probe_files(&mut results, folder)).await;
    Box::pin(probe_timers(&mut results)).await;
    results
}

async fn probe<T: Debug>(
    results: &mut Results,
    name: &'static str,
    work: impl Future<Output = io::Result<T>>,
) {
    let result = time::timeout(PATIENCE, work).await;
    results.insert(name, result.map_or("hangs".to_owned(), |result| format!("{:?}", kind(result))));
}

fn kind<T>(result: io::Result<T>) -> Result<T, io::ErrorKind> {
    result.map_err(|error| error.kind())
}

async fn probe_timers(results: &mut Results) {
    probe(results, "wait until a deadline", async {
        let deadline = Instant::now() + MOMENT;
        Ok((time::timeout_at(deadline, pending::<()>()).await.is_err(), Instant::now() >= deadline))
    })
    .await;
    probe(results, "tick from a later start", async {
        let start = Instant::now() + MOMENT;
        let mut ticks = time::interval_at(start, Duration::from_secs(60));
        Ok((ticks.tick().await == start, Instant::now() >= start))
    })
    .await;
    probe(results, "move a sleep earlier, and start it again", async {
        let mut sleep = pin!(time::sleep(Duration::from_secs(60)));
        let early = time::timeout(MOMENT, sleep.as_mut()).await.is_err();
        let mut were_on_time = Vec::new();
        for _ in 0..2 {
            let deadline = Instant::now() + MOMENT;
            sleep.as_mut().reset(deadline);
            sleep.as_mut().await;
            were_on_time.push(Instant::now() >= deadline);
        }
        Ok((early, were_on_time))
    })
    .await;
    probe(results, "yield to another future", async {
        let order = RefCell::new(Vec::new());
        tokio::join!(
            async {
                yield_now().await;
                order.borrow_mut().push(2);
            },
            async { order.borrow_mut().push(1) }
        );
        Ok(order.take())
    })
    .await;
    probe(results, "run a blocking function", async { Ok(spawn_blocking(|| 7).await.ok()) }).await;
}
