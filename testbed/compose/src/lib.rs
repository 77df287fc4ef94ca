//! Reads Compose files for Seedbed, with the place of each value.
//!
//! The format is that of the Compose Specification. Where it is silent, this crate follows Docker Compose 5.5.
//! Each key is taken, or ignored with a warning, or refused at its place.
//!
//! ```
//! let text = "services: { store: { image: 'redis:${TAG:-7}' } }";
//! let project = seedbed_compose::read(text, "/shop".as_ref(), &|_| None).expect("the file should be valid");
//! assert_eq!(project.services[0].image.value, "redis:7");
//! ```
//!
//! Reading order: `model.rs`, `project.rs`, `service.rs`, then `keys.rs` and `limits.rs`.
//! `include.rs`, `extends.rs` and `merge.rs` first make one tree of several files.
//!
//! Deviations from Docker Compose:
//!
//! - An override file is not read, and neither is a remote file.
//! - `include` refuses two different declarations of one name. Compose merges them, unlike its specification.
//! - `!reset` removes a variable even if the base has `environment` as a list. A later `tmpfs` replaces an earlier.
//! - A number or a boolean may stand for a string, and a key without a value counts as absent.
//! - An unquoted date stays as it is written.
//! - The values of ignored keys, and services outside the active profiles, are not checked.

mod configs;
mod context;
mod dependencies;
mod duration;
mod env_file;
mod environment;
mod extends;
mod extra_hosts;
mod files;
mod health;
mod include;
mod insertion;
mod keys;
mod limits;
mod loader;
mod merge;
mod model;
mod mounts;
mod network_mode;
mod networks;
mod node;
mod project;
mod report;
mod resources;
mod scalar;
mod service;
mod source;
#[cfg(test)]
mod tests;
mod variables;
mod words;
mod yaml;

pub use insertion::Insertion;
pub use model::{
    Condition, CopiedFile, Dependency, HealthCheck, Hook, Located, Mount, MountSource, Origin, Project,
    Restart, Service, Span,
};
pub use project::{read, read_env_file};
pub use report::{Problem, Warning};
pub use words::words_of;
