//! The shelf of real systems: their catalogue, and their installation with Seedbed's drivers.
//!
//! ```text
//! Catalogue + Release → Recipe → Installer → an Installation on the user's Shelf → a scenario's `cluster.shelf`
//! ```
//!
//! Only the [`Installer`] writes or downloads. `docs/results/shelf.md` is the manual.

mod catalogue;
mod error;
mod install;
mod layout;
mod recipe;
mod release;
mod system;
mod trophy;

pub use catalogue::{Catalogue, PYTHON_DRIVERS};
pub use error::ShelfError;
pub use install::{Installer, Progress};
pub use layout::{Installation, Shelf};
pub use recipe::Recipe;
pub use release::Release;
pub use system::{Package, Registry, System};
pub use trophy::{ListedTrophy, Origin, Trophy};
