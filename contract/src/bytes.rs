//! Immutable bytes that are cheap to clone, shared by messages, log entries and clients.

use std::fmt;
use std::ops::Deref;
use std::sync::Arc;

use serde::{Deserialize, Deserializer, Serialize, Serializer, de};

/// Shared immutable bytes. A clone copies a pointer. (`Arc` and not `Rc`, so that an exhaustive
/// explorer may move replicas between threads.)
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Bytes(Arc<[u8]>);

impl Bytes {
    /// No bytes.
    pub fn empty() -> Self {
        Self(Arc::from([]))
    }

    /// The labels of a workload's value, such as `c4.31 c12.34` for `c4.31 ..c12.34 .`.
    ///
    /// A value that holds anything else stays whole, because it may be damaged.
    #[must_use]
    pub fn without_padding(&self) -> Self {
        let parts = str::from_utf8(self).ok().and_then(|text| text.rsplit_once(' '));
        let Some((labels, padding)) = parts else { return self.clone() };
        let labels = Vec::from_iter(labels.split(' ').map(|label| label.trim_start_matches('.')));
        let is_intact = self.starts_with(b"c")
            && padding.bytes().all(|byte| byte == b'.')
            && labels.iter().all(|label| is_label(label));
        if is_intact { labels.join(" ").as_str().into() } else { self.clone() }
    }
}

/// Whether a word names a client and one of its operations, as `c4.31` does.
fn is_label(word: &str) -> bool {
    let is_number = |text: &str| !text.is_empty() && text.bytes().all(|byte| byte.is_ascii_digit());
    let numbers = word.strip_prefix('c').and_then(|rest| rest.split_once('.'));
    numbers.is_some_and(|(client, operation)| is_number(client) && is_number(operation))
}

impl Default for Bytes {
    fn default() -> Self {
        Self::empty()
    }
}

impl Deref for Bytes {
    type Target = [u8];

    fn deref(&self) -> &[u8] {
        &self.0
    }
}

impl From<Vec<u8>> for Bytes {
    fn from(bytes: Vec<u8>) -> Self {
        Self(bytes.into())
    }
}

impl From<&[u8]> for Bytes {
    fn from(bytes: &[u8]) -> Self {
        Self(bytes.into())
    }
}

impl From<&str> for Bytes {
    fn from(text: &str) -> Self {
        text.as_bytes().into()
    }
}

/// Prints ASCII text and escapes other bytes. The alternate form has no [padding](Bytes::without_padding).
impl fmt::Display for Bytes {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if f.alternate() {
            return self.without_padding().escape_ascii().fmt(f);
        }
        self.0.escape_ascii().fmt(f)
    }
}

impl fmt::Debug for Bytes {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "\"{self}\"")
    }
}

impl Serialize for Bytes {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_bytes(&self.0)
    }
}

impl<'de> Deserialize<'de> for Bytes {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        struct Visitor;
        impl<'de> de::Visitor<'de> for Visitor {
            type Value = Bytes;

            fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                f.write_str("bytes")
            }

            fn visit_bytes<E: de::Error>(self, bytes: &[u8]) -> Result<Bytes, E> {
                Ok(bytes.into())
            }

            fn visit_seq<A: de::SeqAccess<'de>>(self, mut seq: A) -> Result<Bytes, A::Error> {
                let mut bytes = Vec::with_capacity(seq.size_hint().unwrap_or(0));
                while let Some(byte) = seq.next_element()? {
                    bytes.push(byte);
                }
                Ok(bytes.into())
            }
        }
        deserializer.deserialize_bytes(Visitor)
    }
}
