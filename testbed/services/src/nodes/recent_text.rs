//! Tells which words of an error have come in messages. Those may be names, and differ from run to run.

use std::collections::{BTreeSet, VecDeque};

/// A name in an error has mostly just arrived, within this many bytes of all nodes.
const BYTES_MAX: usize = 64 << 10;
/// One bulk transfer must not push out all requests.
const MESSAGE_BYTES_MAX: usize = 1 << 10;

/// The starts of the latest messages, each followed by a space.
#[derive(Default)]
pub(super) struct RecentText(VecDeque<u8>);

impl RecentText {
    pub(super) fn add(&mut self, message: &[u8]) {
        self.0.extend(&message[..message.len().min(MESSAGE_BYTES_MAX)]);
        self.0.push_back(b' ');
        self.0.drain(..self.0.len().saturating_sub(BYTES_MAX));
    }

    /// The words of an error that it holds too.
    pub(super) fn words_of(&self, error: &str) -> BTreeSet<String> {
        let bytes = Vec::from_iter(self.0.iter().copied());
        let text = String::from_utf8_lossy(&bytes);
        let known = BTreeSet::from_iter(words(&text));
        words(error).filter(|word| known.contains(word)).map(str::to_owned).collect()
    }
}

fn words(text: &str) -> impl Iterator<Item = &str> {
    text.split(|it: char| !it.is_alphabetic()).filter(|word| !word.is_empty())
}
