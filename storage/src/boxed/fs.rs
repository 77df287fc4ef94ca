//! Any file system behind a pointer.

use std::rc::Rc;

use contract::{BoxedFuture, DirLock, File, Fs, FsError, OpenMode, boxed};
use futures::FutureExt as _;

#[derive(Clone)]
pub(super) struct BoxedFs(Rc<dyn DynFs>);

#[derive(Clone)]
pub(super) struct BoxedFile(Rc<dyn DynFile>);

impl BoxedFs {
    pub(super) fn new(fs: impl Fs) -> Self {
        Self(Rc::new(fs))
    }
}

fn box_file(opened: Result<impl File, FsError>) -> Result<BoxedFile, FsError> {
    Ok(BoxedFile(Rc::new(opened?)))
}

/// Declares `$dyn`, a twin of `$trait` with boxed futures, and implements `$trait` for its pointer `$boxed`. A call lists
/// its paths, and then its other arguments. A function after `=>` converts its result.
macro_rules! twin {
    ($trait:ident, $dyn:ident, $boxed:ident { $($item:item)* }
     $($name:ident($($path:ident),*; $($other:ident: $type:ty),*) -> $output:ty $(=> $convert:ident)?;)*) => {
        trait $dyn {$(
            fn $name<'a>(&'a self, $($path: &'a str,)* $($other: $type),*) -> BoxedFuture<'a, $output>;
        )*}

        impl<T: $trait> $dyn for T {$(
            fn $name<'a>(&'a self, $($path: &'a str,)* $($other: $type),*) -> BoxedFuture<'a, $output> {
                boxed(|| $trait::$name(self, $($path,)* $($other),*)$(.map($convert))?)
            }
        )*}

        impl $trait for $boxed {
            $($item)*
            $(async fn $name(&self, $($path: &str,)* $($other: $type),*) -> $output {
                self.0.$name($($path,)* $($other),*).await
            })*
        }
    };
}

twin! {
    Fs, DynFs, BoxedFs { type File = BoxedFile; }
    open(path; mode: OpenMode) -> Result<BoxedFile, FsError> => box_file;
    create_temporary(path;) -> Result<BoxedFile, FsError> => box_file;
    exists(path;) -> Result<bool, FsError>;
    create_dir(path;) -> Result<(), FsError>;
    remove_dir(path;) -> Result<(), FsError>;
    rename(from, to;) -> Result<(), FsError>;
    link(from, to;) -> Result<(), FsError>;
    remove(path;) -> Result<(), FsError>;
    list(dir;) -> Result<Vec<String>, FsError>;
    sync_dir(dir;) -> Result<(), FsError>;
    lock(dir, file;) -> Result<DirLock, FsError>;
}

twin! {
    File, DynFile, BoxedFile {}
    read_at(; offset: u64, buf: Vec<u8>) -> (Result<usize, FsError>, Vec<u8>);
    write_at(; offset: u64, buf: Vec<u8>) -> (Result<(), FsError>, Vec<u8>);
    sync_data(;) -> Result<(), FsError>;
    allocate(; len: u64) -> Result<(), FsError>;
    set_len(; len: u64) -> Result<(), FsError>;
    len(;) -> Result<u64, FsError>;
}
