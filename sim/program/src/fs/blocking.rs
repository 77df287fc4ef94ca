//! Files on the simulated disk for code that cannot await, such as an embedded database. The API is that of `std::fs`.
//!
//! These calls meet the disk's errors, and a power loss takes what they did not sync. But they take no simulated time,
//! so no crash falls between two calls of one poll. To test that, run the program as a command.

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::io::{self, ErrorKind, Read, Seek, SeekFrom, Write};
use std::path::Path;

use contract::Address;

use super::{Metadata, OpenOptions};
use crate::helper_thread::on_own_machine;
use crate::machine::Node;

/// The files behind a machine's handles.
#[derive(Default)]
pub(crate) struct BlockingFiles {
    open: RefCell<BTreeMap<u64, super::File>>,
    opened: Cell<u64>,
}

/// An open file, or a directory to sync. It is `Send` and `Sync`, but works only on the node that opened it.
#[derive(Debug)]
pub struct File {
    /// The machine and its incarnation.
    owner: (Address, u64),
    number: u64,
}

/// Destructors meet this error when a crash drops their program.
fn not_running() -> io::Error {
    io::Error::other("a blocking file works only in a running program of its node")
}

/// Completes async file operations on the caller's machine.
fn at_once<T: Send + 'static>(
    work: impl AsyncFnOnce(&Node) -> io::Result<T> + Send + 'static,
) -> io::Result<T> {
    let complete = |node: &Node| {
        let no_disk =
            || io::Error::new(ErrorKind::Unsupported, format!("{node} has no disk, for it is a client"));
        let (disk, work) = (node.disk().ok_or_else(no_disk)?, work(node));
        disk.at_once(work).ok_or_else(not_running)?
    };
    on_own_machine(complete).ok_or_else(not_running)?
}

macro_rules! blocking_functions {
    ($($name:ident($($path:ident),+) -> $result:ty;)*) => {$(
        #[doc = concat!("The blocking form of [`fs::", stringify!($name), "`](super::", stringify!($name), "()).")]
        ///
        /// # Errors
        /// As that function, and outside a running program.
        pub fn $name($($path: impl AsRef<Path>),+) -> io::Result<$result> {
            $(let $path = $path.as_ref().to_owned();)+
            at_once(async move |_| super::$name($($path),+).await)
        }
    )*};
}

blocking_functions! {
    read(path) -> Vec<u8>;
    read_to_string(path) -> String;
    rename(from, to) -> ();
    remove_file(path) -> ();
    remove_dir_all(path) -> ();
    create_dir_all(path) -> ();
    metadata(path) -> Metadata;
    try_exists(path) -> bool;
}

/// Creates or overwrites a file with this content. It is not synced.
///
/// # Errors
/// If it cannot be opened or written.
pub fn write(path: impl AsRef<Path>, content: impl AsRef<[u8]>) -> io::Result<()> {
    File::create(path)?.write_all(content.as_ref())
}

impl OpenOptions {
    /// Like [`OpenOptions::open`], for a blocking file.
    ///
    /// # Errors
    /// As that method, and outside a running program.
    pub fn open_blocking(&self, path: impl AsRef<Path>) -> io::Result<File> {
        let (options, path) = (self.clone(), path.as_ref().to_owned());
        at_once(async move |node| {
            let (file, BlockingFiles { open, opened }) = (options.open(path).await?, &node.0.blocking_files);
            let number = opened.replace(opened.get() + 1);
            open.borrow_mut().insert(number, file);
            Ok(File { owner: (node.0.address, node.0.incarnation), number })
        })
    }
}

// `inline` leaves the code of these methods to the crates that use them.
/// Each method fails as that of the async [`File`](super::File) does, and outside a running program.
impl File {
    /// Opens a file to read it, or a directory to sync it.
    pub fn open(path: impl AsRef<Path>) -> io::Result<Self> {
        OpenOptions::new().read(true).open_blocking(path)
    }

    /// Opens a file for writing. Creates it if it is missing, and truncates it otherwise.
    pub fn create(path: impl AsRef<Path>) -> io::Result<Self> {
        OpenOptions::new().write(true).create(true).truncate(true).open_blocking(path)
    }

    /// Fills the buffer from an offset. The position is unchanged.
    #[inline]
    pub fn read_exact_at(&self, buffer: &mut [u8], offset: u64) -> io::Result<()> {
        let mut data = vec![0; buffer.len()];
        let read = self.at(offset, async move |file| file.read_exact(&mut data).await.map(|_| data));
        read.map(|data| buffer.copy_from_slice(&data))
    }

    /// Writes all of `data` at an offset. The position is unchanged.
    #[inline]
    pub fn write_all_at(&self, data: &[u8], offset: u64) -> io::Result<()> {
        let data = data.to_vec();
        self.at(offset, async move |file| file.write_all(&data).await)
    }

    /// Truncates the file, or extends it with zeros.
    #[inline]
    pub fn set_len(&self, len: u64) -> io::Result<()> {
        self.with(async move |file| file.set_len(len).await)
    }

    /// The file's metadata.
    #[inline]
    pub fn metadata(&self) -> io::Result<Metadata> {
        self.with(async |file| file.metadata().await)
    }

    /// Makes earlier writes and the file size durable. On a directory, makes its entries durable.
    #[inline]
    pub fn sync_data(&self) -> io::Result<()> {
        self.with(async |file| file.sync_data().await)
    }

    /// The same as [`File::sync_data`].
    #[inline]
    pub fn sync_all(&self) -> io::Result<()> {
        self.sync_data()
    }

    fn at<T: Send + 'static>(
        &self,
        offset: u64,
        work: impl AsyncFnOnce(&mut super::File) -> io::Result<T> + Send + 'static,
    ) -> io::Result<T> {
        self.with(async move |file| {
            let position = file.seek(SeekFrom::Current(0)).await?;
            file.seek(SeekFrom::Start(offset)).await?;
            let result = work(file).await;
            file.seek(SeekFrom::Start(position)).await.and(result)
        })
    }

    fn with<T: Send + 'static>(
        &self,
        work: impl AsyncFnOnce(&mut super::File) -> io::Result<T> + Send + 'static,
    ) -> io::Result<T> {
        let Self { owner, number } = *self;
        at_once(async move |node| {
            let mut file = take(node, owner, number).ok_or_else(not_running)?;
            let result = work(&mut file).await;
            node.0.blocking_files.open.borrow_mut().insert(number, file);
            result
        })
    }
}

fn take(node: &Node, owner: (Address, u64), number: u64) -> Option<super::File> {
    let is_owner = owner == (node.0.address, node.0.incarnation);
    is_owner.then(|| node.0.blocking_files.open.borrow_mut().remove(&number))?
}

impl Drop for File {
    fn drop(&mut self) {
        let Self { owner, number } = *self;
        on_own_machine(move |node| drop(take(node, owner, number)));
    }
}

macro_rules! io_traits {
    ($($type:ty),*) => {$(
        impl Read for $type {
            #[inline]
            fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
                let mut data = vec![0; buffer.len()];
                let (length, data) = self.with(async move |file| Ok((file.read(&mut data).await?, data)))?;
                buffer[..length].copy_from_slice(&data[..length]);
                Ok(length)
            }
        }

        impl Write for $type {
            #[inline]
            fn write(&mut self, data: &[u8]) -> io::Result<usize> {
                let data = data.to_vec();
                self.with(async move |file| file.write(&data).await)
            }

            fn flush(&mut self) -> io::Result<()> {
                Ok(())
            }
        }

        impl Seek for $type {
            #[inline]
            fn seek(&mut self, to: SeekFrom) -> io::Result<u64> {
                self.with(async move |file| file.seek(to).await)
            }
        }
    )*};
}

io_traits!(File, &File);
