//! The rule about jobs that count words.

use std::collections::BTreeMap;

use serde_json::Value;

use super::exchange::{Exchange, unlike};
use crate::explain::short;
use crate::formats::{FormatError, Recording};
use crate::judge::Verdict;

/// A job gets texts, and returns parts that map words to counts. Each word must be in one part, with its true count.
pub(super) fn judge(_: &Recording, exchanges: &[Exchange<'_>]) -> Result<Verdict, FormatError> {
    for job in exchanges {
        job.require(&["count"])?;
        let texts: Option<Vec<&str>> =
            job.call.value.as_array().and_then(|texts| texts.iter().map(Value::as_str).collect());
        let texts = texts.ok_or_else(|| unlike(job.call, "a list of texts"))?;
        if let Some((kind, claim)) = job.answer().and_then(|parts| flaw(&texts, parts)) {
            return Ok(job.breaks(("word-count", kind), &claim, &[]));
        }
    }
    Ok(Verdict::Ok)
}

/// The kind of the first flaw, and its description.
fn flaw(texts: &[&str], parts: &Value) -> Option<(&'static str, String)> {
    let mut expected = BTreeMap::<&str, u64>::new();
    texts
        .iter()
        .flat_map(|text| text.split_whitespace())
        .for_each(|word| *expected.entry(word).or_default() += 1);
    let mut given = BTreeMap::new();
    for part in parts.as_array().map_or(std::slice::from_ref(parts), Vec::as_slice) {
        let Some(counts) = part.as_object() else {
            return Some(("malformed", format!("returned the part {}, which is no object", short(part))));
        };
        if let Some((word, _)) =
            counts.iter().find(|(word, count)| given.insert(word.as_str(), *count).is_some())
        {
            return Some(("repeated", format!("returned the word {word:?} in two parts")));
        }
    }
    let zero = Value::from(0);
    expected.keys().chain(given.keys()).find_map(|word| {
        let (count, occurrences) =
            (given.get(word).copied().unwrap_or(&zero), expected.get(word).unwrap_or(&0));
        (count != occurrences).then(|| {
            (
                "wrong-count",
                format!("counted {} of the word {word:?}, but the texts have {occurrences}", short(count)),
            )
        })
    })
}
