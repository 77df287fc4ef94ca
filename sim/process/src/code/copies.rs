//! Recognises our breakpoints in a copy that a guest has made of its code.
//!
//! V8 copies its built-in functions next to the code that it generates (`RemapEmbeddedBuiltins` in `code-range.cc`). No
//! trap shows a read of code. But the bytes around a copied breakpoint are those around its point.

use std::cmp::Reverse;
use std::collections::BTreeSet;

use super::files::{CodeFiles, Point};
use crate::abi::PAGE_BYTES;
use crate::arch::CodeUnit;
use crate::arch::breakpoints::BREAKPOINT;
use crate::trace::Tracee;

/// The bytes that are compared on each side.
const REACH: u64 = 256;
/// With fewer equal units of code, the trap counts as the guest's own.
const EQUAL_UNITS_MIN: usize = 16;

/// A breakpoint in a copy.
#[derive(Clone, Copy)]
pub(super) struct CopiedPoint {
    pub(super) point: Point,
    /// In the guest's memory.
    pub(super) address: u64,
    /// The code that it has replaced.
    pub(super) former: CodeUnit,
}

/// The code around one unit.
struct Window {
    units: Vec<CodeUnit>,
    /// The index of that unit.
    centre: usize,
}

impl Window {
    /// `None` if the bytes end before the unit at `centre`.
    fn new(bytes: &[u8], centre: usize) -> Option<Self> {
        let this = Self { units: bytes.as_chunks().0.to_vec(), centre: centre / BREAKPOINT.len() };
        (this.centre < this.units.len()).then_some(this)
    }

    fn in_memory(tracee: &Tracee, address: u64) -> Option<Self> {
        let from = |centre: u64| {
            let bytes = tracee.read_some(address - centre, (centre + REACH) as usize + BREAKPOINT.len());
            Self::new(&bytes, centre as usize)
        };
        // The page before may be unmapped.
        from(REACH.min(address)).or_else(|| from(REACH.min(address % PAGE_BYTES)))
    }

    fn in_file(files: &CodeFiles, point: Point) -> Option<Self> {
        let (bytes, centre) = files[point.file].binary()?.code_around(point.address, REACH)?;
        Self::new(&bytes, centre)
    }

    fn unit(&self) -> CodeUnit {
        self.units[self.centre]
    }

    /// How many units are equal, up to the first difference on each side.
    fn likeness(&self, original: &Self) -> Likeness {
        let before =
            self.units[..self.centre].iter().rev().zip(original.units[..original.centre].iter().rev());
        let after = self.units[self.centre + 1..].iter().zip(&original.units[original.centre + 1..]);
        let [before, after] = [Likeness::of(before), Likeness::of(after)];
        Likeness { equal: before.equal + after.equal, is_whole: before.is_whole && after.is_whole }
    }
}

struct Likeness {
    equal: usize,
    /// Whether no unit differs.
    is_whole: bool,
}

impl Likeness {
    fn of<'a>(pairs: impl Iterator<Item = (&'a CodeUnit, &'a CodeUnit)>) -> Self {
        let mut equal = 0;
        // The copy may hold further breakpoints.
        for (copied, original) in pairs.filter(|(copied, _)| **copied != BREAKPOINT) {
            if copied != original {
                return Self { equal, is_whole: false };
            }
            equal += 1;
        }
        Self { equal, is_whole: true }
    }
}

/// The point whose breakpoint has been copied to an address. `earlier` is the process's latest such find.
pub(super) fn find(
    tracee: &Tracee,
    files: &CodeFiles,
    address: u64,
    earlier: Option<CopiedPoint>,
) -> Option<CopiedPoint> {
    let copy = Window::in_memory(tracee, address).filter(|copy| copy.unit() == BREAKPOINT)?;
    let compare = |point: Point| {
        let original = Window::in_file(files, point)?;
        let likeness = copy.likeness(&original);
        let found = CopiedPoint { point, address, former: original.unit() };
        (likeness.equal >= EQUAL_UNITS_MIN).then_some((likeness, found))
    };
    // One copy holds many breakpoints, and a search reads the surroundings of every point.
    let in_same_copy = earlier.and_then(|earlier| {
        let address = earlier.point.address.wrapping_add(address.wrapping_sub(earlier.address));
        compare(Point { address, ..earlier.point }).filter(|(likeness, _)| likeness.is_whole)
    });
    let (_, found) = in_same_copy.or_else(|| {
        let points = BTreeSet::from_iter(files.requested());
        points.into_iter().filter_map(compare).min_by_key(|(likeness, _)| Reverse(likeness.equal))
    })?;
    // The file may have a trap of its own there.
    Some(found).filter(|found| found.former != BREAKPOINT)
}
