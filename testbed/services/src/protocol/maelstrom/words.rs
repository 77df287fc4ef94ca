//! Maelstrom's messages as reports show them.

use serde_json::Value;

use super::network::Message;

/// A field whose JSON is longer is shown by its size or by its start.
const CHARACTERS_MAX: usize = 24;

/// The type of a message, and then its other fields. A report shows the sender and the receiver anyway.
pub(super) fn message_in_words(line: &[u8]) -> Option<String> {
    let Message { body: Value::Object(mut body), .. } = serde_json::from_slice(line).ok()? else {
        return None;
    };
    let kind = body.remove("type")?;
    let field = |(name, value): (&String, &Value)| {
        let text = value.to_string();
        match (text.char_indices().nth(CHARACTERS_MAX), value) {
            (None, _) => format!(" {name}={text}"),
            (Some(_), Value::Array(items)) => format!(" {name}=[…×{}]", items.len()),
            (Some((end, _)), _) => format!(" {name}={}…", &text[..end]),
        }
    };
    Some(kind.as_str()?.to_owned() + &String::from_iter(body.iter().map(field)))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn message_leads_with_its_type_and_counts_long_lists() {
        let body = r#"{"commit":11,"entries":[{"term":2},{"term":2},{"term":3}],"few":[1],"type":"append"}"#;
        let line = format!(r#"{{"src":"n1","dest":"n2","body":{body}}}"#);
        assert_eq!(
            message_in_words(line.as_bytes()).as_deref(),
            Some("append commit=11 entries=[…×3] few=[1]")
        );
        assert_eq!(message_in_words(b"{\"src\":"), None);
    }
}
