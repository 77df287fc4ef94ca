//! Key-value operations and their results as phrases. Their exact form is their `Display`.

use contract::Bytes;
use contract::kv::{Op, Ret};

use super::Sentence;
use crate::sentence;

fn quoted(value: &Bytes) -> Sentence {
    sentence!("\"{value}\"", value = Sentence::value(value))
}

fn optional(value: Option<&Bytes>) -> Sentence {
    value.map_or_else(|| "nothing".into(), quoted)
}

impl From<Op> for Sentence {
    fn from(op: Op) -> Self {
        match &op {
            Op::Put { key, value } => sentence!("put({key}, {value})", value = quoted(value)),
            Op::Append { key, value } => sentence!("append({key}, {value})", value = quoted(value)),
            Op::Decide { key, value } => sentence!("decide({key}, {value})", value = quoted(value)),
            Op::Cas { key, expected, value } => {
                sentence!("cas({key}, {old}, {new})", old = optional(expected.as_ref()), new = quoted(value))
            }
            Op::Get { .. } | Op::Delete { .. } | Op::Scan { .. } => op.to_string().into(),
        }
    }
}

impl From<Ret> for Sentence {
    fn from(ret: Ret) -> Self {
        let pair = |(key, value): &(Bytes, Bytes)| sentence!("{key}={value}", value = quoted(value));
        match &ret {
            Ret::Value(value) => optional(value.as_ref()),
            Ret::Pairs(pairs) => sentence!("[{pairs}]", pairs = Self::join(pairs.iter().map(pair), ", ")),
            Ret::Done | Ret::Swapped(_) => ret.to_string().into(),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn exact_form_of_an_operation_is_its_display() {
        let key = || Bytes::from("k1");
        let value = || Bytes::from("c1.2 \"..");
        for op in [
            Op::Put { key: key(), value: value() },
            Op::Append { key: key(), value: value() },
            Op::Decide { key: key(), value: value() },
            Op::Cas { key: key(), expected: None, value: value() },
            Op::Cas { key: key(), expected: Some(key()), value: value() },
        ] {
            assert_eq!(Sentence::from(&op).to_string(), op.to_string());
        }
        for ret in [Ret::Value(None), Ret::Value(Some(value())), Ret::Pairs(vec![(key(), value()); 2])] {
            assert_eq!(Sentence::from(&ret).to_string(), ret.to_string());
        }
    }
}
