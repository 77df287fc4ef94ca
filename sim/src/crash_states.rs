//! Crash states: every disk image that a power loss at one moment may leave.
//!
//! A [crash](crate::World::crash) draws one of the permitted images, and [`CrashStates`] lists them all. It enumerates
//! the surviving names, then each named file's sizes, then each un-flushed unit's contents from the durable one on.
//! Writes in flight count as un-flushed. Nothing is simulated again: the disk is frozen once, and the images share its
//! pages copy-on-write.
//!
//! gosim enumerates subsets of un-synced writes, CrashMonkey permutes writes between barriers (Mohan and
//! others, OSDI'18); here the permitted images themselves are enumerated, sector by sector.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::fmt;
use std::rc::Rc;

use crate::config::Persistence;
use crate::disk::inode::{Inode, SECTOR};
use crate::disk::loss::{CrashSemantics, Fate, PowerLossDecider, UnflushedWrite, WriteSurvival};
use crate::disk::tree::DirectoryTree;

/// The maximum number of independently surviving name changes to enumerate.
const NAME_CHANGES_MAX: u64 = 16;

/// Where sectors are torn, in bytes after the first: in a record's header and in its middle.
const TEARS: [u64; 4] = [3, 15, 255, 495];

/// Everything that a power loss may leave of one node's disk. See
/// [`World::crash_states`](crate::World::crash_states).
#[derive(Debug)]
pub struct CrashStates {
    semantics: CrashSemantics,
    /// How many files the disk ever had.
    files: u64,
    names: Vec<DirectoryCrashOutcome>,
}

/// One combination of surviving name changes, and the files that it leaves.
#[derive(Debug)]
struct DirectoryCrashOutcome {
    /// Whether each change survives, in order.
    survive: Vec<bool>,
    tree: DirectoryTree,
    files: Vec<FileCrashOutcomes>,
}

/// The possible outcomes of a power loss for one file.
#[derive(Debug)]
struct FileCrashOutcomes {
    id: u64,
    path: Rc<str>,
    /// The undecided units, indexed by the number of surviving size changes.
    outcomes: Vec<Vec<UnflushedWrite>>,
    /// The surviving file, if there is only one possibility.
    settled: Option<Inode>,
}

/// The choices that select one image of a [`CrashStates`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Choices {
    names: usize,
    /// Per file: how many size changes survive, and the outcome of each undecided unit.
    files: Vec<(usize, Vec<WriteSurvival>)>,
}

/// A disk after a power loss or a kill. A node can [boot](crate::World::put_disk) from it.
#[derive(Debug)]
pub struct Image {
    pub(crate) tree: DirectoryTree,
    pub(crate) files: u64,
}

/// Replays given choices.
struct ScriptedLossDecider<'a> {
    sizes: u64,
    unit_outcomes: std::slice::Iter<'a, WriteSurvival>,
}

impl PowerLossDecider for ScriptedLossDecider<'_> {
    fn sizes(&mut self, _: u64) -> u64 {
        self.sizes
    }

    fn unit(&mut self, _: UnflushedWrite) -> WriteSurvival {
        *self.unit_outcomes.next().expect("`Choices` should hold an outcome for each unflushed write unit")
    }

    fn is_garbage(&mut self, _: u64, _: u32) -> bool {
        false
    }
}

/// Records the undecided units.
struct UnflushedWriteCollector {
    sizes: u64,
    open: Vec<UnflushedWrite>,
}

impl PowerLossDecider for UnflushedWriteCollector {
    fn sizes(&mut self, _: u64) -> u64 {
        self.sizes
    }

    fn unit(&mut self, open: UnflushedWrite) -> WriteSurvival {
        self.open.push(open);
        WriteSurvival::DROPPED
    }

    fn is_garbage(&mut self, _: u64, _: u32) -> bool {
        false
    }
}

impl WriteSurvival {
    const DROPPED: Self = Self { fate: Fate::Dropped, content: 1, bits: 0 };

    /// Digit 0 drops the unit. Any other digit keeps the content with that number.
    fn of(digit: u64) -> Self {
        if digit == 0 { Self::DROPPED } else { Self { fate: Fate::Kept, content: digit, bits: 0 } }
    }
}

/// All numbers with these radices, counted up from zeros.
fn odometer(radices: Vec<u64>) -> impl Iterator<Item = Vec<u64>> {
    let mut next = Some(vec![0; radices.len()]);
    std::iter::from_fn(move || {
        let now = next.take()?;
        let mut digits = now.clone();
        for (digit, radix) in digits.iter_mut().zip(&radices) {
            *digit += 1;
            if *digit < *radix {
                next = Some(digits);
                break;
            }
            *digit = 0;
        }
        Some(now)
    })
}

fn fresh_copy(tree: &DirectoryTree) -> DirectoryTree {
    tree.with_files(|file| Rc::new(RefCell::new(file.borrow().clone())))
}

impl FileCrashOutcomes {
    fn new(path: &Rc<str>, file: &Inode, semantics: CrashSemantics) -> Self {
        let mut settled = None;
        let way = |sizes| {
            let mut collector = UnflushedWriteCollector { sizes, open: Vec::new() };
            let mut file = file.clone();
            let _ = file.power_loss(semantics, &mut collector, |_, _| ());
            settled = Some(file);
            collector.open
        };
        let outcomes: Vec<_> = (0..=file.size_changes()).map(way).collect();
        let is_certain = outcomes.len() == 1 && outcomes[0].is_empty();
        Self { id: file.id, path: Rc::clone(path), outcomes, settled: settled.filter(|_| is_certain) }
    }

    /// The choices that leave this content.
    fn find(
        &self,
        file: &Inode,
        semantics: CrashSemantics,
        wanted: &[u8],
    ) -> Option<(usize, Vec<WriteSurvival>)> {
        self.outcomes.iter().enumerate().find_map(|(sizes, units)| {
            let content = |outcomes: &[WriteSurvival]| {
                let mut left = file.clone();
                let mut chosen = ScriptedLossDecider { sizes: sizes as u64, unit_outcomes: outcomes.iter() };
                let _ = left.power_loss(semantics, &mut chosen, |_, _| ());
                let mut bytes = vec![0; left.size() as usize];
                left.read(0, &mut bytes);
                bytes
            };
            let mut outcomes = vec![WriteSurvival::DROPPED; units.len()];
            if content(&outcomes).len() != wanted.len() {
                return None;
            }
            // Units are independent and in order. So each must make the file match up to the next one.
            for (index, unit) in units.iter().enumerate() {
                let end = units.get(index + 1).map_or(wanted.len(), |next| next.first as usize * SECTOR);
                (0..=unit.contents).find(|digit| {
                    outcomes[index] = WriteSurvival::of(*digit);
                    content(&outcomes)[..end] == wanted[..end]
                })?;
            }
            (content(&outcomes) == wanted).then_some((sizes, outcomes))
        })
    }
}

impl DirectoryCrashOutcome {
    /// `tree` must be an unshared copy.
    fn new(mut tree: DirectoryTree, survive: Vec<bool>, semantics: CrashSemantics) -> Self {
        if semantics.persistence == Persistence::PosixWeak {
            let _ = tree.power_loss_in_any_order(|number| survive[number as usize]);
        } else {
            tree.power_loss(survive.iter().filter(|survives| **survives).count() as u64);
        }
        let outcomes = |(path, file): (&Rc<str>, &Rc<RefCell<Inode>>)| {
            FileCrashOutcomes::new(path, &file.borrow(), semantics)
        };
        let files = tree.named_files().map(outcomes).collect();
        Self { survive, tree, files }
    }

    /// Whether it has just these paths, with the same folders, and one content for all links to a file.
    fn has_paths_of(&self, wanted: &BTreeMap<String, Option<Vec<u8>>>) -> bool {
        let mut contents = BTreeMap::new();
        let has = |(path, content): (&String, &Option<Vec<u8>>)| match self.tree.file(path) {
            Some(file) => contents.entry(file.borrow().id).or_insert(&wanted[path]) == &content,
            None => content.is_none(),
        };
        let paths = self.tree.below("");
        paths.iter().map(|path| &**path).eq(wanted.keys()) && wanted.iter().all(has)
    }

    /// How many size changes may survive, file by file.
    fn sizes(&self) -> impl Iterator<Item = Vec<u64>> + use<> {
        odometer(self.files.iter().map(|file| file.outcomes.len() as u64).collect())
    }

    /// The undecided units of each file.
    fn units<'a>(&'a self, sizes: &'a [u64]) -> impl Iterator<Item = &'a [UnflushedWrite]> {
        self.files.iter().zip(sizes).map(|(file, sizes)| &*file.outcomes[*sizes as usize])
    }
}

impl CrashStates {
    /// Builds the crash states of a frozen, unshared tree.
    pub(crate) fn new(tree: &DirectoryTree, semantics: CrashSemantics, files: u64) -> Self {
        let all = match semantics.persistence {
            Persistence::PosixWeak => {
                let names = tree.unsynced_names();
                assert!(
                    names <= NAME_CHANGES_MAX,
                    "{names} unsynced directory changes are too many to enumerate all their subsets"
                );
                odometer(vec![2; names as usize])
                    .map(|bits| bits.into_iter().map(|bit| bit == 1).collect())
                    .collect()
            }
            _ => {
                let changes = tree.unsynced();
                (0..=changes).map(|survive| (0..changes).map(|at| at < survive).collect()).collect::<Vec<_>>()
            }
        };
        let names = all
            .into_iter()
            .map(|survive| DirectoryCrashOutcome::new(fresh_copy(tree), survive, semantics))
            .collect();
        Self { semantics, files, names }
    }

    /// The largest number of undecided items in any image: name changes, size changes and units.
    pub fn open(&self) -> usize {
        let of = |names: &DirectoryCrashOutcome| -> usize {
            let sizes: usize = names.files.iter().map(|file| file.outcomes.len() - 1).sum();
            let units = |file: &FileCrashOutcomes| file.outcomes.iter().map(Vec::len).max().unwrap_or(0);
            names.survive.len() + sizes + names.files.iter().map(units).sum::<usize>()
        };
        self.names.iter().map(of).max().unwrap_or(0)
    }

    /// How many images [`CrashStates::choices`] lists; at most `u64::MAX`.
    pub fn count(&self) -> u64 {
        let of_file = |file: &FileCrashOutcomes| -> u64 {
            let of_way = |units: &Vec<UnflushedWrite>| {
                units.iter().fold(1_u64, |product, unit| product.saturating_mul(unit.contents + 1))
            };
            file.outcomes.iter().map(of_way).fold(0, u64::saturating_add)
        };
        let of_names =
            |names: &DirectoryCrashOutcome| names.files.iter().map(of_file).fold(1, u64::saturating_mul);
        self.names.iter().map(of_names).fold(0, u64::saturating_add)
    }

    /// Every image in which each unit has its durable content or a later one, whole.
    pub fn choices(&self) -> impl Iterator<Item = Choices> + '_ {
        self.metadata_outcomes().flat_map(move |(number, sizes)| {
            let radices = self.names[number].units(&sizes).flatten().map(|unit| unit.contents + 1).collect();
            odometer(radices).map(move |digits| {
                let mut digits = digits.into_iter();
                let mut unit_outcomes = |units: &[UnflushedWrite]| {
                    digits.by_ref().take(units.len()).map(WriteSurvival::of).collect::<Vec<_>>()
                };
                let files = self.names[number].units(&sizes).map(&mut unit_outcomes);
                let files = sizes.iter().map(|size| *size as usize).zip(files).collect();
                Choices { names: number, files }
            })
        })
    }

    /// Finds the one of [`CrashStates::choices`] that leaves exactly these paths, without listing them all. A file has
    /// its content, and a folder has `None`.
    pub fn find(&self, wanted: &BTreeMap<String, Option<Vec<u8>>>) -> Option<Choices> {
        self.names.iter().enumerate().find_map(|(number, names)| {
            if !names.has_paths_of(wanted) {
                return None;
            }
            let choose = |outcomes: &FileCrashOutcomes| {
                let file = names.tree.file(&outcomes.path)?;
                outcomes.find(&file.borrow(), self.semantics, wanted[&*outcomes.path].as_ref()?)
            };
            Some(Choices { names: number, files: names.files.iter().map(choose).collect::<Option<_>>()? })
        })
    }

    /// Images with one damaged unit. Each unit is torn at several offsets in each of its later contents, unless the
    /// device writes it atomically. Each unit without durable content is also filled with garbage. Every case appears
    /// twice: with all other units dropped, and with all kept.
    pub fn spoiled(&self) -> impl Iterator<Item = Choices> + '_ {
        self.metadata_outcomes().flat_map(move |(number, sizes)| {
            let units: Vec<UnflushedWrite> = self.names[number].units(&sizes).flatten().copied().collect();
            let spoiled = (0..units.len())
                .flat_map(|at| self.damaging_outcomes(units[at]).map(move |outcome| (at, outcome)));
            let both = spoiled.flat_map(|spoiled| [(spoiled, false), (spoiled, true)]);
            let mut all = Vec::new();
            for ((at, outcome), kept) in both {
                let mut first_unit = 0;
                let mut unit_outcomes = |own: &[UnflushedWrite]| {
                    let others =
                        own.iter().map(|unit| WriteSurvival::of(if kept { unit.contents } else { 0 }));
                    let mut unit_outcomes: Vec<WriteSurvival> = others.collect();
                    if let Some(unit_outcomes) = unit_outcomes.get_mut(at.wrapping_sub(first_unit)) {
                        *unit_outcomes = outcome;
                    }
                    first_unit += own.len();
                    unit_outcomes
                };
                let files = self.names[number].units(&sizes).map(&mut unit_outcomes);
                let files = sizes.iter().map(|size| *size as usize).zip(files).collect();
                all.push(Choices { names: number, files });
            }
            all
        })
    }

    fn damaging_outcomes(&self, unit: UnflushedWrite) -> impl Iterator<Item = WriteSurvival> + use<> {
        let tears = self.semantics.tears_sectors_at().map_or(&[][..], |_| &TEARS);
        let contents = 1..=unit.contents;
        let torn = contents.flat_map(move |content| {
            tears.iter().map(move |bits| WriteSurvival { fate: Fate::Torn, content, bits: *bits })
        });
        let garbage = WriteSurvival { fate: Fate::Garbage, content: unit.contents, bits: unit.first };
        torn.chain(unit.fresh.then_some(garbage))
    }

    /// Every combination of surviving names and sizes.
    fn metadata_outcomes(&self) -> impl Iterator<Item = (usize, Vec<u64>)> + '_ {
        self.names.iter().enumerate().flat_map(|(at, names)| names.sizes().map(move |sizes| (at, sizes)))
    }

    /// Builds the disk image for these choices.
    ///
    /// # Panics
    /// If the choices are those of other crash states.
    pub fn image(&self, choices: &Choices) -> Image {
        let names = &self.names[choices.names];
        assert_eq!(
            names.files.len(),
            choices.files.len(),
            "the `Choices` passed to `image` must come from this `CrashStates`"
        );
        let tree = names.tree.with_files(|file| {
            let file = file.borrow();
            let at = names.files.iter().position(|outcomes| outcomes.id == file.id);
            let at = at.expect("every file in the directory tree should have a list of crash outcomes");
            if let Some(settled) = &names.files[at].settled {
                return Rc::new(RefCell::new(settled.clone()));
            }
            let (sizes, unit_outcomes) = &choices.files[at];
            let mut chosen =
                ScriptedLossDecider { sizes: *sizes as u64, unit_outcomes: unit_outcomes.iter() };
            let mut left = file.clone();
            let _ = left.power_loss(self.semantics, &mut chosen, |_, _| ());
            assert!(
                chosen.unit_outcomes.next().is_none(),
                "the `Choices` passed to `image` must come from this `CrashStates`"
            );
            Rc::new(RefCell::new(left))
        });
        Image { tree, files: self.files }
    }

    /// What survives, in words.
    pub fn describe(&self, choices: &Choices) -> impl fmt::Display {
        let names = &self.names[choices.names];
        let kept = names.survive.iter().filter(|survives| **survives).count();
        let mut text = format!("{kept} of {} changes of names", names.survive.len());
        for (file, (sizes, unit_outcomes)) in names.files.iter().zip(&choices.files) {
            if file.settled.is_some() {
                continue;
            }
            text += &format!("; {}: {sizes} of {} sizes", file.path, file.outcomes.len() - 1);
            for (unit, outcome) in file.outcomes[*sizes].iter().zip(unit_outcomes) {
                text += &format!(", sector {} {:?}", unit.first, outcome.fate);
                if matches!(outcome.fate, Fate::Kept | Fate::Torn) && unit.contents > 1 {
                    text += &format!(" ({} of {})", outcome.content, unit.contents);
                }
            }
        }
        text
    }
}
