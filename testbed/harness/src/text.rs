//! Other programs' text, made fit for messages.

/// A line without control characters, and cut to a length that can be read.
pub fn shown(line: &str) -> String {
    shown_up_to(line, 300)
}

/// Like [`shown`], with this length.
pub fn shown_up_to(line: &str, characters: usize) -> String {
    let start = line.chars().take(characters).map(|c| if c.is_control() { ' ' } else { c });
    start.chain(line.chars().nth(characters).map(|_| '…')).collect::<String>().trim_end().to_owned()
}
