//! Builds a tree from YAML events, and resolves aliases and merges.

use std::collections::{BTreeMap, BTreeSet};
use std::iter::Peekable;
use std::vec;

use saphyr_parser::{Event, ScalarStyle, Tag};

use crate::limits::{self, MIB};
use crate::node::{Entry, Node, Value};
use crate::report::Report;
use crate::{Problem, Span, scalar, source};

const MERGE_KEY: &str = "<<";

pub(crate) fn parse(text: &str, report: &Report) -> Result<Node, Problem> {
    if text.len() > limits::FILE_BYTES {
        let message = format!("the file is larger than {} MiB", limits::FILE_BYTES / MIB);
        return Err(Problem::new(&(0..0), message, "move long values into mounted files"));
    }
    let events = source::events(text)?.into_iter().peekable();
    let mut tree = Tree { events, anchors: BTreeMap::new(), copied_bytes: 0, report };
    if tree.next_document().is_none() {
        return Ok(Node::new(Value::Null, 0..0));
    }
    let root = tree.node(0)?;
    match tree.next_document() {
        Some(span) => Err(Problem::new(&span, "the file has a second YAML document", "merge the documents")),
        None => Ok(root),
    }
}

struct Tree<'a> {
    events: Peekable<vec::IntoIter<(Event<'static>, Span)>>,
    anchors: BTreeMap<usize, Node>,
    copied_bytes: usize,
    report: &'a Report,
}

impl Tree<'_> {
    fn next_document(&mut self) -> Option<Span> {
        self.events.find_map(|(event, span)| matches!(event, Event::DocumentStart(_)).then_some(span))
    }

    fn node(&mut self, depth: usize) -> Result<Node, Problem> {
        let (event, mut span) = self.events.next().expect("the parser must end each collection and document");
        check_depth(depth, &span)?;
        let (value, anchor, tag) = match event {
            Event::Alias(anchor) => return self.alias(anchor, depth, &span),
            Event::Scalar(text, style, anchor, tag) => {
                let is_text = tag.as_ref().map_or(style != ScalarStyle::Plain, |tag| tag.suffix == "str");
                let value = if is_text { Value::Text(text.into_owned()) } else { scalar::resolve(&text) };
                (value, anchor, tag)
            }
            Event::SequenceStart(anchor, tag) => (Value::List(self.children(depth, &mut span)?), anchor, tag),
            Event::MappingStart(anchor, tag) => {
                let children = self.children(depth, &mut span)?;
                (Value::Mapping(self.mapping(children)?), anchor, tag)
            }
            _ => return Err(Problem::new(&span, "invalid YAML: a value is missing", "add the value")),
        };
        if let Some(tag) = tag {
            self.report.check(check_tag(&tag, &span));
        }
        let node = Node::new(value, span);
        // The parser numbers anchors from 1.
        if anchor != 0 {
            self.charge(&node, depth, &node.span)?;
            self.anchors.insert(anchor, node.clone());
        }
        Ok(node)
    }

    /// Reads to the end of a collection, and extends its span.
    fn children(&mut self, depth: usize, span: &mut Span) -> Result<Vec<Node>, Problem> {
        let mut children = Vec::new();
        loop {
            if let Some((_, end)) =
                self.events.next_if(|(event, _)| matches!(event, Event::SequenceEnd | Event::MappingEnd))
            {
                // Only a bracket counts: the end of a block lies at the next key.
                if !end.is_empty() {
                    span.end = span.end.max(end.end);
                }
                return Ok(children);
            }
            let child = self.node(depth + 1)?;
            if !child.is_null() {
                span.end = span.end.max(child.span.end);
            }
            children.push(child);
        }
    }

    fn mapping(&self, children: Vec<Node>) -> Result<Vec<Entry>, Problem> {
        let mut names = BTreeSet::new();
        let mut entries = Vec::new();
        let mut children = children.into_iter();
        while let (Some(key), Some(value)) = (children.next(), children.next()) {
            let name = key.string()?;
            if names.insert(name.value.clone()) {
                entries.push((name, value));
            } else {
                let help =
                    if name.value == MERGE_KEY { "write `<<: [*first, *second]`" } else { "remove one" };
                self.report.refuse(key.problem(format!("the key `{}` appears twice", name.value), help));
            }
        }
        if let Some(index) = entries.iter().position(|(key, _)| key.value == MERGE_KEY) {
            // The mapping's own keys win, and then earlier sources (yaml.org/type/merge.html).
            let mut merged = Vec::new();
            for source in entries[index].1.one_or_many() {
                for entry in source.entries()? {
                    if names.insert(entry.0.value.clone()) {
                        merged.push(entry.clone());
                    }
                }
            }
            entries.splice(index..=index, merged);
        }
        Ok(entries)
    }

    fn alias(&mut self, anchor: usize, depth: usize, span: &Span) -> Result<Node, Problem> {
        let Some(node) = self.anchors.get(&anchor).cloned() else {
            return Err(Problem::new(
                span,
                "the alias lies inside its own anchor",
                "move the shared part to an `x-` key",
            ));
        };
        self.charge(&node, depth, span)?;
        Ok(node)
    }

    /// Counts a copy against the limits. Aliases of aliases grow exponentially.
    fn charge(&mut self, node: &Node, depth: usize, span: &Span) -> Result<(), Problem> {
        check_depth(depth, span)?;
        self.copied_bytes += limits::NODE_BYTES;
        match &node.value {
            Value::Null => {}
            Value::Text(text) => self.copied_bytes += text.len(),
            Value::List(items) => {
                for item in items {
                    self.charge(item, depth + 1, span)?;
                }
            }
            Value::Mapping(entries) => {
                for (key, value) in entries {
                    self.copied_bytes += key.value.len();
                    self.charge(value, depth + 1, span)?;
                }
            }
        }
        if self.copied_bytes > limits::ALIAS_BYTES {
            let message = format!("aliases expand to more than {} MiB", limits::ALIAS_BYTES / MIB);
            return Err(Problem::new(span, message, "use fewer aliases inside anchors"));
        }
        Ok(())
    }
}

fn check_depth(depth: usize, span: &Span) -> Result<(), Problem> {
    if depth > limits::DEPTH {
        return Err(Problem::new(
            span,
            format!("values nest deeper than {} levels", limits::DEPTH),
            "flatten them",
        ));
    }
    Ok(())
}

fn check_tag(tag: &Tag, span: &Span) -> Result<(), Problem> {
    const TYPES: [&str; 8] = ["str", "int", "float", "bool", "null", "seq", "map", "merge"];
    if tag.is_yaml_core_schema() && TYPES.contains(&tag.suffix.as_str()) {
        return Ok(());
    }
    let message = format!("the tag `!{}` is not supported", tag.suffix);
    Err(Problem::new(span, message, "remove it, or quote a value that starts with `!`"))
}
