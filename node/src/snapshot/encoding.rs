//! The bytes of a snapshot, written and read a piece at a time. They equal postcard's encoding of each family's pairs.

use contract::Family;

/// Appends a length or a count.
pub(super) fn push_length(bytes: &mut Vec<u8>, length: usize) {
    *bytes = postcard::to_extend(&length, std::mem::take(bytes)).expect("encoding to a Vec cannot fail");
}

pub(super) fn push_pair(bytes: &mut Vec<u8>, key: &[u8], value: &[u8]) {
    for field in [key, value] {
        push_length(bytes, field.len());
        bytes.extend_from_slice(field);
    }
}

/// The size of a length or a count: a varint with seven bits in each byte (postcard's wire format).
pub(super) fn length_bytes(length: usize) -> usize {
    length.checked_ilog2().unwrap_or(0) as usize / 7 + 1
}

pub(super) fn pair_bytes(key: &[u8], value: &[u8]) -> usize {
    length_bytes(key.len()) + key.len() + length_bytes(value.len()) + value.len()
}

/// Decodes a snapshot whose bytes arrive in pieces.
#[derive(Default)]
pub(super) struct Decoder {
    buffer: Vec<u8>,
    /// The decoded prefix of `buffer`.
    used: usize,
    /// How many families have begun.
    families: usize,
    /// The pairs of the current family that have yet to come.
    pairs_left: usize,
}

impl Decoder {
    pub(super) fn feed(&mut self, bytes: &[u8]) {
        self.buffer.drain(..std::mem::take(&mut self.used));
        self.buffer.extend_from_slice(bytes);
    }

    /// The next pair, if all its bytes have arrived.
    pub(super) fn next_pair(&mut self) -> Option<(Family, &[u8], &[u8])> {
        while self.pairs_left == 0 {
            let (pairs, rest) = postcard::take_from_bytes(&self.buffer[self.used..]).ok()?;
            (self.pairs_left, self.used) = (pairs, self.buffer.len() - rest.len());
            self.families += 1;
        }
        let family = Family(u8::try_from(self.families - 1).ok()?);
        let ((key, value), rest) = postcard::take_from_bytes(&self.buffer[self.used..]).ok()?;
        (self.pairs_left, self.used) = (self.pairs_left - 1, self.buffer.len() - rest.len());
        Some((family, key, value))
    }

    /// Whether the bytes so far are a whole snapshot.
    pub(super) fn is_complete(&self) -> bool {
        self.pairs_left == 0 && self.used == self.buffer.len()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn released_encoding_decodes_in_pieces_of_any_size() {
        let pair = |length: usize| (vec![length as u8], vec![7_u8; length]);
        let families = [vec![pair(0), pair(127), pair(128)], vec![], (0..130).map(pair).collect(), vec![]];
        let (mut released, mut ours, mut size) = (Vec::new(), Vec::new(), 0);
        for pairs in &families {
            released = postcard::to_extend(pairs, released).expect("the pairs should encode");
            push_length(&mut ours, pairs.len());
            size += length_bytes(pairs.len());
            for (key, value) in pairs {
                push_pair(&mut ours, key, value);
                size += pair_bytes(key, value);
            }
        }
        assert_eq!((&ours, size), (&released, released.len()));
        for piece in [1, 2, 129, size] {
            let (mut decoder, mut decoded) = (Decoder::default(), vec![Vec::new(); families.len()]);
            for bytes in released.chunks(piece) {
                decoder.feed(bytes);
                while let Some((family, key, value)) = decoder.next_pair() {
                    decoded[usize::from(family.0)].push((key.to_vec(), value.to_vec()));
                }
            }
            assert_eq!(decoded, families);
            assert!(decoder.is_complete());
            decoder.feed(&[1]);
            assert!(decoder.next_pair().is_none() && !decoder.is_complete(), "a pair is missing");
        }
    }
}
