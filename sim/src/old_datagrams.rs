//! A sample of the datagrams that were sent, for the fault `redeliver`.
//!
//! Nearly all datagrams are heartbeats and appends, and their old copies do little harm. The rare kinds matter: votes,
//! answers to a recovery, chunks of a snapshot. The world does not know a message's kind, but its size tells kinds
//! apart. So the sample has one datagram of each size on each link, and each sent one is equally likely to be it
//! (Vitter, *Random Sampling with a Reservoir*, 1985).

use std::collections::BTreeMap;

use crate::slab::SlabTicket;

/// Larger datagrams share a place with all those that are up to twice as large.
const EXACT_BYTES_MAX: usize = 256;

/// The receiver, the sender and the class of sizes.
type SampleKey = (u32, u32, usize);

#[derive(Debug)]
pub(crate) struct OldDatagrams {
    nodes: u32,
    /// Whether the datagrams of clients grow old too.
    pub(crate) includes_clients: bool,
    /// How many datagrams were offered for each place, and the one that is kept.
    kept: BTreeMap<SampleKey, (u32, SlabTicket)>,
}

impl OldDatagrams {
    pub(crate) fn new(nodes: u16) -> Self {
        Self { nodes: nodes.into(), includes_clients: true, kept: BTreeMap::new() }
    }

    /// Whether a sender's datagrams may arrive long after they were sent.
    pub(crate) fn includes(&self, from: u32) -> bool {
        self.includes_clients || from < self.nodes
    }

    /// Offers a datagram, which `store` copies if it is chosen. Returns the ticket of the copy that it replaces.
    pub(crate) fn offer(
        &mut self,
        (from, to): (u32, u32),
        bytes: usize,
        draw: u32,
        store: impl FnOnce() -> SlabTicket,
    ) -> Option<SlabTicket> {
        // The fault strikes only nodes.
        if to >= self.nodes || !self.includes(from) {
            return None;
        }
        let class = if bytes <= EXACT_BYTES_MAX { bytes } else { EXACT_BYTES_MAX + bytes.ilog2() as usize };
        // All clients count as one sender, or their requests would crowd out the peers' messages.
        let key = (to, from.min(self.nodes), class);
        let Some((offered, kept)) = self.kept.get_mut(&key) else {
            self.kept.insert(key, (1, store()));
            return None;
        };
        *offered = offered.saturating_add(1);
        draw.is_multiple_of(*offered).then(|| std::mem::replace(kept, store()))
    }

    /// Removes and returns the datagrams for a receiver that `is_chosen` picks.
    pub(crate) fn take(&mut self, to: u32, mut is_chosen: impl FnMut() -> bool) -> Vec<SlabTicket> {
        let taken = self.kept.extract_if((to, 0, 0)..(to + 1, 0, 0), |_, _| is_chosen());
        taken.map(|(_, (_, ticket))| ticket).collect()
    }
}
