//! Notes which functions run. A machine watches only those that no earlier run has reached.
//!
//! Standard libraries are left out. So are the unused functions that the linker of Go or Rust has removed.

use std::collections::BTreeSet;
use std::ops::Range;

use sim::code::{FileCoverage, FunctionCoverage, UnreachedFunction};

use super::CodeWatch;
use super::files::{CodeFile, CodeFiles, Point};
use crate::binary::Binary;

/// The namespaces of the standard libraries of C++ and Rust, with the crates that Rust's needs for backtraces. They are
/// linked into a program, but no workload could reach most of them.
const STANDARD_NAMESPACES: &str =
    "std __gnu_cxx core alloc hashbrown addr2line adler2 gimli miniz_oxide object rustc_demangle __rustc";

pub(super) struct CoverageWatch {
    shared: FunctionCoverage,
    /// How many of the machine's files it has seen.
    seen: usize,
    awaited: BTreeSet<Point>,
}

impl CodeWatch {
    pub(crate) fn watch_functions(&mut self, shared: FunctionCoverage) {
        self.coverage = Some(CoverageWatch { shared, seen: 0, awaited: BTreeSet::new() });
    }
}

impl CoverageWatch {
    pub(super) fn wants(&self, point: Point) -> bool {
        self.awaited.contains(&point)
    }

    pub(super) fn request_points(&mut self, files: &mut CodeFiles) {
        for file in self.seen..files.len() {
            for address in self.unreached(&files[file]) {
                self.awaited.insert(Point { file, address });
                files.request(Point { file, address });
            }
        }
        self.seen = files.len();
    }

    fn unreached(&self, file: &CodeFile) -> Vec<u64> {
        let Some(binary) = file.binary() else { return Vec::new() };
        if file.is_runtime_library() {
            return Vec::new();
        }
        let mut shared = self.shared.files();
        let coverage = shared.entry(file.path.clone()).or_insert_with(|| nothing_reached(binary));
        // Two scenarios may have different files at one path, and an address of one may lie anywhere in the other.
        let starts = binary.functions.iter().map(|function| function.addresses.start);
        starts.filter(|start| coverage.unreached.contains_key(start)).collect()
    }

    pub(super) fn visit(&mut self, files: &CodeFiles, point: Point) {
        if self.awaited.remove(&point)
            && let Some(coverage) = self.shared.files().get_mut(&files[point.file].path)
        {
            coverage.unreached.remove(&point.address);
        }
    }
}

fn nothing_reached(binary: &Binary) -> FileCoverage {
    let mut coverage = FileCoverage::default();
    for function in binary.functions.iter().filter(|function| !function.is_of_runtime) {
        let Range { start, end } = function.addresses;
        let name = function.name();
        if !name.as_deref().is_some_and(is_standard) {
            coverage.unreached.insert(start, UnreachedFunction::new(name, end - start));
        }
    }
    coverage.functions = coverage.unreached.len();
    coverage
}

pub(crate) fn is_standard(name: &str) -> bool {
    let without_parameters = name.split('(').next().unwrap_or(name);
    let Some((head, _)) = without_parameters.split_once("::") else { return false };
    // The namespace may follow the `<` of a trait's method, or the result type of a template.
    let namespace = head.rsplit(['<', '&', ' ']).next().unwrap_or(head);
    STANDARD_NAMESPACES.split(' ').any(|known| known == namespace)
}

#[cfg(test)]
mod tests {
    use super::is_standard;

    #[test]
    fn only_functions_of_standard_libraries_are_left_out() {
        for name in
            ["core::fmt::write", "<&std::fs::File as std::io::Read>::read", "void std::swap<int>(int&, int&)"]
        {
            assert!(is_standard(name), "{name}");
        }
        for name in ["main", "store::put", "<store::Key as core::fmt::Debug>::fmt", "put(std::string const&)"]
        {
            assert!(!is_standard(name), "{name}");
        }
    }
}
