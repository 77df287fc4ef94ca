//! The bytes of PostgreSQL's protocol between a client and a built-in server.

use std::fmt::{self, Display, Formatter};

use contract::{Bytes, WireSize};

/// Whole messages of one side.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(crate) struct Segment(pub(crate) Bytes);

impl WireSize for Segment {
    fn wire_size(&self) -> usize {
        self.0.len()
    }
}

/// Shows queries, command tags and errors (PostgreSQL's manual, "Message Formats").
impl Display for Segment {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        f.write_str("sql")?;
        let mut rest = &self.0[..];
        while let Some(&[kind, a, b, c, d]) = rest.first_chunk() {
            // Only the first message of a client has no type.
            let Some(message) = rest.split_off(..=u32::from_be_bytes([a, b, c, d]) as usize) else {
                return f.write_str(" startup");
            };
            let body = String::from_utf8_lossy(message.get(5..).unwrap_or_default());
            let mut fields = body.split('\0');
            match kind {
                b'Q' | b'C' => write!(f, " {}", fields.next().unwrap_or_default())?,
                b'E' => fields
                    .filter_map(|it| it.strip_prefix(['C', 'M']))
                    .try_for_each(|it| write!(f, " {it}"))?,
                b'R' => f.write_str(" welcome")?,
                _ => {}
            }
        }
        Ok(())
    }
}
