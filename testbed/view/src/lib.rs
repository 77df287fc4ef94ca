//! Views of a [`timeline::Timeline`].
//!
//! - [`story`] picks the few steps that matter, and describes each in a sentence.
//! - [`page`] writes a self-contained HTML file.
//! - [`picture`] draws figures in SVG.
//! - [`measures`] counts operations over time.
//! - [`export`] writes the formats of other viewers.

mod compat;
pub mod export;
pub mod measures;
mod messages;
pub mod page;
pub mod picture;
pub mod story;
mod words;

/// Released functions that edit finished text. [`timeline::sentence`](mod@timeline::sentence) succeeds them.
pub mod wording {
    #[expect(deprecated, reason = "the released paths must keep working")]
    pub use crate::compat::{headline, plain};
}
