//! The ways in which a transaction or a request fails.

/// Why a transaction did not commit, or may not have.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum Error {
    /// Another transaction changed its keys, or rolled it back. It took no effect, and may be tried again.
    #[error("the transaction conflicts with another, and took no effect")]
    Conflict,
    /// The store did not answer by the deadline. The transaction took no effect.
    #[error("the transaction timed out, and took no effect")]
    Timeout,
    /// The transaction may have taken effect, or may yet.
    #[error("the transaction may or may not have committed")]
    Unknown,
    /// A key exceeds 4 KiB, a key with its value exceeds 512 KiB, or all writes exceed
    /// [`Options::write_bytes_max`](crate::Options::write_bytes_max). The transaction is unchanged.
    #[error("a key, a value or the transaction is too large")]
    TooLarge,
}

/// A request got no answer by its deadline. It may still take effect.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("the store did not answer in time")]
#[non_exhaustive]
pub struct RequestTimeout;

/// Before the commit point nothing can have taken effect.
impl From<RequestTimeout> for Error {
    fn from(_: RequestTimeout) -> Self {
        Self::Timeout
    }
}
