//! The supervisor does not share its guests' trap of the counter. No measurement on hardware has shown a need.

pub(crate) struct GuestTraps(());

impl GuestTraps {
    pub(crate) fn new() -> Option<Self> {
        None
    }
}

/// Call it before a guest runs.
pub(crate) fn renew() {}
