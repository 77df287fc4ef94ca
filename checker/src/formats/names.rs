//! Interns keys and values as numbers, because the transaction judges handle only integers.

use std::collections::BTreeMap;

use serde_json::Value;

/// The interned keys and values, by their JSON text.
#[derive(Debug, Default)]
pub(super) struct NameInterner {
    numbers: BTreeMap<String, u64>,
    names: Vec<String>,
}

/// The first interned number, far above any real counter.
const FIRST: u64 = 1 << 63;

impl NameInterner {
    /// Interns a key, a value or a list of values. Null and integers from 0 to below `FIRST` are unchanged.
    pub(super) fn numbered(&mut self, value: &Value) -> Value {
        match value {
            Value::Null => Value::Null,
            Value::Number(number) if number.as_u64().is_some_and(|number| number < FIRST) => value.clone(),
            Value::Array(values) => values.iter().map(|value| self.numbered(value)).collect(),
            _ => Value::from(self.number(value)),
        }
    }

    fn number(&mut self, value: &Value) -> u64 {
        let next = FIRST + self.names.len() as u64;
        *self.numbers.entry(value.to_string()).or_insert_with(|| {
            self.names.push(value.as_str().map_or_else(|| value.to_string(), str::to_owned));
            next
        })
    }

    /// Replaces the interned numbers in a sentence with their names.
    pub(super) fn with_names(&self, sentence: &str) -> String {
        if self.names.is_empty() {
            return sentence.to_owned();
        }
        let pieces = sentence.split_inclusive(|c: char| !c.is_ascii_digit());
        let named = |piece: &str| {
            let digits = piece.trim_end_matches(|c: char| !c.is_ascii_digit());
            let index = digits.parse::<u64>().ok()?.checked_sub(FIRST)?;
            Some(self.names.get(usize::try_from(index).ok()?)?.to_owned() + &piece[digits.len()..])
        };
        pieces.map(|piece| named(piece).unwrap_or_else(|| piece.to_owned())).collect()
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::NameInterner;

    #[test]
    fn messages_show_original_names_instead_of_interned_ids() {
        let mut names = NameInterner::default();
        let numbers = names.numbered(&json!([7, "x", null, -1, "x", true]));
        let [seven, x, null, minus, again, yes] =
            &numbers.as_array().expect("interning a list should give a list")[..]
        else {
            panic!("interning should keep all six elements")
        };
        assert_eq!((seven, null), (&json!(7), &json!(null)));
        assert_eq!(x, again);
        let sentence = format!("T7 read [{x}, {minus}] of {yes}; 7");
        assert_eq!(names.with_names(&sentence), "T7 read [x, -1] of true; 7");
    }
}
