//! A tree of XML elements that accepts any text.

use std::io;

use quick_xml::Writer;
use quick_xml::events::{BytesDecl, BytesText, Event};

pub(crate) struct XmlElement {
    name: &'static str,
    attributes: Vec<(&'static str, String)>,
    content: XmlContent,
}

enum XmlContent {
    Text(String),
    Children(Vec<XmlElement>),
}

impl XmlElement {
    pub(crate) fn new(name: &'static str) -> Self {
        Self { name, attributes: Vec::new(), content: XmlContent::Children(Vec::new()) }
    }

    pub(crate) fn attribute(mut self, name: &'static str, value: impl ToString) -> Self {
        self.attributes.push((name, printable(&value.to_string())));
        self
    }

    pub(crate) fn text(self, text: &str) -> Self {
        Self { content: XmlContent::Text(printable(text)), ..self }
    }

    /// Adds children after those that it has.
    pub(crate) fn children(self, children: impl IntoIterator<Item = Self>) -> Self {
        let earlier = if let XmlContent::Children(earlier) = self.content { earlier } else { Vec::new() };
        Self { content: XmlContent::Children(earlier.into_iter().chain(children).collect()), ..self }
    }

    pub(crate) fn has_child(&self, name: &str) -> bool {
        matches!(&self.content, XmlContent::Children(children) if children.iter().any(|child| child.name == name))
    }

    /// An indented document with this element as its root.
    pub(crate) fn document(&self) -> io::Result<Vec<u8>> {
        let mut writer = Writer::new_with_indent(Vec::new(), b' ', 4);
        writer.write_event(Event::Decl(BytesDecl::new("1.0", Some("UTF-8"), None)))?;
        self.write(&mut writer)?;
        writer.write_indent()?;
        Ok(writer.into_inner())
    }

    fn write(&self, writer: &mut Writer<Vec<u8>>) -> io::Result<()> {
        let attributes = self.attributes.iter().map(|(name, value)| (*name, value.as_str()));
        let element = writer.create_element(self.name).with_attributes(attributes);
        match &self.content {
            XmlContent::Text(text) => element.write_text_content(BytesText::new(text))?,
            XmlContent::Children(children) if children.is_empty() => element.write_empty()?,
            XmlContent::Children(children) => element
                .write_inner_content(|writer| children.iter().try_for_each(|child| child.write(writer)))?,
        };
        Ok(())
    }
}

/// The position within a terminal's escape sequence (ECMA-48, §5.4 and §5.6).
#[derive(Clone, Copy, PartialEq)]
enum EscapeState {
    Outside,
    Start,
    Intermediate,
    ControlSequence,
    /// An operating system command. Unlike other control strings, it also ends at BEL.
    Command,
    ControlString,
}

/// Removes escape sequences, all control characters but line feed and DEL, and the two other characters that XML 1.0
/// forbids (§2.2).
fn printable(text: &str) -> String {
    use EscapeState::*;
    let (mut state, mut kept) = (Outside, String::new());
    for c in text.chars() {
        let is_kept = match c {
            '\n' => !matches!(state, Command | ControlString),
            '\0'..='\x1f' | '\u{80}'..='\u{9f}' | '\u{fffe}' | '\u{ffff}' => false,
            _ => state == Outside,
        };
        kept.extend(is_kept.then_some(c));
        state = match (state, c) {
            (_, '\x1b') => Start,
            // The control characters CAN and SUB cancel any escape sequence.
            (_, '\x18' | '\x1a') => Outside,
            (Start, '[') => ControlSequence,
            (Start, ']') => Command,
            (Start, 'P' | 'X' | '^' | '_') => ControlString,
            (Start, ' '..='/') => Intermediate,
            (Start | Intermediate, '0'..='~') | (ControlSequence, '@'..='~') | (Command, '\x07') => Outside,
            _ => state,
        };
    }
    kept
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn escape_sequences_and_forbidden_characters_are_removed() {
        for (text, expected) in [
            ("a\x1b[1;31mb\x1b[0m\n", "ab\n"),
            ("a\x1b]0;title\n\x07b\x1b]8;;link\x1b\\c", "abc"),
            ("a\x1b(Bb\x1bcc\x1b_\x07hidden\x18d", "abcd"),
            ("\0\t\r\u{9b}ü\x7f\u{fffe}\u{ffff}", "ü\x7f"),
        ] {
            assert_eq!(printable(text), expected, "{text:?}");
        }
    }

    #[test]
    fn document_is_indented_and_escaped() {
        let children = [XmlElement::new("b"), XmlElement::new("c").text("1 < 2\n\x07&")];
        let document = XmlElement::new("a").attribute("x", "\"\0'").children(children).document();
        assert_eq!(
            String::from_utf8_lossy(&document.expect("writing to a Vec cannot fail")),
            "<?xml version=\"1.0\" encoding=\"UTF-8\"?>\n<a x=\"&quot;&apos;\">\n    <b/>\n    <c>1 &lt; 2\n&amp;</c>\n</a>\n"
        );
    }
}
