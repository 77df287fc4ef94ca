//! The files whose code the processes of a machine have mapped, and the points that users have asked for.

use std::ops::Index;
use std::path::Path;
use std::sync::Arc;

use sim::code::CodePlace;

use crate::binary::{Binary, CodeSite};
use crate::files::HERE;
use crate::kernel::Kernel;
use crate::trace::Region;

/// The beginnings of the names of the runtime libraries of C and C++. All callers share their code, so a place in it
/// would stand for no particular step of the program.
const RUNTIME_LIBRARIES: &[&str] = &[
    "ld-",
    "libc.",
    "libc-",
    "libm.",
    "libm-",
    "libdl.",
    "librt.",
    "libpthread",
    "libgcc_s.",
    "libstdc++.",
    "libc++",
];

/// An instruction of one of the machine's files.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Point {
    /// The index depends on when the machine began to look, so it must not affect the run.
    pub(crate) file: usize,
    pub(crate) address: u64,
}

pub(crate) struct CodeFile {
    /// See [`CodePlace::file`].
    pub(crate) path: String,
    pub(crate) binary: Arc<Binary>,
    /// The addresses of all requests so far. Each mapping knows how many of them it has seen.
    pub(super) requests: Vec<u64>,
    /// The name and the inode of its regions.
    identity: (String, u64),
}

impl CodeFile {
    pub(crate) fn is_runtime_library(&self) -> bool {
        let name = self.path.rsplit('/').next().unwrap_or_default();
        name.contains(".so") && RUNTIME_LIBRARIES.iter().any(|prefix| name.starts_with(prefix))
    }
}

#[derive(Default)]
pub(crate) struct CodeFiles(Vec<CodeFile>);

impl CodeFiles {
    pub(crate) fn len(&self) -> usize {
        self.0.len()
    }

    /// The point at the first byte of a region, if the region shows the code of a file.
    pub(super) fn identify(&mut self, kernel: &Kernel, region: &Region) -> Option<Point> {
        let identity = (region.name.clone(), region.inode);
        let known = self.0.iter().position(|file| file.identity == identity);
        if known.is_none() {
            let (path, binary) = open(kernel, region)?;
            self.0.push(CodeFile { path, binary, requests: Vec::new(), identity });
        }
        let file = known.unwrap_or(self.0.len() - 1);
        let address = self[file].binary.address_of(region.offset..region.offset_of(region.addresses.end))?;
        Some(Point { file, address })
    }

    pub(crate) fn request(&mut self, point: Point) {
        self.0[point.file].requests.push(point.address);
    }

    /// Each point that may ever have had a breakpoint. Some come several times.
    pub(super) fn requested(&self) -> impl Iterator<Item = Point> {
        let files = self.0.iter().enumerate();
        files.flat_map(|(file, it)| it.requests.iter().map(move |&address| Point { file, address }))
    }

    pub(crate) fn place(&self, point: Point) -> CodePlace {
        CodePlace::new(&self[point.file].path, point.address)
    }

    pub(crate) fn site(&self, point: Point) -> CodeSite {
        CodeSite { place: self.place(point), binary: Arc::clone(&self[point.file].binary) }
    }
}

impl Index<usize> for CodeFiles {
    type Output = CodeFile;

    fn index(&self, index: usize) -> &CodeFile {
        &self.0[index]
    }
}

/// The file of a region, with its path. It lies on the simulated disk or on the host.
pub(super) fn open(kernel: &Kernel, region: &Region) -> Option<(String, Arc<Binary>)> {
    if let Some(mapped) = kernel.mappings.mirrored_by(region) {
        let binary = Binary::read(mapped.mirror.memory.try_clone().ok()?);
        return Some((mapped.entry.shown_path().display().to_string(), Arc::new(binary)));
    }
    if !region.name.starts_with('/') || region.is_of_supervisor() {
        return None;
    }
    let path = kernel.files.base.mapped_path(Path::new(&region.name));
    let path = path.strip_prefix(HERE).map_or_else(|_| path.clone(), |rest| Path::new("{here}").join(rest));
    Some((path.display().to_string(), Binary::of_host(&region.name).ok()?))
}
