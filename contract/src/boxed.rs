//! Futures behind a pointer.
//!
//! The compiler generates the code of an `async fn` in every crate that polls it. A function that is not generic, and
//! returns a [`BoxedFuture`], keeps that code in its own crate.

use std::pin::Pin;

/// Any future of one thread.
pub type BoxedFuture<'a, T> = Pin<Box<dyn Future<Output = T> + 'a>>;

/// Like `Box::pin(start())`, but the future is built in its allocation. Most of a new future is unused, and is not copied.
#[inline]
pub fn boxed<'a, F: Future + 'a>(start: impl FnOnce() -> F) -> BoxedFuture<'a, F::Output> {
    Box::<F>::into_pin(Box::write(Box::new_uninit(), start()))
}
