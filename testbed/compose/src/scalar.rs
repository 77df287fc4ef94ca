//! The meaning of an unquoted scalar.
//!
//! Compose parses a number and prints it again, so a program sees `1.50` as `1.5`, and `017` as `15`. The forms are those
//! of YAML 1.2 §10.3.2, and YAML 1.1's underscores, binary and octal numbers.

use crate::node::Value;

pub(crate) fn resolve(text: &str) -> Value {
    match text {
        "" | "~" | "null" | "Null" | "NULL" => Value::Null,
        "True" | "TRUE" | "False" | "FALSE" => Value::Text(text.to_ascii_lowercase()),
        _ => Value::Text(number(text).unwrap_or_else(|| text.to_owned())),
    }
}

fn number(text: &str) -> Option<String> {
    if text == "-0" || !text.starts_with(|first| matches!(first, '0'..='9' | '+' | '-' | '.')) {
        return None;
    }
    let text = text.replace('_', "").to_ascii_lowercase();
    integer(&text).or_else(|| float(&text))
}

fn integer(text: &str) -> Option<String> {
    let unsigned = text.strip_prefix(['+', '-']).unwrap_or(text);
    if unsigned.contains('+') {
        return None;
    }
    let (radix, digits) = match unsigned.split_at_checked(2) {
        Some(("0x", digits)) => (16, digits),
        Some(("0o", digits)) => (8, digits),
        Some(("0b", digits)) => (2, digits),
        _ if unsigned.starts_with('0') => (8, unsigned),
        _ => (10, unsigned),
    };
    let magnitude = u64::from_str_radix(digits, radix).ok()?;
    if text.starts_with('-') {
        return Some(0_i64.checked_sub_unsigned(magnitude)?.to_string());
    }
    Some(magnitude.to_string())
}

/// Prints as `%g` of Go's `fmt` does.
fn float(text: &str) -> Option<String> {
    let number = text.parse::<f64>().ok().filter(|number| number.is_finite())?;
    let scientific = format!("{number:e}");
    let (mantissa, exponent) = scientific.split_once('e')?;
    match exponent.parse::<i32>().ok()? {
        -4..6 => Some(number.to_string()),
        exponent => Some(format!("{mantissa}e{exponent:+03}")),
    }
}
