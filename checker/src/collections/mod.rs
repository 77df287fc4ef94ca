//! Small data structures and sorting routines that all checkers share.

pub(crate) mod hash_table;
pub(crate) mod interner;
pub(crate) mod sorted_map;
pub(crate) mod sorting;
