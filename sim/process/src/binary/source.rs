//! Names the function and the line of an instruction.

use std::fmt;
use std::sync::{Arc, PoisonError};

use gimli::{Dwarf, EndianSlice, LittleEndian, SectionId};
use object::{CompressionFormat, Object, ObjectSection};
use sim::code::CodePlace;

use super::go::GoTable;
use super::{Binary, Elf, parse};

/// The folders of the sources that compilers bring along, such as those of `std::mutex` and `std::sync::Mutex`.
const STANDARD_SOURCES: [&str; 4] = ["/rustc/", "/rust/deps/", "/usr/include/", "/usr/lib/gcc/"];

/// A place, with the file that can explain it.
#[derive(Clone)]
pub struct CodeSite {
    pub(crate) place: CodePlace,
    pub(crate) binary: Arc<Binary>,
}

#[derive(Clone, Default)]
pub(super) struct Source {
    /// The function that was inlined here, if the debug information names one.
    function: Option<String>,
    line: Option<Line>,
}

#[derive(Clone)]
pub(super) struct Line {
    pub(super) file: String,
    pub(super) number: u32,
}

impl CodeSite {
    /// The file and the address.
    pub fn place(&self) -> &CodePlace {
        &self.place
    }

    /// The name of its function. This reads no debug information.
    pub fn function(&self) -> String {
        self.function_name().unwrap_or_else(|| "a function without a name".to_owned())
    }

    /// Like [`function`](Self::function), but `None` in a file without symbols.
    pub fn function_name(&self) -> Option<String> {
        self.binary.function_at(self.place.address)?.name()
    }

    /// Its function, its line if the file has that, and its place: `append (store.c:31, store+0x12f4)`.
    pub fn description(&self) -> String {
        let Source { function, line } = self.source();
        let function = function.unwrap_or_else(|| self.function());
        match line {
            Some(Line { file, number }) => {
                let name = file.rsplit('/').next().unwrap_or_default();
                format!("{function} ({name}:{number}, {})", self.place)
            }
            None => format!("{function} ({})", self.place),
        }
    }

    fn source(&self) -> Source {
        let address = self.place.address;
        let find = |elf: &Elf<'_>| match GoTable::of(elf).and_then(|table| table.line(address)) {
            Some(line) => Some(Source { function: None, line: Some(line) }),
            None => from_dwarf(elf, address),
        };
        let mut sources = self.binary.sources.lock().unwrap_or_else(PoisonError::into_inner);
        sources
            .entry(address)
            .or_insert_with(|| parse(&self.binary.file, find).flatten().unwrap_or_default())
            .clone()
    }
}

impl fmt::Debug for CodeSite {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.place.fmt(f)
    }
}

/// The innermost inlined function that is the program's own, or else the outermost.
fn from_dwarf(elf: &Elf<'_>, address: u64) -> Option<Source> {
    let load = |id: SectionId| {
        let content = elf.section_by_name(id.name()).and_then(|section| section.compressed_data().ok());
        let plain = content.filter(|content| content.format == CompressionFormat::None);
        gimli::Result::Ok(EndianSlice::new(plain.map_or(&[][..], |content| content.data), LittleEndian))
    };
    let context = addr2line::Context::from_dwarf(Dwarf::load(load).ok()?).ok()?;
    let mut frames = context.find_frames(address).skip_all_loads().ok()?;
    let mut source = None;
    while let Ok(Some(frame)) = frames.next() {
        let function = frame.function.and_then(|function| Some(function.demangle().ok()?.into_owned()));
        let line = frame.location.and_then(|it| Some(Line { file: it.file?.to_owned(), number: it.line? }));
        let is_own = line
            .as_ref()
            .is_some_and(|it| !STANDARD_SOURCES.iter().any(|folder| it.file.starts_with(folder)));
        source = Some(Source { function, line });
        if is_own {
            break;
        }
    }
    source
}
