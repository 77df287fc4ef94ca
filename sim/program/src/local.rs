//! A wrapper for values that must stay on their world's thread.
//!
//! Servers written for tokio require `Send`, because on a real machine their tasks move between threads. With the
//! feature `tokio`, sockets, files and their futures are `Send`. Using one on another thread panics.

#[cfg(feature = "tokio")]
pub(crate) type ThreadBound<T> = send_wrapper::SendWrapper<T>;
#[cfg(not(feature = "tokio"))]
pub(crate) type ThreadBound<T> = T;

#[cfg(feature = "tokio")]
pub(crate) fn local<T>(value: T) -> ThreadBound<T> {
    ThreadBound::new(value)
}
#[cfg(not(feature = "tokio"))]
pub(crate) fn local<T>(value: T) -> ThreadBound<T> {
    value
}
