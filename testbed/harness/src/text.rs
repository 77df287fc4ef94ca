//! Other programs' text, made fit for messages.

use std::borrow::Cow;
use std::cell::RefCell;
use std::cmp::Reverse;

/// A shorter line of a secret, such as a brace, tells nothing.
const SECRET_LINE_BYTES_MIN: usize = 8;

thread_local! {
    /// Each form of a secret with its variable, the longest first. A run stays on one thread.
    static SECRETS: RefCell<Vec<(String, String)>> = const { RefCell::new(Vec::new()) };
}

/// While it lives, the quotations of this thread have `${NAME}` in place of each secret.
#[derive(Debug)]
#[must_use]
pub struct Mask {
    outer: Vec<(String, String)>,
}

impl Mask {
    /// Takes the name and the value of each secret.
    pub fn of<'a>(secrets: impl Iterator<Item = (&'a str, &'a str)>) -> Self {
        let mut all = Vec::new();
        for (name, value) in secrets.filter(|(_, value)| !value.is_empty()) {
            let json = serde_json::Value::from(value).to_string();
            // Output is quoted line by line.
            let lines = value.lines().map(str::trim).filter(|line| line.len() >= SECRET_LINE_BYTES_MIN);
            let forms = [value, &json[1..json.len() - 1]].into_iter().chain(lines);
            all.extend(forms.map(|form| (form.to_owned(), name.to_owned())));
        }
        all.sort_by_key(|(form, _)| Reverse(form.len()));
        all.dedup();
        Self { outer: SECRETS.replace(all) }
    }
}

impl Drop for Mask {
    fn drop(&mut self) {
        SECRETS.set(std::mem::take(&mut self.outer));
    }
}

/// A text without the secrets of the present [`Mask`].
pub fn masked(text: &str) -> Cow<'_, str> {
    SECRETS.with_borrow(|secrets| {
        let present = Vec::from_iter(secrets.iter().filter(|(form, _)| text.contains(form)));
        if present.is_empty() {
            return text.into();
        }
        let mut masked = String::new();
        let mut rest = text;
        while let Some(next) = rest.chars().next() {
            let secret = present.iter().find(|(form, _)| rest.starts_with(form));
            match secret {
                Some((_, name)) => masked += &format!("${{{name}}}"),
                None => masked.push(next),
            }
            rest = &rest[secret.map_or(next.len_utf8(), |(form, _)| form.len())..];
        }
        masked.into()
    })
}

/// A line without secrets and control characters, and cut to a length that can be read.
pub fn shown(line: &str) -> String {
    shown_up_to(line, 300)
}

/// Like [`shown`], with this length.
pub fn shown_up_to(line: &str, characters: usize) -> String {
    // A cut could leave the start of a secret, so it comes second.
    let line = masked(line);
    let start = line.chars().take(characters).map(|c| if c.is_control() { ' ' } else { c });
    start.chain(line.chars().nth(characters).map(|_| '…')).collect::<String>().trim_end().to_owned()
}
