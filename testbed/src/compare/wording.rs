//! Numbers and lists in the sentences of a comparison.

/// At least three significant digits, in groups of three.
pub(super) fn figure(number: f64) -> String {
    if number == 0.0 {
        return "0".to_owned();
    }
    let decimals = [100.0, 10.0, 1.0].iter().filter(|least| number < **least).count();
    let mut text = format!("{number:.decimals$}");
    if number >= 999.5 {
        (1..text.len()).rev().skip(2).step_by(3).for_each(|at| text.insert(at, ' '));
    }
    text
}

/// One number, or the range of several.
pub(super) fn range(numbers: impl Iterator<Item = f64> + Clone) -> String {
    let [low, high] = [f64::min, f64::max].map(|pick| figure(numbers.clone().fold(f64::NAN, pick)));
    if low == high { low } else { format!("{low} to {high}") }
}

/// `a`, `a and b`, `a, b and c`.
pub(super) fn listed(items: &[String]) -> String {
    match items {
        [most @ .., last] if !most.is_empty() => format!("{} and {last}", most.join(", ")),
        _ => items.concat(),
    }
}

/// Collects the values of equal keys, in the order in which the keys first appear.
pub(super) fn grouped<K: PartialEq, V>(pairs: impl IntoIterator<Item = (K, V)>) -> Vec<(K, Vec<V>)> {
    let mut groups: Vec<(K, Vec<V>)> = Vec::new();
    for (key, value) in pairs {
        match groups.iter_mut().find(|(known, _)| *known == key) {
            Some((_, values)) => values.push(value),
            None => groups.push((key, vec![value])),
        }
    }
    groups
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn figures_have_three_digits_or_more() {
        assert_eq!([0.0, 1.5, 999.0, 1234.0].map(figure), ["0", "1.50", "999", "1 234"]);
        assert_eq!(figure(1_234_567.0), "1 234 567");
    }
}
