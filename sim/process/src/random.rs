//! The random streams of one thread. An extra call or a further thread shifts no draw of another thread.

use std::cell::RefCell;
use std::ops::Range;

use rand::{Rng, RngCore, SeedableRng};
use rand_chacha::ChaCha8Rng;

pub(crate) struct RandomStreams {
    delays: RefCell<ChaCha8Rng>,
    bytes: RefCell<ChaCha8Rng>,
    children: RefCell<ChaCha8Rng>,
}

impl RandomStreams {
    pub(crate) fn new(source: &mut ChaCha8Rng) -> Self {
        let mut stream = || RefCell::new(ChaCha8Rng::from_rng(source));
        Self { delays: stream(), bytes: stream(), children: stream() }
    }

    /// The streams of a thread that this one starts. They do not depend on its id, which other threads can shift.
    pub(crate) fn fork(&self) -> Self {
        Self::new(&mut self.children.borrow_mut())
    }

    /// Draws all further numbers from another source.
    pub(crate) fn redraw(&self, source: &mut ChaCha8Rng) {
        for stream in [&self.delays, &self.bytes, &self.children] {
            stream.replace(ChaCha8Rng::from_rng(source));
        }
    }

    /// The nanoseconds of a delay.
    pub(crate) fn delay(&self, nanos: Range<u64>) -> u64 {
        self.delays.borrow_mut().random_range(nanos)
    }

    pub(crate) fn fill(&self, bytes: &mut [u8]) {
        self.bytes.borrow_mut().fill_bytes(bytes);
    }

    pub(crate) fn bytes(&self) -> [u8; 16] {
        self.bytes.borrow_mut().random()
    }
}
