//! The code and the breakpoints in the memory of one process.

use std::collections::BTreeMap;
use std::collections::btree_map::Entry;
use std::ops::Range;

use nix::libc;

use super::copies::{self, CopiedPoint};
use super::files::{CodeFiles, Point};
use super::python::PythonHook;
use super::runtime::Runtime;
use crate::arch::CodeUnit;
use crate::arch::breakpoints::BREAKPOINT;
use crate::trace::{Region, Tracee};

/// `fork` copies it, `vfork` shares it, and `exec` begins a new one.
#[derive(Clone, Default)]
pub(crate) struct AddressSpace {
    mappings: Vec<CodeMapping>,
    /// Whether `mappings` agrees with the real memory map.
    is_current: bool,
    /// The code that each breakpoint has replaced, by its address in memory.
    breakpoints: BTreeMap<u64, CodeUnit>,
    /// A copy of a breakpoint may outlive it.
    has_planted: bool,
    latest_copy: Option<CopiedPoint>,
    pub(super) python: PythonHook,
    /// The runtime that was equipped for stalls in its bytecode.
    pub(crate) runtime: Option<Runtime>,
}

#[derive(Clone)]
struct CodeMapping {
    addresses: Range<u64>,
    first: Point,
    /// How many of its file's requests it has seen.
    seen: usize,
}

impl CodeMapping {
    /// Where it shows an address of its file.
    fn locate(&self, in_file: u64) -> Option<u64> {
        let address = self.addresses.start.checked_add(in_file.checked_sub(self.first.address)?)?;
        self.addresses.contains(&address).then_some(address)
    }
}

impl AddressSpace {
    pub(super) fn may_trap(&self) -> bool {
        self.has_planted
    }

    /// A call may have made memory executable.
    pub(crate) fn note_new_code(&mut self) {
        self.is_current = false;
    }

    /// Removes the breakpoints of a range whose content or rights are about to change.
    pub(crate) fn release(&mut self, tracee: &Tracee, range: Range<u64>) {
        let overlaps =
            |it: &mut CodeMapping| it.addresses.start < range.end && range.start < it.addresses.end;
        for CodeMapping { addresses, .. } in self.mappings.extract_if(.., overlaps) {
            self.is_current = false;
            for (address, former) in self.breakpoints.extract_if(addresses, |_, _| true) {
                // This fails only if the process has died, which its next resumption reports.
                let _ = tracee.replace_code(address, former);
            }
        }
    }

    /// Reads the memory map if it has changed. `identify` gives the first point of a region.
    pub(super) fn refresh(&mut self, tracee: &Tracee, mut identify: impl FnMut(&Region) -> Option<Point>) {
        if std::mem::replace(&mut self.is_current, true) {
            return;
        }
        for region in tracee.regions() {
            let is_known = self.mappings.iter().any(|known| known.addresses == region.addresses);
            // A breakpoint in shared memory would reach the file, and the guest may overwrite one in writable memory.
            let is_fixed_code =
                region.protection() == libc::PROT_READ | libc::PROT_EXEC && !region.is_shared();
            if is_fixed_code
                && !is_known
                && let Some(first) = identify(&region)
            {
                self.mappings.push(CodeMapping { addresses: region.addresses, first, seen: 0 });
            }
        }
    }

    /// Plants the new requests that are still wanted.
    pub(super) fn plant_requested(
        &mut self,
        tracee: &Tracee,
        files: &CodeFiles,
        is_wanted: impl Fn(Point) -> bool,
    ) -> nix::Result<()> {
        let mut due = Vec::new();
        for mapping in &mut self.mappings {
            let file = mapping.first.file;
            let requests = &files[file].requests[mapping.seen..];
            mapping.seen += requests.len();
            let wanted = requests.iter().filter(|&&address| is_wanted(Point { file, address }));
            due.extend(wanted.filter_map(|address| mapping.locate(*address)));
        }
        if due.is_empty() {
            return Ok(());
        }
        due.sort_unstable();
        due.dedup();
        due.retain(|address| !self.breakpoints.contains_key(address));
        self.has_planted |= !due.is_empty();
        let former = tracee.plant_all(&due)?;
        self.breakpoints.extend(due.into_iter().zip(former));
        Ok(())
    }

    pub(super) fn plant(&mut self, tracee: &Tracee, address: u64) -> nix::Result<()> {
        if let Entry::Vacant(free) = self.breakpoints.entry(address) {
            free.insert(tracee.replace_code(address, BREAKPOINT)?);
            self.has_planted = true;
        }
        Ok(())
    }

    /// Removes the breakpoint at an address, and returns its point. `None` if there is no breakpoint of ours.
    pub(super) fn remove(&mut self, tracee: &Tracee, address: u64) -> nix::Result<Option<Point>> {
        let Some(former) = self.breakpoints.remove(&address) else { return Ok(None) };
        tracee.replace_code(address, former)?;
        Ok(Some(self.point_at(address).expect("a breakpoint lies in a mapping of code")))
    }

    /// Like [`remove`](Self::remove), for a breakpoint that the guest has copied.
    pub(super) fn remove_copy(&mut self, tracee: &Tracee, files: &CodeFiles, address: u64) -> Option<Point> {
        if !self.has_planted || self.point_at(address).is_some() {
            return None;
        }
        let copy = copies::find(tracee, files, address, self.latest_copy)?;
        // ptrace cannot write to shared memory that is read-only.
        tracee.replace_code(address, copy.former).ok()?;
        self.latest_copy = Some(copy);
        Some(copy.point)
    }

    pub(super) fn point_at(&self, address: u64) -> Option<Point> {
        let mapping = self.mappings.iter().find(|mapping| mapping.addresses.contains(&address))?;
        let address = mapping.first.address.wrapping_add(address - mapping.addresses.start);
        Some(Point { address, ..mapping.first })
    }
}
