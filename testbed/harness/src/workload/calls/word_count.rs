//! The jobs of the workload `word-count`. Each is a list of new texts.
//!
//! A job has eight texts of 200 words each.

use rand::Rng;

use super::stateless::drawing;
use super::{Call, CallContext, CallWorkload};

const TEXTS: usize = 8;
const WORDS_PER_TEXT: usize = 200;
/// Words have three of these letters, so there are 512 of them.
const LETTERS: &[u8; 8] = b"aeiostnr";

fn text(rng: &mut impl Rng) -> String {
    let mut word =
        || String::from_iter([(); 3].map(|()| char::from(LETTERS[rng.random_range(0..LETTERS.len())])));
    Vec::from_iter((0..WORDS_PER_TEXT).map(|_| word())).join(" ")
}

pub(crate) fn workload(context: CallContext) -> CallWorkload {
    drawing(context, |_, rng| Call::new("count", Vec::from_iter((0..TEXTS).map(|_| text(rng)))))
}
