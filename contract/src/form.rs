//! The two forms of `Display`.
//!
//! The usual form, `{}`, is exact. Traces and files use it. The alternate form, `{:#}`, is for people: a message has the
//! words of its paper, and a value has no [padding](crate::Bytes::without_padding).

use std::fmt::{self, Display};

/// Displays a part in the form that `f` asks for. `write!` alone would reset that form.
pub fn same_form<T: Display>(f: &fmt::Formatter<'_>, part: T) -> impl Display + use<T> {
    let is_alternate = f.alternate();
    fmt::from_fn(move |f| if is_alternate { write!(f, "{part:#}") } else { write!(f, "{part}") })
}

#[cfg(test)]
mod tests {
    use crate::kv::{Op, Ret};
    use crate::{ClientId, GroupId, Packet, Request};

    #[test]
    fn only_the_alternate_form_of_a_packet_drops_the_padding_of_its_values() {
        let op = Op::Cas { key: "k".into(), expected: Some("c1.2 .c3.4 ..".into()), value: "c5.6 .x".into() };
        let request = Request { client: ClientId(5), seq: 6, op };
        let packet: Packet<u8, Op, Ret> = Packet::Request { group: GroupId(0), request };
        assert_eq!(packet.to_string(), r#"g0 request c5#6 cas(k, "c1.2 .c3.4 ..", "c5.6 .x")"#);
        assert_eq!(format!("{:#}", packet.without_group()), r#"request c5#6 cas(k, "c1.2 c3.4", "c5.6 .x")"#);
    }
}
