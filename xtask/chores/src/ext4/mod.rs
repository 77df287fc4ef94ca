//! `cargo xtask ext4`: compares the simulated ext4 with the kernel's.
//!
//! A *trial* runs a drawn sequence of calls on both. A copy of the real device is one outcome of a power loss. It must
//! be among the simulated disk's crash states. Planted models that are too kind show that the comparison can fail.

mod calls;
mod device;
mod losses;
mod real;
mod simulated;

use std::collections::BTreeMap;
use std::io;

use self::calls::{Call, Wait};
use self::device::Scratch;
use self::losses::Loss;
use self::simulated::{Model, SimulatedDisk};

/// How many simulated power losses of a trial are searched for kinds of losses.
const DRAWS: u64 = 16;
/// Fewer trials may miss a planted model by chance.
const SEQUENCES_TO_CATCH: u32 = 200;

/// All paths of a disk. A file has its content, and a folder has `None`.
type Files = BTreeMap<String, Option<Vec<u8>>>;

#[derive(clap::Args)]
pub(crate) struct Ext4Args {
    /// How many sequences of calls.
    #[arg(long, default_value_t = 400, value_parser = clap::value_parser!(u32).range(1..))]
    sequences: u32,
    /// The seed of the first sequence; a new one by default.
    #[arg(long)]
    seed: Option<u32>,
    /// End each sequence with a wait for the timed write-back. That takes 42 s with Linux's default settings.
    #[arg(long)]
    write_back: bool,
}

/// Counts of trials.
#[derive(Default)]
struct Tally {
    /// Those whose real outcome a model cannot produce.
    refuted: BTreeMap<Model, u32>,
    real_losses: BTreeMap<Loss, u32>,
    simulated_losses: BTreeMap<Loss, u32>,
}

/// Returns whether the model has every real outcome, and each planted model lacks one.
pub(crate) fn run(options: &Ext4Args) -> io::Result<bool> {
    let Ext4Args { sequences, seed, write_back } = *options;
    let first = u64::from(seed.unwrap_or_else(|| fastrand::u32(..)));
    let scratch = Scratch::new()?;
    println!("ext4: --sequences {sequences} --seed {first}");
    let mut tally = Tally::default();
    for (done, seed) in (1..=sequences).zip(first..) {
        let mut calls = calls::draw(seed);
        calls.extend(write_back.then_some(Call::Wait(Wait::WriteBack)));
        trial(&scratch, seed, &calls, &mut tally)?;
        if done.is_multiple_of(50) {
            eprintln!("{done} of {sequences} sequences");
        }
    }
    tally.print();
    let must_catch = sequences >= SEQUENCES_TO_CATCH && !write_back;
    let has_missed = must_catch && Model::PLANTED.iter().any(|model| !tally.refuted.contains_key(model));
    if has_missed {
        println!("A planted model was not caught.");
    }
    Ok(!tally.refuted.contains_key(&Model::Ext4) && !has_missed)
}

fn trial(scratch: &Scratch, seed: u64, calls: &[Call], tally: &mut Tally) -> io::Result<()> {
    let real = real::run(scratch, calls)?;
    let disk = SimulatedDisk::after(calls, Model::Ext4, seed);
    if disk.files() != real.before || !disk.can_leave(&real.after) {
        count(&mut tally.refuted, [Model::Ext4]);
        println!("\nSeed {seed}: the model cannot produce the real outcome.");
        for call in calls {
            println!("  {call:?}");
        }
        print_files("Simulated, before the power loss", &disk.files());
        print_files("Real, before", &real.before);
        print_files("Real, after", &real.after);
    }
    let is_refuted = |model: &Model| !SimulatedDisk::after(calls, *model, seed).can_leave(&real.after);
    count(&mut tally.refuted, Model::PLANTED.into_iter().filter(is_refuted));
    count(&mut tally.real_losses, losses::among(&real.before, [real.after]));
    let drawn = (0..DRAWS).map(|number| disk.after_power_loss(number));
    count(&mut tally.simulated_losses, losses::among(&real.before, drawn));
    Ok(())
}

fn count<K: Ord>(counts: &mut BTreeMap<K, u32>, keys: impl IntoIterator<Item = K>) {
    for key in keys {
        *counts.entry(key).or_default() += 1;
    }
}

/// Prints each file as its runs of equal bytes.
fn print_files(title: &str, files: &Files) {
    println!("{title}:");
    for (path, content) in files {
        let runs = content.iter().flat_map(|content| content.chunk_by(u8::eq));
        let runs = Vec::from_iter(runs.map(|run| format!("{} × {}", run.len(), run[0])));
        println!("  {path}: {}", runs.join(", "));
    }
}

impl Tally {
    fn print(&self) {
        println!("\n{:<46}{:>6}{:>11}", "Trials with this loss", "Real", "Simulated");
        for loss in Loss::ALL {
            let real = self.real_losses.get(&loss).unwrap_or(&0);
            let simulated = self.simulated_losses.get(&loss).unwrap_or(&0);
            println!("{:<46}{real:>6}{simulated:>11}", loss.text());
        }
        println!("docs/reference/ext4.md has the source of each loss.");
        println!("\nReal outcomes that a model cannot produce");
        for model in [Model::Ext4].into_iter().chain(Model::PLANTED) {
            println!("{:<46}{:>6}", model.text(), self.refuted.get(&model).unwrap_or(&0));
        }
    }
}
