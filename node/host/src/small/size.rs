//! The size of a serialised message.

use std::fmt;

use serde::ser::{self, Serialize, Serializer};

/// The bytes that tell an enum's variant, or whether an option has a value.
const TAG: usize = 1;
/// The bytes that tell the length of a string, a sequence or a map.
const LENGTH: usize = 2;

/// The bytes of a serialised message, including its data on the heap. Use it for
/// [`Protocol::wire_size`](super::Protocol::wire_size). It allocates nothing.
///
/// It counts as the built-in protocols do, so that no protocol wins a comparison by its encoding. A number has its full
/// width, a variant's tag has one byte, and a length has two. Names of fields are free.
///
/// ```
/// # use seedbed_host::small::serialized_size;
/// assert_eq!(serialized_size(&(7_u64, Some(vec![0_u8; 4096]))), 8 + 1 + 2 + 4096);
/// ```
///
/// # Panics
/// If the message's own implementation of [`Serialize`] fails.
pub fn serialized_size<T: Serialize + ?Sized>(message: &T) -> usize {
    let mut counter = ByteCounter(0);
    message.serialize(&mut counter).expect("a protocol's message must be serialisable");
    counter.0
}

struct ByteCounter(usize);

impl ByteCounter {
    fn add(&mut self, bytes: usize) -> fmt::Result {
        self.0 += bytes;
        Ok(())
    }

    /// Begins a compound value whose header has this many bytes.
    fn begin(&mut self, header: usize) -> Result<&mut Self, fmt::Error> {
        self.0 += header;
        Ok(self)
    }
}

/// Counts values of a fixed width.
macro_rules! scalars {
    ($($method:ident($scalar:ty)),*) => {$(
        fn $method(self, _: $scalar) -> fmt::Result {
            self.add(size_of::<$scalar>())
        }
    )*};
}

impl Serializer for &mut ByteCounter {
    type Ok = ();
    type Error = fmt::Error;
    type SerializeSeq = Self;
    type SerializeTuple = Self;
    type SerializeTupleStruct = Self;
    type SerializeTupleVariant = Self;
    type SerializeMap = Self;
    type SerializeStruct = Self;
    type SerializeStructVariant = Self;

    scalars! {
        serialize_bool(bool), serialize_char(char), serialize_f32(f32), serialize_f64(f64),
        serialize_i8(i8), serialize_i16(i16), serialize_i32(i32), serialize_i64(i64), serialize_i128(i128),
        serialize_u8(u8), serialize_u16(u16), serialize_u32(u32), serialize_u64(u64), serialize_u128(u128)
    }

    fn is_human_readable(&self) -> bool {
        false
    }

    fn serialize_str(self, text: &str) -> fmt::Result {
        self.add(LENGTH + text.len())
    }

    fn serialize_bytes(self, bytes: &[u8]) -> fmt::Result {
        self.add(LENGTH + bytes.len())
    }

    fn serialize_none(self) -> fmt::Result {
        self.add(TAG)
    }

    fn serialize_some<T: Serialize + ?Sized>(self, value: &T) -> fmt::Result {
        value.serialize(self.begin(TAG)?)
    }

    fn serialize_unit(self) -> fmt::Result {
        Ok(())
    }

    fn serialize_unit_struct(self, _: &str) -> fmt::Result {
        Ok(())
    }

    fn serialize_unit_variant(self, _: &str, _: u32, _: &str) -> fmt::Result {
        self.add(TAG)
    }

    fn serialize_newtype_struct<T: Serialize + ?Sized>(self, _: &str, value: &T) -> fmt::Result {
        value.serialize(self)
    }

    fn serialize_newtype_variant<T: Serialize + ?Sized>(
        self,
        _: &str,
        _: u32,
        _: &str,
        value: &T,
    ) -> fmt::Result {
        value.serialize(self.begin(TAG)?)
    }

    fn serialize_seq(self, _: Option<usize>) -> Result<Self, fmt::Error> {
        self.begin(LENGTH)
    }

    fn serialize_tuple(self, _: usize) -> Result<Self, fmt::Error> {
        Ok(self)
    }

    fn serialize_tuple_struct(self, _: &str, _: usize) -> Result<Self, fmt::Error> {
        Ok(self)
    }

    fn serialize_tuple_variant(self, _: &str, _: u32, _: &str, _: usize) -> Result<Self, fmt::Error> {
        self.begin(TAG)
    }

    fn serialize_map(self, _: Option<usize>) -> Result<Self, fmt::Error> {
        self.begin(LENGTH)
    }

    fn serialize_struct(self, _: &str, _: usize) -> Result<Self, fmt::Error> {
        Ok(self)
    }

    fn serialize_struct_variant(self, _: &str, _: u32, _: &str, _: usize) -> Result<Self, fmt::Error> {
        self.begin(TAG)
    }
}

/// Counts the parts of compound values. `$name` is the type of a field's name, if the method takes one.
macro_rules! compounds {
    ($($compound:ident { $($method:ident($($name:ty)?)),* }),*) => {$(
        impl ser::$compound for &mut ByteCounter {
            type Ok = ();
            type Error = fmt::Error;

            $(fn $method<T: Serialize + ?Sized>(&mut self, $(_: $name,)? part: &T) -> fmt::Result {
                part.serialize(&mut **self)
            })*

            fn end(self) -> fmt::Result {
                Ok(())
            }
        }
    )*};
}

compounds! {
    SerializeSeq { serialize_element() },
    SerializeTuple { serialize_element() },
    SerializeTupleStruct { serialize_field() },
    SerializeTupleVariant { serialize_field() },
    SerializeMap { serialize_key(), serialize_value() },
    SerializeStruct { serialize_field(&'static str) },
    SerializeStructVariant { serialize_field(&'static str) }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use contract::{Command, Entry, Mark, Payload, Time, WireSize};

    use super::*;

    #[test]
    fn entry_has_the_same_size_as_in_the_built_in_protocols() {
        let command =
            |bytes| Payload::Command(Command { proposed_at: Time::ZERO, data: vec![0_u8; bytes].into() });
        for payload in [Payload::Noop, command(8), command(4096)] {
            let entry = Entry { mark: Mark::ZERO, payload };
            assert_eq!(serialized_size(&entry), entry.wire_size());
        }
    }

    #[test]
    fn every_shape_of_message_counts_its_contents() {
        #[derive(serde::Serialize)]
        enum Shape {
            Unit,
            Tuple(u16, Option<u32>),
            Fields { text: String, map: BTreeMap<u8, Vec<u64>> },
        }
        let fields = Shape::Fields { text: "abc".to_owned(), map: [(1, vec![2, 3])].into() };
        assert_eq!(serialized_size(&Shape::Unit), 1);
        assert_eq!(serialized_size(&Shape::Tuple(1, None)), 1 + 2 + 1);
        assert_eq!(serialized_size(&fields), 1 + (2 + 3) + (2 + 1 + (2 + 16)));
    }
}
