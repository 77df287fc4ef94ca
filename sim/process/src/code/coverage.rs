//! Notes which functions run. A machine watches only those that no earlier run has reached.

use std::collections::BTreeSet;

use sim::code::{FileCoverage, FunctionCoverage};

use super::CodeWatch;
use super::files::{CodeFile, CodeFiles, Point};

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
        if file.is_runtime_library() {
            return Vec::new();
        }
        let mut shared = self.shared.files();
        let coverage = shared.entry(file.path.clone()).or_insert_with(|| nothing_reached(file));
        // Two scenarios may have different files at one path, and an address of one may lie anywhere in the other.
        let starts = file.binary.functions.iter().map(|function| function.addresses.start);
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

fn nothing_reached(file: &CodeFile) -> FileCoverage {
    let mut coverage = FileCoverage::default();
    for function in file.binary.functions.iter().filter(|function| !function.is_of_runtime) {
        coverage.unreached.insert(function.addresses.start, function.name());
    }
    coverage.functions = coverage.unreached.len();
    coverage
}
