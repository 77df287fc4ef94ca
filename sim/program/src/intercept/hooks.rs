//! The functions that stand in for those of glibc.
//!
//! The dynamic linker prefers a definition in the executable to one in a shared library (ld.so(8)). The macro adds weak
//! symbols that jump here, and `dlsym(RTLD_NEXT, …)` finds the originals.
//!
//! # Safety
//!
//! Each hook has the contract of the C function that it replaces. In the System V ABI for x86-64 (section 3.2.3), the first
//! six integer and pointer arguments are in registers, also for a variadic callee, and the seventh is on the caller's
//! stack. None of these functions takes more, or a floating-point one. So a hook may receive and pass on all of them as
//! words: a word that the caller did not set is never used. An `int` result is the low half of the same register.

#![expect(unsafe_code, reason = "replaces C functions; see the proof above and the SAFETY comments")]

use std::ffi::{CStr, OsStr, c_char, c_int, c_void};
use std::os::unix::ffi::OsStrExt as _;
use std::ptr::{self, with_exposed_provenance, with_exposed_provenance_mut};
use std::sync::atomic::Ordering::Relaxed;
use std::sync::atomic::{AtomicBool, AtomicPtr};

use super::LeakKind;
use super::thread::{clocks, fill_random, permits};

/// From Linux's `errno-base.h`, `unistd_64.h` and `time.h`, and glibc's `dlfcn.h` and `netdb.h`.
const EPERM: c_int = 1;
const SYS_GETRANDOM: usize = 318;
const WALL_CLOCKS: [c_int; 2] = [0, 5];
const MONOTONIC_CLOCKS: [c_int; 4] = [1, 4, 6, 7];
const RTLD_NEXT: *mut c_void = ptr::without_provenance_mut(usize::MAX);
const EAI_FAIL: isize = -4;

/// Libraries read these for the number of cores or a limit. They hold no data of a program.
const HARMLESS_PATHS: [&[u8]; 3] = [b"/proc/", b"/sys/", b"/dev/null"];

static IS_LINKED: AtomicBool = AtomicBool::new(false);

unsafe extern "C" {
    fn dlsym(handle: *mut c_void, name: *const c_char) -> *mut c_void;
    safe fn __errno_location() -> *mut c_int;
}

/// Whether this binary has the hooks.
#[expect(clippy::disallowed_types, reason = "the reading is discarded")]
pub fn is_linked() -> bool {
    std::hint::black_box(std::time::Instant::now());
    IS_LINKED.load(Relaxed)
}

/// A function of glibc.
struct Original(&'static CStr, AtomicPtr<c_void>);

impl Original {
    /// Takes no lock of its own, because the standard library's locks call `syscall`.
    fn address(&self) -> *mut c_void {
        if self.1.load(Relaxed).is_null() {
            // SAFETY: the name ends with NUL, and `dlsym` is thread-safe (dlsym(3)).
            self.1.store(unsafe { dlsym(RTLD_NEXT, self.0.as_ptr()) }, Relaxed);
        }
        self.1.load(Relaxed)
    }

    /// The arguments must meet the function's contract.
    unsafe fn call(&self, [a, b, c, d, e, f, g]: [usize; 7]) -> isize {
        // The first hook resolves all functions. The child of a `fork` could wait for ever for the linker's lock.
        if !IS_LINKED.load(Relaxed) {
            ALL.iter().for_each(|original| _ = original.address());
            IS_LINKED.store(true, Relaxed);
        }
        // SAFETY: the address is null or that of a function, as `Option` allows. See the module for its type.
        let function: Option<unsafe extern "C" fn(usize, ...) -> isize> =
            unsafe { std::mem::transmute(self.address()) };
        // SAFETY: the caller has promised valid arguments.
        unsafe { function.unwrap_or_else(|| std::process::abort())(a, b, c, d, e, f, g) }
    }
}

/// Declares each hook with its original. An answer of `None` passes the call on.
macro_rules! hooks {
    ($($name:ident $symbol:literal $arguments:pat => $answer:expr,)*) => {
        $(
            mod $name {
                pub(super) static ORIGINAL: super::Original =
                    super::Original($symbol, super::AtomicPtr::new(std::ptr::null_mut()));
            }

            /// Stands in for the C function of this name.
            pub unsafe extern "C" fn $name(a: usize, b: usize, c: usize, d: usize, e: usize, f: usize, g: usize) -> isize {
                let all = [a, b, c, d, e, f, g];
                let $arguments = all;
                // SAFETY: the arguments meet the contract of the C function. Each answer uses them as that function would.
                unsafe { $answer.unwrap_or_else(|| $name::ORIGINAL.call(all)) }
            }
        )*
        static ALL: &[&Original] = &[$(&$name::ORIGINAL),*];
    };
}

hooks! {
    clock_gettime c"clock_gettime" [clock, result, ..] => read_clock(clock as c_int, result),
    getrandom c"getrandom" [buffer, length, ..] => random_bytes(buffer, length),
    // Version 0.2 of the crate `getrandom` makes the call this way.
    syscall c"syscall" [number, buffer, length, ..] => (number == SYS_GETRANDOM).then(|| random_bytes(buffer, length)).flatten(),
    open c"open" [path, ..] => use_file(path),
    open64 c"open64" [path, ..] => use_file(path),
    openat c"openat" [_, path, ..] => use_file(path),
    openat64 c"openat64" [_, path, ..] => use_file(path),
    opendir c"opendir" [path, ..] => use_file(path).map(|_| 0),
    mkdir c"mkdir" [path, ..] => use_file(path),
    rmdir c"rmdir" [path, ..] => use_file(path),
    rename c"rename" [path, ..] => use_file(path),
    unlink c"unlink" [path, ..] => use_file(path),
    socket c"socket" _ => refusal(|| LeakKind::Socket),
    getaddrinfo c"getaddrinfo" _ => refusal(|| LeakKind::Socket).map(|_| EAI_FAIL),
    pthread_create c"pthread_create" _ => refusal(|| LeakKind::Thread).map(|_| EPERM as isize),
    // The standard library takes any error of a sleep for a bug. So a refused sleep just ends.
    nanosleep c"nanosleep" _ => refusal(|| LeakKind::Sleep).map(|_| 0),
    clock_nanosleep c"clock_nanosleep" _ => refusal(|| LeakKind::Sleep).map(|_| 0),
}

/// `result` must be the address of a `timespec`.
unsafe fn read_clock(clock: c_int, result: usize) -> Option<isize> {
    let is_wall = WALL_CLOCKS.contains(&clock);
    let clocks = clocks().filter(|_| is_wall || MONOTONIC_CLOCKS.contains(&clock))?;
    let time = if is_wall { clocks.wall } else { clocks.monotonic };
    // SAFETY: a `timespec` is two 64-bit integers on this platform: seconds and nanoseconds.
    unsafe {
        with_exposed_provenance_mut::<[u64; 2]>(result).write([time.as_secs(), time.subsec_nanos().into()])
    };
    Some(0)
}

/// `buffer` must be the address of `length` writable bytes.
unsafe fn random_bytes(buffer: usize, length: usize) -> Option<isize> {
    // A caller may test for the function with no buffer at all.
    let buffer = Some(with_exposed_provenance_mut::<u8>(buffer)).filter(|_| length > 0)?;
    // SAFETY: the bytes are writable, and only this call uses them. Zeroing initialises them for the slice.
    let buffer = unsafe {
        buffer.write_bytes(0, length);
        std::slice::from_raw_parts_mut(buffer, length)
    };
    fill_random(buffer).then_some(length as isize)
}

/// `path` must be null or the address of a C string.
unsafe fn use_file(path: usize) -> Option<isize> {
    // SAFETY: a path that is not null ends with NUL, and outlives the call.
    let path = (path != 0).then(|| unsafe { CStr::from_ptr(with_exposed_provenance(path)) })?.to_bytes();
    if HARMLESS_PATHS.iter().any(|start| path.starts_with(start)) {
        return None;
    }
    refusal(|| LeakKind::File(OsStr::from_bytes(path).into()))
}

fn refusal(kind: impl FnOnce() -> LeakKind) -> Option<isize> {
    if permits(kind) {
        return None;
    }
    // SAFETY: the pointer is to this thread's `errno` (errno(3)).
    unsafe { __errno_location().write(EPERM) };
    Some(-1)
}

/// Makes the clocks and the randomness of the standard library follow the seed in this binary's runs, and reports their
/// use of real files, sockets and threads. It has no effect outside x86-64 Linux with glibc.
///
/// `#[seedbed::test]` calls it. Call it yourself in a binary that runs programs in another way, such as with `cli::main`.
/// **Never call it in a library or a production binary.** Several calls are as one.
#[macro_export]
macro_rules! intercept_std {
    () => {
        $crate::intercept_std!(@symbols clock_gettime getrandom syscall open open64 openat openat64 opendir mkdir rmdir
            rename unlink socket getaddrinfo pthread_create nanosleep clock_nanosleep);
    };
    (@symbols $($name:ident)*) => {
        const _: () = {
            mod hooks {
                // The guard joins the calls within one object file, and weak symbols join those of several.
                ::core::arch::global_asm!(
                    ".ifndef .Lseedbed_intercepts_std",
                    ".set .Lseedbed_intercepts_std, 1",
                    ".pushsection .text.seedbed_intercepts_std, \"ax\", @progbits",
                    $(
                        ::core::concat!(".weak ", ::core::stringify!($name)),
                        ::core::concat!(".type ", ::core::stringify!($name), ", @function"),
                        ::core::concat!(::core::stringify!($name), ": jmp {}"),
                    )*
                    ".popsection",
                    ".endif",
                    $(sym $crate::intercept::hooks::$name,)*
                );
            }
        };
    };
}
