//! The ways in which an operation fails.

use std::fmt::{self, Display};
use std::io::{self, ErrorKind};

use contract::Outcome;
use program::time::Elapsed;

/// Why an operation has no answer.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Failure {
    /// The operation certainly took no effect.
    NoEffect(String),
    /// It may have taken effect, or may yet.
    Unknown(String),
}

impl Failure {
    /// It certainly took no effect, for this reason.
    pub fn no_effect(reason: impl Display) -> Self {
        Self::NoEffect(reason.to_string())
    }

    /// The operation may have taken effect. `reason` says why the outcome is unknown.
    pub fn unknown(reason: impl Display) -> Self {
        Self::Unknown(reason.to_string())
    }

    /// Why the operation failed.
    pub fn reason(&self) -> &str {
        let (Self::NoEffect(reason) | Self::Unknown(reason)) = self;
        reason
    }

    /// The outcome that a history records for a request's result.
    pub fn outcome<R>(result: Result<R, Self>) -> Outcome<R> {
        match result {
            Ok(answer) => Outcome::Ok(answer),
            Err(Self::NoEffect(_)) => Outcome::Fail,
            Err(Self::Unknown(_)) => Outcome::Unknown,
        }
    }
}

/// A refused connection means that no request was sent. Any other error leaves the outcome unknown.
impl From<io::Error> for Failure {
    fn from(error: io::Error) -> Self {
        match error.kind() {
            ErrorKind::ConnectionRefused => Self::no_effect(error),
            _ => Self::unknown(error),
        }
    }
}

impl From<Elapsed> for Failure {
    fn from(elapsed: Elapsed) -> Self {
        Self::unknown(elapsed)
    }
}

impl Display for Failure {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::NoEffect(reason) => write!(f, "it took no effect: {reason}"),
            Self::Unknown(reason) => write!(f, "it may have taken effect: {reason}"),
        }
    }
}

impl std::error::Error for Failure {}
