//! A slab for the payloads of queued events, indexed by small reusable numbers.

/// A key into a [`Slab`], valid until its value is removed. It packs into 61 bits.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct SlabTicket {
    pub(crate) slot: u32,
    /// How often the slot was emptied, modulo 2^29.
    pub(crate) generation: u32,
}

impl SlabTicket {
    pub(crate) const GENERATION_MASK: u32 = (1 << 29) - 1;

    /// The slot in the upper half, and then the generation. The lowest three bits are free.
    #[inline]
    pub(crate) fn pack(self) -> u64 {
        u64::from(self.slot) << 32 | u64::from(self.generation) << 3
    }

    #[inline]
    pub(crate) fn unpack(word: u64) -> Self {
        Self { slot: (word >> 32) as u32, generation: word as u32 >> 3 }
    }
}

/// A slot with a separate tag. An `Option` would use a niche in the value's own tag, and a large value would then be
/// copied in pieces that stall the processor.
#[derive(Debug)]
#[repr(u32)]
enum SlabSlot<T> {
    Vacant { generation: u32 },
    Taken { generation: u32, value: T },
}

impl<T> SlabSlot<T> {
    fn taken(&self) -> Option<(u32, &T)> {
        match self {
            Self::Vacant { .. } => None,
            Self::Taken { generation, value } => Some((*generation, value)),
        }
    }
}

/// Values by [`SlabTicket`]. A ticket of a value that is gone finds nothing.
#[derive(Debug)]
pub(crate) struct Slab<T> {
    slots: Vec<SlabSlot<T>>,
    free: Vec<u32>,
}

impl<T> Default for Slab<T> {
    fn default() -> Self {
        Self { slots: Vec::new(), free: Vec::new() }
    }
}

impl<T> Slab<T> {
    /// The ticket that the next value gets.
    #[inline]
    pub(crate) fn vacant(&self) -> SlabTicket {
        let slot = match self.free.last() {
            Some(slot) => *slot,
            None => u32::try_from(self.slots.len()).expect("a slab holds fewer than 2^32 values"),
        };
        let generation = match self.slots.get(slot as usize) {
            Some(SlabSlot::Vacant { generation } | SlabSlot::Taken { generation, .. }) => *generation,
            None => 0,
        };
        SlabTicket { slot, generation }
    }

    // Inlining lets the compiler build a large value directly in its slot.
    #[inline(always)]
    pub(crate) fn insert(&mut self, value: T) -> SlabTicket {
        if let Some(slot) = self.free.pop() {
            let entry = &mut self.slots[slot as usize];
            let SlabSlot::Vacant { generation } = *entry else {
                panic!("the free list names an occupied slot")
            };
            *entry = SlabSlot::Taken { generation, value };
            return SlabTicket { slot, generation };
        }
        let ticket = self.vacant();
        self.slots.push(SlabSlot::Taken { generation: 0, value });
        ticket
    }

    #[inline]
    pub(crate) fn get(&self, ticket: SlabTicket) -> Option<&T> {
        let (generation, value) = self.slots.get(ticket.slot as usize)?.taken()?;
        (generation == ticket.generation).then_some(value)
    }

    #[inline]
    pub(crate) fn get_mut(&mut self, ticket: SlabTicket) -> Option<&mut T> {
        match self.slots.get_mut(ticket.slot as usize)? {
            SlabSlot::Taken { generation, value } if *generation == ticket.generation => Some(value),
            _ => None,
        }
    }

    /// Removes a value. Panics if the ticket is stale.
    // Inlining lets the compiler copy only the fields that the caller uses.
    #[inline(always)]
    pub(crate) fn take(&mut self, ticket: SlabTicket) -> T {
        self.free.push(ticket.slot);
        let entry = &mut self.slots[ticket.slot as usize];
        let is_there =
            matches!(entry, SlabSlot::Taken { generation, .. } if *generation == ticket.generation);
        assert!(is_there, "stale ticket: the slab value was already removed");
        let vacant = SlabSlot::Vacant { generation: (ticket.generation + 1) & SlabTicket::GENERATION_MASK };
        match std::mem::replace(entry, vacant) {
            SlabSlot::Taken { value, .. } => value,
            SlabSlot::Vacant { .. } => unreachable!("the slot cannot be vacant after the assertion above"),
        }
    }

    #[inline]
    pub(crate) fn remove(&mut self, ticket: SlabTicket) -> Option<T> {
        self.get(ticket)?;
        Some(self.take(ticket))
    }

    /// All values, in order of their slots.
    pub(crate) fn iter(&self) -> impl Iterator<Item = &T> {
        self.slots.iter().filter_map(|slot| Some(slot.taken()?.1))
    }

    /// All values with their tickets, in order of their slots, to be changed.
    pub(crate) fn iter_mut(&mut self) -> impl Iterator<Item = (SlabTicket, &mut T)> {
        self.slots.iter_mut().enumerate().filter_map(|(slot, entry)| match entry {
            SlabSlot::Vacant { .. } => None,
            SlabSlot::Taken { generation, value } => {
                Some((SlabTicket { slot: slot as u32, generation: *generation }, value))
            }
        })
    }

    /// Takes out all values that `which` picks, in order of their slots.
    pub(crate) fn drain_where(&mut self, which: impl Fn(&T) -> bool) -> Vec<T> {
        let picked = self.iter_mut().filter(|(_, value)| which(value)).map(|(ticket, _)| ticket);
        let tickets: Vec<SlabTicket> = picked.collect();
        tickets.into_iter().map(|ticket| self.take(ticket)).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn stale_slab_key_does_not_find_the_value_in_a_reused_slot() {
        let mut slab = Slab::default();
        let old = slab.insert('a');
        assert_eq!(slab.remove(old), Some('a'));
        let new = slab.insert('b');
        assert_eq!(new.slot, old.slot);
        assert_eq!(slab.get_mut(old), None);
        assert_eq!(slab.remove(old), None);
        assert_eq!(slab.drain_where(|c| *c == 'b'), ['b']);
        assert_eq!(slab.get_mut(new), None);
    }
}
