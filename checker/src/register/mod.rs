//! The fast paths for parts that act on one register.
//!
//! `reads_from` finds the write that each read observed, and `version_numbering` distinguishes writes of equal
//! contents. `zones` then decides most parts in polynomial time. The rest are searched with the `interned` model.

pub(crate) mod interned;
pub(crate) mod reads_from;
pub(crate) mod version_numbering;
pub(crate) mod zones;
