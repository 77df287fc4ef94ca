//! Maps a program and its loader into a process, as `load_elf_binary` in `fs/binfmt_elf.c` does.
//!
//! The real kernel would take the loader from the host, and choose addresses by its version. So it only starts a *stub*
//! of one instruction, and the supervisor does the rest with injected calls.

use std::ffi::{CStr, OsStr, OsString};
use std::fs::File;
use std::ops::Range;
use std::os::unix::ffi::OsStrExt;
use std::os::unix::fs::FileExt;
use std::rc::Rc;

use bytemuck::Pod;
use nix::errno::Errno;
use nix::libc;
use nix::sys::memfd::{MFdFlags, memfd_create};

use super::Tracee;
use super::elf::{self, FileHeader, Segment, SegmentHeader};
use crate::abi::PAGE_BYTES;
use crate::arch::Sysno;
use crate::arch::layouts::{ADDRESS_END, ELF_MACHINE, PROGRAM_BASE};
use crate::arch::stubs::CALL;
use crate::credentials::Ids;

/// A binary that is about to run.
pub(crate) struct Image<'a> {
    pub(crate) program: &'a ElfFile,
    pub(crate) loader: Option<&'a ElfFile>,
    /// Its `AT_EXECFN`.
    pub(crate) path: &'a OsStr,
    /// The words that replace the first argument, if there are any.
    pub(crate) prefix: &'a [OsString],
    /// The name and the value of a variable that replaces the caller's.
    pub(crate) variable: Option<(&'a str, &'a OsStr)>,
    /// Its `AT_RANDOM`.
    pub(crate) random: [u8; 16],
    pub(crate) user: Ids,
    pub(crate) group: Ids,
}

/// The addresses of an image in its process.
pub(super) struct Placement {
    pub(super) first_instruction: u64,
    pub(super) program_entry: u64,
    pub(super) segment_headers: u64,
    pub(super) segment_count: u64,
    /// 0 without a loader.
    pub(super) loader_bias: u64,
}

/// A program or a loader whose headers are valid.
pub(crate) struct ElfFile {
    file: Rc<File>,
    header: FileHeader,
    segments: Vec<SegmentHeader>,
}

fn read_array<T: Pod>(file: &File, offset: u64, count: usize) -> nix::Result<Vec<T>> {
    let mut values = vec![T::zeroed(); count];
    file.read_exact_at(bytemuck::cast_slice_mut(&mut values), offset).map_err(|_| Errno::ENOEXEC)?;
    Ok(values)
}

fn page_start(address: u64) -> u64 {
    address - address % PAGE_BYTES
}

fn page_end(address: u64) -> u64 {
    address.next_multiple_of(PAGE_BYTES)
}

impl ElfFile {
    pub(crate) fn read(file: Rc<File>) -> nix::Result<Self> {
        let header: FileHeader = read_array(&file, 0, 1)?[0];
        let is_native = header.identity.starts_with(b"\x7fELF\x02")
            && header.machine == ELF_MACHINE
            && matches!(header.kind, libc::ET_EXEC | libc::ET_DYN)
            && usize::from(header.segment_header_bytes) == size_of::<SegmentHeader>();
        if !is_native {
            return Err(Errno::ENOEXEC);
        }
        let segments = read_array(&file, header.segments_at, header.segments.into())?;
        let this = Self { file, header, segments };
        let size = this.file.metadata().map_or(0, |status| status.len());
        let is_sound = |it: &SegmentHeader| {
            let is_in_file = it.offset.saturating_add(it.file_bytes) <= size
                && it.offset % PAGE_BYTES == it.address % PAGE_BYTES;
            (is_in_file || it.file_bytes == 0)
                && it.file_bytes <= it.memory_bytes
                // So sums of addresses cannot overflow.
                && it.address.saturating_add(it.memory_bytes) < ADDRESS_END
        };
        if this.loaded().all(is_sound) && !this.pages().is_empty() { Ok(this) } else { Err(Errno::ENOEXEC) }
    }

    /// A program that has only this code.
    pub(crate) fn of_code(code: &[u8]) -> nix::Result<Self> {
        Self::read(Rc::new(small_program(code, PROGRAM_BASE, libc::PF_R | libc::PF_W)?))
    }

    fn segments_of(&self, kind: u32) -> impl Iterator<Item = &SegmentHeader> {
        self.segments.iter().filter(move |segment| segment.kind == kind)
    }

    fn loaded(&self) -> impl Iterator<Item = &SegmentHeader> {
        self.segments_of(libc::PT_LOAD).filter(|segment| segment.memory_bytes > 0)
    }

    /// `None` for a static program.
    pub(crate) fn loader_path(&self) -> nix::Result<Option<OsString>> {
        let Some(segment) = self.segments_of(libc::PT_INTERP).next() else { return Ok(None) };
        let bytes =
            read_array(&self.file, segment.offset, segment.file_bytes.min(libc::PATH_MAX as u64) as usize)?;
        let path = CStr::from_bytes_until_nul(&bytes).map_err(|_| Errno::ENOEXEC)?;
        Ok(Some(OsStr::from_bytes(path.to_bytes()).to_owned()))
    }

    /// The addresses of the file that its segments span.
    fn pages(&self) -> Range<u64> {
        let start = self.loaded().map(|it| it.address).min().unwrap_or(0);
        let end = self.loaded().map(|it| it.address + it.memory_bytes).max().unwrap_or(0);
        page_start(start)..page_end(end)
    }

    /// The difference between a program's addresses in memory and those in its file.
    fn program_bias(&self) -> u64 {
        if self.header.kind == libc::ET_EXEC {
            return 0;
        }
        let alignments = self.loaded().map(|it| it.align).filter(|align| align.is_power_of_two());
        let base = PROGRAM_BASE - PROGRAM_BASE % alignments.fold(PAGE_BYTES, u64::max);
        base.saturating_sub(self.pages().start)
    }

    /// The address in the file of its segments' headers.
    fn headers_address(&self) -> u64 {
        let at = self.header.segments_at;
        let holder = self.loaded().find(|it| (it.offset..it.offset + it.file_bytes).contains(&at));
        holder.map_or(0, |it| it.address + (at - it.offset))
    }
}

/// A program of one page.
fn small_program(code: &[u8], address: u64, stack_flags: u32) -> nix::Result<File> {
    let code_at = elf::headers_len(2);
    let len = code_at + code.len() as u64;
    let segments = [
        Segment {
            kind: libc::PT_LOAD,
            flags: libc::PF_R | libc::PF_X,
            offset: 0,
            address,
            len,
            align: PAGE_BYTES,
        },
        Segment { kind: libc::PT_GNU_STACK, flags: stack_flags, offset: 0, address: 0, len: 0, align: 0 },
    ];
    let mut bytes = elf::headers(libc::ET_EXEC, address + code_at, &segments);
    bytes.extend(code);
    let file = memfd_create("stub", MFdFlags::MFD_CLOEXEC)?;
    nix::unistd::write(&file, &bytes)?;
    Ok(file.into())
}

impl Image<'_> {
    /// The file that the real kernel starts. It lies just after the program, so the heap begins there.
    pub(super) fn stub(&self) -> nix::Result<File> {
        let stack = self.program.segments_of(libc::PT_GNU_STACK).next();
        small_program(&CALL, self.stub_address(), stack.map_or(libc::PF_R | libc::PF_W, |stack| stack.flags))
    }

    fn stub_address(&self) -> u64 {
        self.program.program_bias() + self.program.pages().end
    }
}

impl Tracee {
    /// Replaces the stub with the image.
    pub(super) fn map_image(&self, image: &Image<'_>) -> nix::Result<Placement> {
        let program = image.program;
        self.call(Sysno::munmap, [image.stub_address(), PAGE_BYTES, 0, 0, 0, 0])?;
        let program_entry = self.map_file(program, program.program_bias())?;
        let mut placement = Placement {
            first_instruction: program_entry,
            program_entry,
            segment_headers: program.program_bias() + program.headers_address(),
            segment_count: program.header.segments.into(),
            loader_bias: 0,
        };
        if let Some(loader) = image.loader {
            placement.loader_bias = self.reserve(loader)?;
            placement.first_instruction = self.map_file(loader, placement.loader_bias)?;
        }
        Ok(placement)
    }

    /// Finds room for a loader, and returns its bias.
    fn reserve(&self, loader: &ElfFile) -> nix::Result<u64> {
        if loader.header.kind == libc::ET_EXEC {
            return Ok(0);
        }
        let pages = loader.pages();
        let flags = (libc::MAP_PRIVATE | libc::MAP_ANONYMOUS) as u64;
        let start = self.mmap([0, pages.end - pages.start, libc::PROT_NONE as u64, flags, 0, 0])?;
        start.checked_sub(pages.start).ok_or(Errno::ELIBBAD)
    }

    /// Returns the address of its first instruction.
    fn map_file(&self, elf: &ElfFile, bias: u64) -> nix::Result<u64> {
        self.with_descriptor(&elf.file, false, |descriptor| {
            elf.loaded().try_for_each(|segment| self.map_segment(descriptor, segment, bias + segment.address))
        })?;
        Ok(bias.wrapping_add(elf.header.entry))
    }

    fn map_segment(&self, descriptor: u64, segment: &SegmentHeader, address: u64) -> nix::Result<()> {
        let right = |flag, right: i32| if segment.flags & flag == 0 { 0 } else { right as u64 };
        let writing = right(libc::PF_W, libc::PROT_WRITE);
        let rights = right(libc::PF_R, libc::PROT_READ) | writing | right(libc::PF_X, libc::PROT_EXEC);
        let flags = (libc::MAP_PRIVATE | libc::MAP_FIXED) as u64;
        let mut next = page_start(address);
        if segment.file_bytes > 0 {
            let content_end = address + segment.file_bytes;
            self.mmap([next, content_end - next, rights, flags, descriptor, page_start(segment.offset)])?;
            next = page_end(content_end);
            // The rest of the page shows further bytes of the file, where the program expects zeros.
            if segment.memory_bytes > segment.file_bytes && writing != 0 {
                self.write(content_end, &vec![0; (next - content_end) as usize])?;
            }
        }
        let end = address + segment.memory_bytes;
        if next < end {
            self.mmap([next, end - next, rights, flags | libc::MAP_ANONYMOUS as u64, 0, 0])?;
        }
        Ok(())
    }
}
