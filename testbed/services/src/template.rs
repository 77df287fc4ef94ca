//! Texts with placeholders: `{address}`, and `{nodes|,|{name}:80}` to join a pattern over the nodes. The name of a
//! service in place of `nodes` joins it over that service's replicas.
//!
//! Only a name in braces is a placeholder, so JSON and `${VARIABLE}` stay as they are. `{{id}}` stands for `{id}`, and
//! `{{nodes|}}` for `{nodes|`.

use std::net::IpAddr;

use contract::NodeId;
use program::ip_of;

use harness::spec::{CommandSpec, ShelfSpec};

/// The placeholders that describe a node. Within a join, they describe each node in turn.
pub const NODE_PLACEHOLDERS: [&str; 3] = ["id", "name", "address"];
/// The further placeholders of an HTTP request.
pub const REQUEST_PLACEHOLDERS: [&str; 3] = ["key", "value", "expected"];
/// Stands for a value while a command is split into words. No argument can hold it.
const VALUE_MARK: char = '\0';

/// The placeholders of every template beside [`NODE_PLACEHOLDERS`]: two folders, and the keys of `cluster.options`.
pub fn placeholders<'a>(options: impl IntoIterator<Item = &'a String>) -> Vec<&'a str> {
    ["data", "here"].into_iter().chain(options.into_iter().map(String::as_str)).collect()
}

/// A text that cannot be a template, or not a command.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum TemplateError {
    /// No placeholder has this name.
    #[error("unknown placeholder `{{{0}}}`")]
    UnknownPlaceholder(String),
    /// A join is malformed, or lies within another.
    #[error("a join is written as {{nodes|SEPARATOR|PATTERN}}, and holds no other join")]
    BadJoin,
    /// A command has an open quote, or a zero byte.
    #[error("a quote of the command is not closed")]
    OpenQuote,
    /// A command has no word.
    #[error("the command is empty")]
    Empty,
    /// A command has this word, which only a shell would understand.
    #[error("no shell reads a command, so `{0}` has no meaning; write it as sh -c '…'")]
    ShellSyntax(String),
}

#[derive(Clone, Debug)]
enum Part {
    Text(String),
    Placeholder(String),
    Join { over: JoinRange, separator: String, pattern: Vec<Part> },
}

#[derive(Clone, Debug)]
enum JoinRange {
    Nodes,
    Others,
    Service(String),
}

/// The names that a template may use, beside [`NODE_PLACEHOLDERS`].
#[derive(Clone, Debug, Default)]
#[non_exhaustive]
pub struct Vocabulary<'a> {
    /// The further placeholders.
    pub values: Vec<&'a str>,
    /// The services over which it may join.
    pub services: Vec<&'a str>,
    /// The placeholders of [variables](CommandSpec::variables). They count even after `$` or `{`.
    pub variables: Vec<&'a str>,
}

impl<'a> Vocabulary<'a> {
    fn of_values(values: &[&'a str]) -> Self {
        Self { values: values.to_vec(), ..Self::default() }
    }

    /// That of a run with these keys of `cluster.options`.
    pub fn of_run(options: impl IntoIterator<Item = &'a String>, commands: &'a CommandSpec) -> Self {
        let services = commands.services.iter().map(|service| service.name.as_str());
        let mut values = placeholders(options);
        values.extend(commands.shelf.as_ref().map(|_| ShelfSpec::PLACEHOLDER));
        Self {
            values,
            services: services.collect(),
            variables: commands.variables.keys().map(String::as_str).collect(),
        }
    }

    fn join_range(&self, name: &str) -> Option<JoinRange> {
        match name {
            "nodes" => Some(JoinRange::Nodes),
            "others" => Some(JoinRange::Others),
            _ => self.services.contains(&name).then(|| JoinRange::Service(name.to_owned())),
        }
    }
}

/// The nodes that placeholders describe.
pub(crate) trait Layout {
    /// The value of `{id}`.
    fn number(&self, node: NodeId) -> u16;
    fn name(&self, node: NodeId) -> String;
    fn address(&self, node: NodeId) -> IpAddr {
        ip_of(node.into())
    }
    /// The replicas of a service, or else the nodes of the same kind as `own`.
    fn members(&self, service: Option<&str>, own: NodeId) -> Vec<NodeId>;
}

/// So many nodes without names. It stands in for a run while a template is checked.
struct SampleCluster(u16);

impl Layout for SampleCluster {
    fn number(&self, node: NodeId) -> u16 {
        node.0
    }

    fn name(&self, node: NodeId) -> String {
        node.to_string()
    }

    fn members(&self, _: Option<&str>, _: NodeId) -> Vec<NodeId> {
        (1..=self.0).map(NodeId).collect()
    }
}

/// A parsed template.
#[derive(Clone, Debug)]
pub struct Template(Vec<Part>);

/// The values of the placeholders.
#[derive(Clone, Copy)]
pub(crate) struct Bindings<'a> {
    pub(crate) node: NodeId,
    pub(crate) layout: &'a dyn Layout,
    /// Every placeholder that does not describe a node.
    pub(crate) value: &'a dyn Fn(&str) -> String,
}

impl Template {
    /// Parses a text whose placeholders are [`NODE_PLACEHOLDERS`] and `known`.
    ///
    /// # Errors
    /// If it has another placeholder, or a malformed join.
    pub fn parse(text: &str, known: &[&str]) -> Result<Self, TemplateError> {
        Self::parse_with(text, &Vocabulary::of_values(known))
    }

    /// Like [`Template::parse`], for a text that may name services.
    ///
    /// # Errors
    /// As [`Template::parse`].
    pub fn parse_with(mut text: &str, known: &Vocabulary<'_>) -> Result<Self, TemplateError> {
        parts(&mut text, known, false).map(Self)
    }

    /// Parses a command, and checks that it can be split into words.
    ///
    /// # Errors
    /// As [`Template::parse`], and if it is empty or needs a shell.
    pub fn parse_command(text: &str, known: &[&str]) -> Result<Self, TemplateError> {
        Self::parse_command_with(text, &Vocabulary::of_values(known))
    }

    /// Like [`Template::parse_command`], for a command that may name services.
    ///
    /// # Errors
    /// As [`Template::parse_command`].
    pub fn parse_command_with(text: &str, known: &Vocabulary<'_>) -> Result<Self, TemplateError> {
        let template = Self::parse_with(text, known)?;
        if text.contains(VALUE_MARK) {
            return Err(TemplateError::OpenQuote);
        }
        // The number of nodes decides how often the quotes of a join repeat, so an even and an odd one are tried.
        for nodes in 1..=3 {
            let layout = &SampleCluster(nodes);
            let words =
                template.words(Bindings { node: NodeId(1), layout, value: &|_| "value".to_owned() })?;
            let is_assignment =
                |word: &&String| word.split_once('=').is_some_and(|(name, _)| !name.contains('/'));
            let is_operator = |word: &&String| {
                let is_bare = text.split_whitespace().any(|bare| bare == *word);
                is_bare && ["|", "||", "&", "&&", ";", "<", ">", ">>", "2>", "2>&1"].contains(&word.as_str())
            };
            if let Some(word) = words.first().filter(is_assignment).or(words.iter().find(is_operator)) {
                return Err(TemplateError::ShellSyntax(word.clone()));
            }
        }
        Ok(template)
    }

    /// The template that gives exactly this text.
    pub fn literal(text: &str) -> String {
        let mut pieces = text.split('{');
        let mut escaped = pieces.next().unwrap_or_default().to_owned();
        for piece in pieces {
            let opens = !escaped.ends_with('$');
            escaped += &match (name_before(piece, "}"), name_before(piece, "|")) {
                (Some(name), _) if opens => ["{{", name, "}", &piece[name.len()..]].concat(),
                (_, Some(name)) if opens => ["{{", name, "|}}", &piece[name.len() + 1..]].concat(),
                _ => ["{", piece].concat(),
            };
        }
        escaped
    }

    /// The template of the command that has exactly these words.
    pub fn of_words(words: &[String]) -> String {
        let quoted = |word: &String| {
            let is_plain = |letter: char| letter.is_alphanumeric() || "-_./:=,@+".contains(letter);
            match !word.is_empty() && word.chars().all(is_plain) {
                true => word.clone(),
                false => format!("'{}'", word.replace('\'', "'\\''")),
            }
        };
        Self::literal(&Vec::from_iter(words.iter().map(quoted)).join(" "))
    }

    /// The placeholders that it uses, apart from [`NODE_PLACEHOLDERS`].
    pub fn placeholders(&self) -> Vec<String> {
        let mut names = Vec::new();
        let bindings = Bindings { node: NodeId(1), layout: &SampleCluster(2), value: &|_| String::new() };
        render(&self.0, bindings, &mut |name| {
            names.push(name.to_owned());
            String::new()
        });
        names
    }

    /// Its text for a single node, with each further placeholder as it is written. So no separator of a join appears.
    pub fn sample(&self) -> String {
        self.text(Bindings {
            node: NodeId(1),
            layout: &SampleCluster(1),
            value: &|name| format!("{{{name}}}"),
        })
    }

    pub(crate) fn text(&self, bindings: Bindings<'_>) -> String {
        render(&self.0, bindings, &mut |name| (bindings.value)(name))
    }

    /// Splits the text as a POSIX shell would. A value stays within its word, whatever spaces and quotes it has.
    pub(crate) fn words(&self, bindings: Bindings<'_>) -> Result<Vec<String>, TemplateError> {
        let mut values = Vec::new();
        let marked = render(&self.0, bindings, &mut |name| {
            values.push((bindings.value)(name));
            format!("{VALUE_MARK}{}{VALUE_MARK}", values.len() - 1)
        });
        let fill = |word: String| {
            let value = |number: &str| number.parse().map_or("", |number: usize| &values[number]);
            word.split(VALUE_MARK)
                .enumerate()
                .map(|(at, piece)| if at % 2 == 0 { piece } else { value(piece) })
                .collect()
        };
        let words =
            Vec::from_iter(shlex::split(&marked).ok_or(TemplateError::OpenQuote)?.into_iter().map(fill));
        if words.is_empty() { Err(TemplateError::Empty) } else { Ok(words) }
    }
}

/// The name at the start of a text, if `end` follows it.
fn name_before<'a>(text: &'a str, end: &str) -> Option<&'a str> {
    let len = text.find(|c: char| !c.is_ascii_alphanumeric() && c != '-' && c != '_')?;
    (text.starts_with(|c: char| c.is_ascii_alphabetic()) && text[len..].starts_with(end))
        .then(|| &text[..len])
}

/// Parses up to the end of the text, or up to the brace that closes a join.
fn parts(rest: &mut &str, known: &Vocabulary<'_>, is_in_join: bool) -> Result<Vec<Part>, TemplateError> {
    let (mut all, mut text, mut open_braces) = (Vec::new(), String::new(), 0);
    while let Some(next) = rest.chars().next() {
        *rest = &rest[next.len_utf8()..];
        let opens = next == '{' && !text.ends_with('$');
        let variable = |text| name_before(text, "}").filter(|name| known.variables.contains(name));
        if next == '{'
            && let Some(name) = variable(rest)
        {
            all.extend([Part::Text(std::mem::take(&mut text)), Part::Placeholder(name.to_owned())]);
            *rest = &rest[name.len() + 1..];
        } else if opens
            && let Some(inner) = rest.strip_prefix('{').filter(|inner| variable(inner).is_none())
            && let Some(name) = name_before(inner, "}}")
        {
            text += &format!("{{{name}}}");
            *rest = &rest[name.len() + 3..];
        } else if opens && let Some(name) = rest.strip_prefix('{').and_then(|inner| name_before(inner, "|}}"))
        {
            text += &format!("{{{name}|");
            *rest = &rest[name.len() + 4..];
        } else if opens && let Some(name) = name_before(rest, "}") {
            if !NODE_PLACEHOLDERS.contains(&name) && !known.values.contains(&name) {
                return Err(TemplateError::UnknownPlaceholder(name.to_owned()));
            }
            all.extend([Part::Text(std::mem::take(&mut text)), Part::Placeholder(name.to_owned())]);
            *rest = &rest[name.len() + 1..];
        } else if opens
            && let Some(name) = name_before(rest, "|")
            && let Some(over) = known.join_range(name)
        {
            if is_in_join {
                return Err(TemplateError::BadJoin);
            }
            let split = rest[name.len() + 1..].split_once('|');
            let (separator, pattern) = split.ok_or(TemplateError::BadJoin)?;
            *rest = pattern;
            let (separator, pattern) = (separator.to_owned(), parts(rest, known, true)?);
            all.extend([Part::Text(std::mem::take(&mut text)), Part::Join { over, separator, pattern }]);
        } else if next == '}' && is_in_join && open_braces == 0 {
            all.push(Part::Text(text));
            return Ok(all);
        } else {
            open_braces += i64::from(next == '{') - i64::from(next == '}');
            text.push(next);
        }
    }
    all.push(Part::Text(text));
    if is_in_join { Err(TemplateError::BadJoin) } else { Ok(all) }
}

fn render(parts: &[Part], bindings: Bindings<'_>, value: &mut dyn FnMut(&str) -> String) -> String {
    let own = bindings.node;
    let text = |part: &Part| match part {
        Part::Text(text) => text.clone(),
        Part::Placeholder(name) => match name.as_str() {
            "id" => bindings.layout.number(own).to_string(),
            "name" => bindings.layout.name(own),
            "address" => bindings.layout.address(own).to_string(),
            other => value(other),
        },
        Part::Join { over, separator, pattern } => {
            let service = if let JoinRange::Service(name) = over { Some(name.as_str()) } else { None };
            let mut nodes = bindings.layout.members(service, own);
            nodes.retain(|node| !matches!(over, JoinRange::Others) || *node != own);
            let texts = nodes.into_iter().map(|node| render(pattern, Bindings { node, ..bindings }, value));
            Vec::from_iter(texts).join(separator)
        }
    };
    parts.iter().map(text).collect()
}

#[cfg(test)]
mod tests {
    use rand::seq::IndexedRandom;
    use rand_chacha::rand_core::SeedableRng;

    use super::*;

    const SECOND_OF_THREE: Bindings<'_> =
        Bindings { node: NodeId(2), layout: &SampleCluster(3), value: &|_| "it's a {id}".to_owned() };

    #[test]
    fn placeholders_and_joins_are_filled_and_other_braces_stay() {
        let text = |text| Template::parse(text, &["own"]).map(|template| template.text(SECOND_OF_THREE));
        assert_eq!(text("{id} {name} {address} {own}"), Ok("2 n2 10.0.0.2 it's a {id}".to_owned()));
        assert_eq!(
            text("{nodes|,|{name}={id}};{others|\n|{\"a\":{id}}}"),
            Ok("n1=1,n2=2,n3=3;{\"a\":1}\n{\"a\":3}".to_owned())
        );
        assert_eq!(text("{\"k\":{id}} ${HOME} {{id}} {} é{"), Ok("{\"k\":2} ${HOME} {id} {} é{".to_owned()));
        assert_eq!(text("{adress}"), Err(TemplateError::UnknownPlaceholder("adress".to_owned())));
        for bad in ["{nodes|,}", "{nodes|,|{id}", "{nodes|,|{nodes|,|x}}"] {
            assert_eq!(text(bad), Err(TemplateError::BadJoin), "{bad}");
        }
    }

    #[test]
    fn a_value_stays_one_word_and_a_join_may_give_several() {
        let words = |text| {
            Template::parse_command(text, &["own"]).and_then(|template| template.words(SECOND_OF_THREE))
        };
        let expected = ["run", "--x=it's a {id}", "a b", "-p", "n1", "-p", "n3", "|"].map(str::to_owned);
        assert_eq!(words("run --x={own} 'a b' {others| |-p {name}} '|'"), Ok(expected.to_vec()));
        assert_eq!(words("run 'a"), Err(TemplateError::OpenQuote));
        assert_eq!(words(" "), Err(TemplateError::Empty));
        assert_eq!(words("run > log"), Err(TemplateError::ShellSyntax(">".to_owned())));
        assert_eq!(words("A=1 run"), Err(TemplateError::ShellSyntax("A=1".to_owned())));
    }

    #[test]
    fn any_text_and_any_words_have_a_template() {
        let pieces =
            ["{", "}", "id", "{id}", "{nodes|", "|}}", " ", "'", "\"", "\\", "#", "$", "é", "\n", ""];
        let rng = &mut rand_chacha::ChaCha8Rng::seed_from_u64(1);
        for _ in 0..20_000 {
            let text: String = (0..6).filter_map(|_| pieces.choose(rng).copied()).collect();
            let literal = Template::parse(&Template::literal(&text), &[]);
            assert_eq!(literal.map(|it| it.text(SECOND_OF_THREE)), Ok(text.clone()));
            let words = vec!["run".to_owned(), text, String::new(), "&&".to_owned()];
            let command = Template::parse_command(&Template::of_words(&words), &[]);
            assert_eq!(command.and_then(|it| it.words(SECOND_OF_THREE)), Ok(words));
        }
    }

    #[test]
    fn a_command_that_parses_can_be_split_for_any_cluster() {
        let pieces = [
            "{", "}", "{id}", "{own}", "{nodes|", "{others|", "|", " ", "'", "\"", "\\", "#", "$", "é", "x",
            "\n",
        ];
        let (rng, mut parsed) = (&mut rand_chacha::ChaCha8Rng::seed_from_u64(1), 0);
        for _ in 0..20_000 {
            let text: String = (0..8).filter_map(|_| pieces.choose(rng).copied()).collect();
            let Ok(template) = Template::parse_command(&text, &["own"]) else { continue };
            parsed += 1;
            for nodes in 4..=5 {
                assert!(
                    template.words(Bindings { layout: &SampleCluster(nodes), ..SECOND_OF_THREE }).is_ok(),
                    "{text:?} on {nodes} nodes"
                );
            }
        }
        assert!(parsed > 1_000, "only {parsed} texts were commands");
    }
}
