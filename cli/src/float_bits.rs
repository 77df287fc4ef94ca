//! Serialises floats by their bits, for `#[serde(with)]`. A figure can be NaN, which JSON lacks.

use serde::{Deserialize, Deserializer, Serializer};

pub(crate) fn serialize<S: Serializer>(floats: &[f64], serializer: S) -> Result<S::Ok, S::Error> {
    serializer.collect_seq(floats.iter().copied().map(f64::to_bits))
}

pub(crate) fn deserialize<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Vec<f64>, D::Error> {
    Ok(Vec::deserialize(deserializer)?.into_iter().map(f64::from_bits).collect())
}

#[cfg(test)]
mod tests {
    use serde::Serialize;

    use super::*;

    #[derive(Serialize, Deserialize)]
    struct Figures(#[serde(with = "super")] Vec<f64>);

    #[test]
    fn floats_that_json_lacks_survive_a_round_trip() {
        let floats = [f64::NAN, f64::INFINITY, -0.0, 0.1 + 0.2];
        let text = serde_json::to_string(&Figures(floats.to_vec())).expect("bits should serialise");
        let Figures(read) = serde_json::from_str(&text).expect("bits should parse");
        assert_eq!(Vec::from_iter(read.into_iter().map(f64::to_bits)), floats.map(f64::to_bits));
    }
}
