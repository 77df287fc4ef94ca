//! Scenarios: TOML files that describe a cluster, its workloads, its faults and the checks.
//!
//! Only `name` is required. The fields and their defaults are in `sections.rs`. Any number may be a draw, `{ min = 0,
//! max = 0.2 }` or `{ one_of = [3, 5, 7] }`, which is made once per seed. Each error shows its location and a fix. One
//! pass reports all errors that no other error masks.
//!
//! ```
//! use seedbed_testbed::Seed;
//! use seedbed_testbed::scenario::Scenario;
//!
//! let text = r#"
//! name = "example"
//! [cluster]
//! nodes = { one_of = [3, 5] }
//! "#;
//! let scenario = Scenario::parse("example.toml", text, &["net.loss=0.1".to_owned()])?;
//! let spec = scenario.spec(Seed(7), None)?;
//! assert_eq!(spec.world.net.loss, 0.1);
//! # Ok::<(), seedbed_testbed::scenario::ScenarioError>(())
//! ```

pub(crate) mod calls;
mod check;
mod check_keys;
mod commands;
mod comparison;
mod condition;
mod containers;
pub(crate) mod date;
mod decode;
mod dependencies;
mod diagnostic;
pub(crate) mod fault;
pub(crate) mod fault_details;
mod fault_targets;
pub(crate) mod geography;
mod hardware;
mod imports;
mod include;
mod known;
pub(crate) mod latency;
mod lost_checks;
pub(crate) mod maelstrom;
mod maxima;
pub(crate) mod mix;
mod names;
pub(crate) mod options;
mod own_test;
mod parameters;
pub(crate) mod places;
pub(crate) mod preload;
mod reference;
mod rows;
pub(crate) mod scalar;
pub(crate) mod sections;
mod seeds;
mod services;
mod set;
mod shell_syntax;
pub(crate) mod sql;
mod target;
mod templates;
mod topology;
mod tree;
mod warnings;

use std::collections::BTreeMap;
use std::path::Path;
use std::sync::Arc;

use checker::formats::text;
use contract::Seed;
use run::spec::{CommandSpec, FaultDetails};
use serde::{Deserialize, Serialize};
use toml::Spanned;
use toml::de::{DeTable, DeValue};

use decode::Decode;
use diagnostic::{ProblemList, SourceTexts, Span};
use fault::{FaultSpec, SwarmSpec};
use geography::Geography;
use imports::variables::Variables;
use include::Part;
use names::ValidatedName;
use places::Places;
use rows::Row;
use sections::File;

use crate::limits::{LIMITS, Limit, check_nesting};
use crate::registry;

pub use comparison::ComparisonPlan;
pub(crate) use decode::WithSpan;
pub use dependencies::ReadyDependency;
pub use diagnostic::{Diagnostic, ScenarioError, nearest, suggest};
pub use fault::keys;
pub use imports::is_compose;
pub(crate) use imports::variables;
pub use include::{PART_ENDING, with_part};
pub use known::KnownFinding;
pub use names::profiles;
pub use reference::reference;
pub use seeds::{Seeds, SeedsError};

/// A validated scenario.
#[derive(Clone, Debug)]
pub struct Scenario {
    source: Source,
    /// The source texts, for errors that depend on the seed.
    texts: Arc<SourceTexts>,
    pub(crate) file: File,
    /// The versions of the program after the first, which `file` has as its protocol.
    pub(crate) later_versions: Vec<String>,
    commands: Option<CommandSpec>,
    pub(crate) geography: Option<Geography>,
    pub(crate) places: Places,
    pub(crate) faults: Vec<FaultSpec>,
    pub(crate) swarm: Option<SwarmSpec>,
    pub(crate) fault_details: BTreeMap<String, FaultDetails>,
    known: Vec<KnownFinding>,
    import_warnings: Vec<(String, &'static str)>,
    unbuilt_services: Vec<String>,
}

/// The inputs of a scenario, sufficient to parse it again.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Source {
    /// The file's name, as it was given.
    pub file: String,
    /// The file's content, and the part that it includes. With images or a Compose file, it is the whole scenario that results, which needs neither.
    pub text: String,
    /// The overrides, `path=value` each, in order.
    pub set: Vec<String>,
    /// The selected row, if the scenario has rows.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub row: Option<String>,
}

impl Scenario {
    /// Reads a file that holds one scenario.
    ///
    /// # Errors
    /// If the file is unreadable, is invalid, or has rows but no default.
    pub fn load(path: &Path, set: &[String]) -> Result<Self, ScenarioError> {
        Self::load_row(path, set, None)
    }

    /// Reads a row of a file, or with `None` its default row or a file without rows.
    ///
    /// # Errors
    /// If the file is unreadable, is invalid, or has no such row.
    pub fn load_row(path: &Path, set: &[String], row: Option<&str>) -> Result<Self, ScenarioError> {
        let (file, text) = read(path)?;
        Self::parse_row(&file, &text, set, row)
    }

    /// Reads one scenario per row, or a single scenario if the file has no rows.
    ///
    /// # Errors
    /// If the file is unreadable, or any scenario in it is invalid.
    pub fn load_all(path: &Path, set: &[String]) -> Result<Vec<Self>, ScenarioError> {
        let (file, text) = read(path)?;
        Self::parse_all(&file, &text, set)
    }

    /// Reads every scenario of a text, as [`Scenario::load_all`] does of a file.
    ///
    /// # Errors
    /// If any scenario in it is invalid.
    pub fn parse_all(file: &str, text: &str, set: &[String]) -> Result<Vec<Self>, ScenarioError> {
        if imports::is_compose(file) {
            return Ok(vec![Self::parse(file, text, set)?]);
        }
        refuse_deep_nesting(file, text)?;
        let whole = with_part(file, text, &|path| text::read(path))?;
        let (root, _) = DeTable::parse_recoverable(&whole);
        // Discard errors about row names here. Parsing each row below reports them.
        let names = rows::names(root.get_ref(), &mut ProblemList::default());
        if names.is_empty() {
            return Ok(vec![Self::parse(file, text, set)?]);
        }
        names.iter().map(|name| Self::parse_row(file, text, set, Some(name))).collect()
    }

    /// Parses a text. `file` is the name used in errors. Each entry of `set` overrides one field, as in `net.loss=0.1`
    /// or, for a named fault, `fault.cut.at=4s`.
    ///
    /// # Errors
    /// If the scenario is invalid. The error lists all mistakes that one pass can find.
    pub fn parse(file: &str, text: &str, set: &[String]) -> Result<Self, ScenarioError> {
        Self::parse_row(file, text, set, None)
    }

    /// Reads a row of a text, as [`Scenario::parse`] reads the whole.
    ///
    /// # Errors
    /// If the scenario is invalid or has no such row, or if `row` is `None` and its rows have no default.
    pub fn parse_row(
        file: &str,
        text: &str,
        set: &[String],
        row: Option<&str>,
    ) -> Result<Self, ScenarioError> {
        let mut sources = SourceTexts::new(file, text);
        let mut problems = ProblemList::default();
        let part = Part::read(file, text)?;
        let joined = part.as_ref().map(|part| part.append_to(text));
        let mut root = if imports::is_compose(file) {
            Spanned::new(0..0, DeTable::new())
        } else {
            parse_toml(file, joined.as_deref().unwrap_or(text), &mut problems)?
        };
        if let Some(part) = &part {
            sources.add_part(&part.file, &part.text);
            root.get_mut().remove(include::KEY);
        }
        let row_names = rows::names(root.get_ref(), &mut problems);
        let default_row = rows::default(root.get_ref(), &mut problems);
        let row = row.or(default_row.as_deref());
        match row {
            Some(row) => rows::apply(root.get_mut(), row, &mut problems),
            None if row_names.is_empty() => {}
            None => {
                let help = format!("name one, for example --row {}", row_names[0]);
                let message = "the scenario has rows, and none is selected";
                problems.add_with_help::<()>(0..0, message, help);
            }
        }
        for text in set {
            let base = sources.add("--set", text);
            set::apply(root.get_mut(), text, base, &mut problems);
        }
        if !problems.is_empty() {
            // Stop here: after a syntax error the TOML tree is unreliable, so field checks would mislead.
            return Err(problems.into_error(&sources));
        }
        dependencies::resolve(root.get_mut());
        let imported = imports::resolve(root.get_mut(), &mut sources, &mut problems);
        let text =
            imported.text.or(part.map(|part| part.inline_into(text))).unwrap_or_else(|| text.to_owned());
        let source = Source { file: file.to_owned(), text, set: set.to_vec(), row: row.map(str::to_owned) };
        let scenario = Self::decode(source, root, sources, imported.variables, problems)?;
        Ok(Self {
            import_warnings: imported.warnings,
            unbuilt_services: imported.unbuilt_services,
            ..scenario
        })
    }

    /// Checks a tree that has its row, its overrides and its imports.
    fn decode(
        source: Source,
        mut root: Spanned<DeTable<'_>>,
        sources: SourceTexts,
        variables: Variables,
        mut problems: ProblemList,
    ) -> Result<Self, ScenarioError> {
        let later_versions = take_program(root.get_mut(), sources.files_end(), &mut problems);
        if !problems.is_empty() {
            // Stop here: it is unclear which protocol or program the scenario runs, and the remaining checks depend on
            // that.
            return Err(problems.into_error(&sources));
        }
        let protocol = root.get_ref().get("cluster").and_then(|cluster| cluster.get_ref().get("protocol"));
        let has_command = topology::has_commands(root.get_ref());
        if let Some(protocol) = protocol.filter(|_| has_command) {
            let help = "a cluster runs one or the other: leave one out";
            problems.add_with_help::<()>(protocol.span(), "the cluster has a command, too", help);
        }
        problems.has_named_nodes = topology::has_named_nodes(root.get_ref());
        let name = protocol.and_then(|name| name.get_ref().as_str());
        problems.programs = has_command
            || name.is_some_and(|name| registry::by_name(name).is_none_or(registry::Protocol::is_program));
        maxima::check(root.get_mut(), &mut problems);
        let root = Spanned::new(0..0, DeValue::Table(root.into_inner()));
        let Some(mut decoded) = File::decode(&root, &mut problems) else {
            return Err(problems.into_error(&sources));
        };
        let root = root.get_ref().as_table().expect("the root was made from a table");
        if has_command {
            decoded.cluster.protocol = ValidatedName::COMMANDS;
        }
        decoded.imports.refuse_unused(&mut problems);
        services::arrange(&mut decoded.services, &mut problems);
        let commands = commands::spec(&decoded, &sources, variables, &mut problems);
        if let Some(commands) = &commands {
            topology::complete(&mut decoded, root, commands, &mut problems);
        }
        let geography = Geography::of(&decoded.net, &mut problems);
        let resolved = fault_details::resolve(&mut decoded, commands.as_ref(), &mut problems);
        let (faults, mut swarm) =
            check::check(&decoded, commands.as_ref(), resolved.operators, &mut problems);
        swarm.iter_mut().filter(|_| commands.is_some()).for_each(|swarm| topology::fit(swarm, root));
        let names = commands.as_ref().map(CommandSpec::node_names).unwrap_or_default();
        let places = Places::read(&decoded, geography.as_ref(), &names, &mut problems);
        let mut known = known::read(&decoded, source.row.as_deref(), &names, &mut problems);
        known.extend(commands.iter().flat_map(known::of_dependencies));
        if let Some(options) = root.get("cluster").and_then(|cluster| cluster.get_ref().get("options"))
            && decoded.cluster.options.is_fixed()
            && !has_command
        {
            options::check(decoded.cluster.protocol.text, &later_versions, options, &mut problems);
        }
        if !problems.is_empty() {
            return Err(problems.into_error(&sources));
        }
        let scenario = Self {
            source,
            texts: Arc::new(sources),
            file: decoded,
            later_versions,
            commands,
            geography,
            places,
            faults,
            swarm,
            fault_details: resolved.details,
            known,
            import_warnings: Vec::new(),
            unbuilt_services: Vec::new(),
        };
        // Protocol options can be random, and only concrete values can be validated. Build the run for seed 0 to check
        // one set of values.
        scenario.spec_as_listed(Seed(0), None).map(|_| scenario)
    }

    /// The scenario's name, followed by the row's name if there is one.
    pub fn name(&self) -> String {
        let name = &self.file.name.value;
        self.source.row.as_ref().map_or_else(|| name.clone(), |row| format!("{name}/{row}"))
    }

    /// The one-line description, if any.
    pub fn about(&self) -> Option<&str> {
        self.file.about.as_deref()
    }

    /// The commands, if its nodes run unmodified programs.
    pub fn commands(&self) -> Option<&CommandSpec> {
        self.commands.as_ref()
    }

    /// Whether its runs have clients.
    pub fn has_clients(&self) -> bool {
        !self.file.workloads.is_empty()
    }

    /// Whether it lists a fault, or has a swarm.
    pub fn has_faults(&self) -> bool {
        !self.faults.is_empty() || self.swarm.is_some()
    }

    /// The services that its Compose file only pulls, if that builds others. A service with the key `dependency` is left out.
    pub fn unbuilt_services(&self) -> &[String] {
        &self.unbuilt_services
    }

    /// The findings that it accepts, in the order of its file.
    pub fn known_findings(&self) -> &[KnownFinding] {
        &self.known
    }

    /// The inputs that it was parsed from.
    pub fn source(&self) -> &Source {
        &self.source
    }

    /// Its tags, and those of its row.
    pub fn tags(&self) -> impl Iterator<Item = &str> {
        self.file.tags.iter().chain(self.row().into_iter().flat_map(|row| &row.tags)).map(String::as_str)
    }

    /// The line of the file to which a finding belongs, from 1: that of its expectation, else of the row's or the
    /// scenario's name.
    pub fn line(&self, signature: &str) -> usize {
        let expectations = self.file.expectations.iter().map(|expected| &expected.value.name);
        let failed = expectations.filter(|name| timeline::expectation_of(signature) == Some(&name.value));
        let mut names = failed.chain(self.row().map(|row| &row.name)).chain([&self.file.name]);
        // Count the lines before the first name that appears in the file. A name given with `--set` is not in the file:
        // its span lies past the end, so `get` returns `None`.
        let before = names.find_map(|name| self.texts.text().get(..name.span.start));
        before.unwrap_or_default().matches('\n').count() + 1
    }

    fn row(&self) -> Option<&Row> {
        self.file.rows.iter().find(|row| Some(&row.name.value) == self.source.row.as_ref())
    }

    pub(crate) fn error_at(&self, span: &Span, message: &str) -> ScenarioError {
        let mut problems = ProblemList::default();
        problems.add::<()>(span.clone(), message);
        problems.into_error(&self.texts)
    }
}

fn parse_toml<'i>(
    file: &str,
    text: &'i str,
    problems: &mut ProblemList,
) -> Result<Spanned<DeTable<'i>>, ScenarioError> {
    refuse_deep_nesting(file, text)?;
    let (root, errors) = DeTable::parse_recoverable(text);
    for error in errors {
        problems.add::<()>(error.span().unwrap_or(0..0), error.message());
    }
    Ok(root)
}

fn refuse_deep_nesting(file: &str, text: &str) -> Result<(), ScenarioError> {
    check_nesting(text).map_err(|error| {
        let span = error.offset..error.offset + 1;
        let diagnostic = Diagnostic::new(file, text.into(), span, error.to_string(), None);
        ScenarioError::Invalid { diagnostics: vec![diagnostic] }
    })
}

fn read(path: &Path) -> Result<(String, String), ScenarioError> {
    let file = path.display().to_string();
    match text::read(path) {
        Ok(text) => Ok((file, text)),
        Err(error) => Err(ScenarioError::Unreadable { path: file, cause: error.to_string() }),
    }
}

impl Source {
    /// Whether its text was made of images or of a Compose file. It then differs from the text of its file.
    pub fn is_imported(&self) -> bool {
        self.text.starts_with(imports::HEADER)
    }

    /// Reads the scenario again.
    ///
    /// # Errors
    /// If the scenario is invalid in this version of Seedbed.
    pub fn parse(&self) -> Result<Scenario, ScenarioError> {
        if self.is_imported() {
            let mut problems = ProblemList::default();
            let mut root = parse_toml(&self.file, &self.text, &mut problems)?;
            let variables = variables::take(root.get_mut(), &commands::folder_of(&self.file), &mut problems);
            let sources = SourceTexts::new(&self.file, &self.text);
            return Scenario::decode(self.clone(), root, sources, variables, problems);
        }
        Scenario::parse_row(&self.file, &self.text, &self.set, self.row.as_deref())
    }
}

/// The names of faults or workloads. An unnamed one gets its kind and its number among the unnamed of that kind,
/// counted from 1.
pub(crate) fn numbered<'a>(of: impl Iterator<Item = (Option<&'a str>, &'a str)>) -> Vec<String> {
    let mut kinds: Vec<&str> = Vec::new();
    of.map(|(name, kind)| {
        name.map(str::to_owned).unwrap_or_else(|| {
            kinds.push(kind);
            let number = kinds.iter().filter(|other| **other == kind).count();
            format!("{kind}-{number}")
        })
    })
    .collect()
}

/// Moves the first version of `cluster.program` to `cluster.protocol`, and returns the later versions. If both keys are
/// given, the one from `--set` wins. Its span lies beyond the first `file` bytes.
fn take_program(root: &mut DeTable<'_>, file: usize, problems: &mut ProblemList) -> Vec<String> {
    let Some(DeValue::Table(cluster)) = root.get_mut("cluster").map(Spanned::get_mut) else {
        return Vec::new();
    };
    let Some((key, program)) = cluster.remove_entry("program") else { return Vec::new() };
    let Some((program, later_versions)) = split_versions(program, problems) else { return Vec::new() };
    let span = program.span();
    let other = cluster.get("protocol").map(Spanned::span);
    match other {
        Some(other) if other.start >= file && span.start < file => return Vec::new(),
        Some(other) if span.start < file => {
            let help = "a cluster runs one or the other: leave one out";
            problems.add_with_help::<()>(other, "the cluster has a program, too", help);
        }
        _ => {}
    }
    cluster.insert(Spanned::new(key.span(), "protocol".into()), program);
    later_versions
}

/// Splits a list of program versions into the first one and the names of the others.
fn split_versions<'i>(
    program: Spanned<DeValue<'i>>,
    problems: &mut ProblemList,
) -> Option<(Spanned<DeValue<'i>>, Vec<String>)> {
    let DeValue::Array(versions) = program.get_ref() else { return Some((program, Vec::new())) };
    let name = |version: &Spanned<DeValue<'_>>| {
        let name = version.get_ref().as_str().unwrap_or_default();
        if registry::is_program(name) {
            return Some(name.to_owned());
        }
        let programs = registry::protocols().into_iter().map(|known| known.name);
        let programs: Vec<_> = programs.filter(|name| registry::is_program(name)).collect();
        problems.add_with_help(version.span(), format!("unknown program `{name}`"), suggest(name, programs))
    };
    let names: Vec<Option<String>> = versions.iter().map(name).collect();
    let mut names = names.into_iter().collect::<Option<Vec<_>>>()?;
    if names.is_empty() {
        return problems.add(program.span(), "the list of programs is empty");
    }
    let first = names.remove(0);
    Some((Spanned::new(program.span(), DeValue::String(first.into())), names))
}

/// The JSON schema of scenario files, for editors.
pub fn schema() -> serde_json::Value {
    let mut schema = schemars::schema_for!(File).to_value();
    schema["title"] = "Seedbed scenario".into();
    relax(&mut schema);
    for limit in LIMITS {
        limited(&mut schema, limit);
    }
    schema
}

/// Adds a field's limit to the schema. The limit also covers draws, which a schema cannot express beside a reference.
fn limited(schema: &mut serde_json::Value, limit: &Limit) {
    let (section, key) = limit.field.split_once('.').expect("a limit's field has the form section.key");
    let name = section[..1].to_uppercase() + &section[1..];
    let field = &mut schema["$defs"][name]["properties"][key];
    let about = field["description"].as_str().expect("a field with a limit has a description in the schema");
    field["description"] = format!("{about} At most {}.", limit.shown()).into();
    if let Ok(most) = limit.most.parse::<u64>() {
        field["maximum"] = most.into();
    }
}

/// Marks fields with defaults as optional, which their types alone do not imply.
fn relax(schema: &mut serde_json::Value) {
    let properties = schema.get("properties").cloned().unwrap_or_default();
    if let Some(required) = schema.get_mut("required").and_then(|required| required.as_array_mut()) {
        required.retain(|key| {
            let property = key.as_str().and_then(|key| properties.get(key));
            property.is_none_or(|property| property.get("default").is_none())
        });
    }
    let children = match schema {
        serde_json::Value::Object(fields) => fields.values_mut().collect::<Vec<_>>(),
        serde_json::Value::Array(items) => items.iter_mut().collect(),
        _ => return,
    };
    children.into_iter().for_each(relax);
}
