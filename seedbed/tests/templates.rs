//! Compiles the crates that `seedbed new` writes, and runs the tests in their libraries.

#![expect(unreachable_pub, reason = "each template is a library in the user's crate")]

#[path = "../templates/one-value/src/lib.rs"]
mod one_value;
#[path = "../templates/short-raft/src/lib.rs"]
pub(crate) mod short_raft;
#[path = "../templates/ticket-office/src/lib.rs"]
mod ticket_office;

/// A template's `main` refers to its library by the crate's name. An import provides that name here.
#[expect(dead_code, reason = "the binaries are only type-checked")]
mod binaries {
    mod one_value {
        use crate::templates::one_value;
        include!("../templates/one-value/src/main.rs");
    }

    mod short_raft {
        use crate::templates::short_raft;
        include!("../templates/short-raft/src/main.rs");
    }

    mod ticket_office {
        use crate::templates::ticket_office;
        include!("../templates/ticket-office/src/main.rs");
    }
}
