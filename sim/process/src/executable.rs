//! Finds the real file that runs for a path. The supervisor reads `#!` itself, so an interpreter is that of the tree.

use std::ffi::{OsStr, OsString};
use std::fs::File;
use std::os::unix::ffi::OsStrExt;
use std::rc::Rc;

use nix::errno::Errno;
use nix::libc;

use crate::files::{Caller, Entry, Opening, host_errno};
use crate::mappings::MappedFile;
use crate::trace::Image;

/// `BINPRM_BUF_SIZE` of `include/uapi/linux/binfmts.h`.
const HEAD_BYTES: usize = 256;
/// How many scripts may name each other (`exec_binprm` in `fs/exec.c`).
const SCRIPTS_MAX: usize = 5;

pub(crate) struct Executable {
    /// The binary.
    pub(crate) entry: Rc<Entry>,
    file: Rc<File>,
    /// The path that the caller gave.
    path: OsString,
    /// The words that replace the first argument. Only a script has some.
    prefix: Vec<OsString>,
}

impl Executable {
    pub(crate) fn image(&self, random: [u8; 16]) -> Image<'_> {
        Image { file: &self.file, path: &self.path, prefix: &self.prefix, random }
    }

    /// The name of its first thread.
    pub(crate) fn name(&self) -> &[u8] {
        self.path.as_bytes().rsplit(|byte| *byte == b'/').next().unwrap_or_default()
    }
}

impl Caller<'_> {
    /// Makes all checks of `execve` that need no real call.
    pub(crate) fn executable(&self, mut entry: Rc<Entry>, path: &OsStr) -> nix::Result<Executable> {
        self.kernel.limit_mirrors();
        let mut prefix = Vec::new();
        for _ in 0..=SCRIPTS_MAX {
            match entry.inode.format {
                libc::S_IFREG => entry.inode.require(&self.credentials(), libc::X_OK)?,
                libc::S_IFLNK => return Err(Errno::ELOOP),
                _ => return Err(Errno::EACCES),
            }
            let opened =
                self.open_at_once(Opening { entry: Rc::clone(&entry), is_new: false }, libc::O_RDONLY)?;
            let head = opened.head(self.kernel, HEAD_BYTES)?;
            if head.starts_with(b"\x7fELF") {
                let file = match opened.stored() {
                    Some(stored) => {
                        let mapped = MappedFile::new(&entry, stored, false)?;
                        let file = mapped.mirror.memory.try_clone().map_err(host_errno)?;
                        self.kernel.add_mapping(mapped);
                        Rc::new(file)
                    }
                    None => opened.real(self.kernel)?,
                };
                return Ok(Executable { entry, file, path: path.to_owned(), prefix });
            }
            let words = interpreter(&head).ok_or(Errno::ENOEXEC)?;
            entry = self.resolve(&self.working_folder(), &words[0], true)?;
            if prefix.is_empty() {
                prefix.push(path.to_owned());
            }
            prefix.splice(..0, words);
        }
        Err(Errno::ELOOP)
    }
}

/// The interpreter of a script, and at most one argument (`fs/binfmt_script.c`).
fn interpreter(head: &[u8]) -> Option<Vec<OsString>> {
    let is_blank = |byte: &u8| matches!(byte, b' ' | b'\t');
    let trim = |text: &'_ [u8]| {
        let start = text.iter().position(|byte| !is_blank(byte))?;
        let end = text.iter().rposition(|byte| !is_blank(byte))?;
        Some(OsStr::from_bytes(&text[start..=end]).to_owned())
    };
    let line = trim(head.strip_prefix(b"#!")?.split(|byte| matches!(byte, b'\n' | 0)).next()?)?;
    Some(line.as_bytes().splitn(2, is_blank).filter_map(trim).collect())
}
