//! Every relative link of a page leads to a file, and to one of its headings if it names one.

use std::path::Path;
use std::{fs, io};

pub(super) fn check(page: &Path, text: &str) -> io::Result<()> {
    let links = text.split("](").skip(1).filter_map(|rest| rest.split(')').next());
    match links.filter(|link| !link.contains("://")).find(|link| !resolves(page, link)) {
        Some(link) => Err(io::Error::other(format!("the link `{link}` is broken"))),
        None => Ok(()),
    }
}

fn resolves(page: &Path, link: &str) -> bool {
    let Some((file, wanted)) = link.split_once('#') else { return page.with_file_name(link).exists() };
    let file = if file.is_empty() { page.to_owned() } else { page.with_file_name(file) };
    let text = fs::read_to_string(file).unwrap_or_default();
    text.lines().any(|line| line.starts_with('#') && anchor(line) == wanted)
}

/// GitHub Docs, "Basic writing and formatting syntax", section links.
fn anchor(heading: &str) -> String {
    let words = heading.trim_start_matches('#').trim().to_lowercase().replace(' ', "-");
    words.replace(|c: char| !c.is_alphanumeric() && c != '-' && c != '_', "")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn broken_links_and_anchors_are_reported() {
        let page = crate::root().join("README.md");
        assert!(check(&page, "[a](#limits) [b](docs/reference/faults.md#the-fault-limit)").is_ok());
        assert!(check(&page, "[a](docs/gone.md)").is_err());
        assert!(check(&page, "[a](docs/reference/faults.md#gone)").is_err());
    }
}
