//! The database on one engine and a simulated disk.

mod builds;
mod equivalence;
mod generator;
mod input;
mod limits;
mod node;
mod scripts;
mod wire;
