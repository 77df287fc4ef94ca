//! Stands in for `hooks.rs` on platforms other than x86-64 Linux with a shared glibc.

/// Whether this binary has the hooks.
pub fn is_linked() -> bool {
    false
}

/// Has no effect on this platform.
#[macro_export]
macro_rules! intercept_std {
    () => {};
}
