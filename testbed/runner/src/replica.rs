//! One type for all built-in protocols. It is defined in [`protocols::any`].

pub use protocols::any::{Acting, AnyMessage, AnyOptions, AnyRecord, AnyReplica, AnyTimer, BuiltIn};
