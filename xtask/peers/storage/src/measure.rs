//! Timing pieces of work, and tables of what they took.

use std::sync::{Condvar, Mutex};
use std::time::{Duration, Instant};

use cpu_time::ProcessTime;

use crate::store::Store;

/// The cost of one piece of work on one store, in microseconds per operation.
#[derive(Clone, Copy, Debug)]
pub struct Timing {
    /// Elapsed time until the caller finished.
    pub wall: f64,
    /// Elapsed time, including deferred flushes and compactions.
    pub settled: f64,
    /// CPU time, including deferred work.
    pub cpu: f64,
}

/// The second table lists a piece only if deferred work lengthens it by this factor.
const NOTABLE_SETTLING: f64 = 1.02;

/// Lets the stores' threads run in turn, one piece of work each. A slow spell of the machine then affects all stores.
pub struct TurnLock {
    of: usize,
    taken: Mutex<usize>,
    passed: Condvar,
}

impl TurnLock {
    /// A lock for `of` threads, which must all take the same number of turns.
    pub fn new(of: usize) -> Self {
        Self { of, taken: Mutex::default(), passed: Condvar::new() }
    }

    fn take<T>(&self, index: usize, work: impl FnOnce() -> T) -> T {
        let taken = self.taken.lock().expect("a benchmark thread panicked");
        let mut taken = self
            .passed
            .wait_while(taken, |taken| *taken % self.of != index)
            .expect("a benchmark thread panicked");
        let done = work();
        *taken += 1;
        self.passed.notify_all();
        done
    }
}

/// What one store took for the pieces of one workload, in their order.
pub struct Meter<'a> {
    system: &'static str,
    turns: &'a TurnLock,
    index: usize,
    wanted: &'a [String],
    pieces: Vec<(&'static str, Timing)>,
}

impl<'a> Meter<'a> {
    /// The meter of one system. `index` is its position in the order of turns. An optional piece runs only if
    /// `wanted` is empty or holds a part of its name.
    pub fn new(system: &'static str, turns: &'a TurnLock, index: usize, wanted: &'a [String]) -> Self {
        Self { system, turns, index, wanted, pieces: Vec::new() }
    }

    /// Does something that is not measured, while the others wait.
    pub fn alone<T>(&self, work: impl FnOnce() -> T) -> T {
        self.turns.take(self.index, work)
    }

    /// Measures one piece of work of so many operations, if it is wanted.
    pub fn time(
        &mut self,
        piece: &'static str,
        operations: u64,
        store: &mut dyn Store,
        work: impl FnOnce(&mut dyn Store),
    ) {
        if self.wanted.is_empty() || self.wanted.iter().any(|part| piece.contains(&**part)) {
            self.time_always(piece, operations, store, work);
        }
    }

    /// Measures a piece that cannot be skipped, because later pieces need its rows.
    pub fn time_always(
        &mut self,
        piece: &'static str,
        operations: u64,
        store: &mut dyn Store,
        work: impl FnOnce(&mut dyn Store),
    ) {
        let took = self.alone(|| {
            let (clock, cpu) = (Instant::now(), ProcessTime::now());
            work(store);
            let wall = clock.elapsed();
            store.settle();
            let each = |time: Duration| time.as_nanos() as f64 / 1000.0 / operations.max(1) as f64;
            Timing { wall: each(wall), settled: each(clock.elapsed()), cpu: each(cpu.elapsed()) }
        });
        let Timing { wall, settled, cpu } = took;
        eprintln!("{:>8} {piece:<40} {wall:>8.2} us, {settled:>8.2} settled, {cpu:>8.2} CPU", self.system);
        self.pieces.push((piece, took));
    }
}

/// Prints a line per piece of work, then a second table for the pieces that deferred work. `against` lists the pairs
/// of systems to compare.
pub fn print(title: &str, meters: &[Meter<'_>], against: &[(&str, &str)]) {
    let pieces = 0..meters.first().map_or(0, |meter| meter.pieces.len());
    table(&format!("{title}, clock / CPU"), meters, against, pieces.clone(), |took| {
        vec![took.wall, took.cpu]
    });
    let left_some = |piece: &usize| {
        meters
            .iter()
            .map(|meter| meter.pieces[*piece].1)
            .any(|took| took.settled > took.wall * NOTABLE_SETTLING)
    };
    let (title, pieces) = (format!("{title}, clock, until all is settled"), pieces.filter(left_some));
    table(&title, meters, against, pieces, |took| vec![took.settled]);
}

fn table(
    title: &str,
    meters: &[Meter<'_>],
    against: &[(&str, &str)],
    pieces: impl Iterator<Item = usize>,
    figures: impl Fn(Timing) -> Vec<f64>,
) {
    let cell = |figures: &[f64]| {
        let figures: Vec<String> = figures.iter().map(|figure| format!("{figure:.2}")).collect();
        figures.join(" / ")
    };
    let of = |name: &str| meters.iter().find(|meter| meter.system == name);
    let pairs: Vec<_> = against.iter().filter_map(|(ours, peer)| of(ours).zip(of(peer))).collect();
    let heads = meters.iter().map(|meter| meter.system.to_owned());
    let heads = heads.chain(pairs.iter().map(|(ours, peer)| format!("{} : {}", ours.system, peer.system)));
    let heads: Vec<String> = heads.collect();
    println!("\n| {title} | {} |", heads.join(" | "));
    println!("|---|{}", "---|".repeat(heads.len()));
    for piece in pieces {
        let took = |meter: &Meter<'_>| figures(meter.pieces[piece].1);
        let own = meters.iter().map(|meter| cell(&took(meter)));
        let ratios = pairs.iter().map(|(ours, peer)| {
            let ratios: Vec<f64> = took(ours).iter().zip(took(peer)).map(|(a, b)| a / b).collect();
            cell(&ratios)
        });
        println!("| {} | {} |", meters[0].pieces[piece].0, own.chain(ratios).collect::<Vec<_>>().join(" | "));
    }
}
