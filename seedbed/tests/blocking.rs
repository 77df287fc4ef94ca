//! Blocking files and blocking tasks.

use std::io::{self, Read as _, Write as _};
use std::time::Duration;

use seedbed::fs::blocking::{self, File};
use seedbed::time::sleep;
use seedbed::{Node, States, Testbed, Trial};

use crate::failures::{assert_mentions, failure_of};

/// Adds one to the number in a file, and returns the new number.
fn increment(syncs: bool) -> io::Result<u64> {
    let mut number = [0; 8];
    if blocking::try_exists("number")? {
        File::open("number")?.read_exact(&mut number)?;
    }
    let (number, mut file) = (u64::from_le_bytes(number) + 1, File::create("new")?);
    file.write_all(&number.to_le_bytes())?;
    file.sync_data()?;
    blocking::rename("new", "number")?;
    if syncs {
        File::open("/")?.sync_all()?;
    }
    Ok(number)
}

fn counter<F: Future<Output = io::Result<u64>> + 'static>(
    bed: &mut Testbed,
    count: impl Fn() -> F + Copy + 'static,
) {
    bed.servers(move |node: Node| async move {
        while let Ok(number) = count().await {
            node.publish(number);
            sleep(Duration::from_millis(100)).await;
        }
        seedbed::sometimes("error");
    });
    let highest = std::cell::Cell::new(0);
    bed.always("grows", move |states: &States<u64>| states.values().all(|it| highest.replace(**it) < **it));
}

fn crashing(name: &'static str) -> Trial {
    Trial::new(name)
        .nodes(1)
        .seeds(0..20)
        .faults("any")
        .set("swarm.kinds=[\"crash\"]")
        .set("swarm.on=1")
        .strict(true)
}

#[test]
fn blocking_file_keeps_only_what_it_has_synced() {
    crashing("blocking::synced").run(|bed| {
        counter(bed, async || seedbed::spawn_blocking(|| increment(true)).await.map_err(io::Error::other)?);
    });
    let why = failure_of(crashing("blocking::unsynced").shrink_for(Duration::ZERO), |bed| {
        counter(bed, async || increment(false))
    });
    assert_mentions(&why, &["`grows` does not hold"]);
}

#[test]
fn blocking_file_meets_the_errors_of_its_disk() {
    crashing("blocking::errors")
        .set("swarm.kinds=[\"io-error\"]")
        .sometimes(["error"])
        .run(|bed| counter(bed, async || increment(true)));
}

#[test]
#[cfg(all(target_os = "linux", target_env = "gnu", target_arch = "x86_64"))]
fn blocking_task_of_tokio_uses_the_disk_of_its_node_and_repeats() {
    crashing("blocking::tokio").seeds(0..5).run(|bed| {
        bed.on_tokio();
        counter(bed, async || tokio::task::spawn_blocking(|| increment(true)).await?);
    });
}

#[test]
fn blocking_file_fails_outside_a_program() {
    assert_mentions(
        &File::create("x").expect_err("there is no node").to_string(),
        &["only in a running program"],
    );
}
