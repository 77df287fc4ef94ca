//! Loads the images of a scenario, and turns their configurations into keys (`config.md` of the OCI's image-spec).
//!
//! An image gives the defaults of `entrypoint`, `command`, `environment`, `user`, `working-folder`, `stop-signal` and
//! `ready`. It also adds its own volumes.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use image::{ARCHITECTURE, Config, Image, ImageError};
use run::commands::Template;
use run::spec::SignalName;
use toml::de::{DeTable, DeValue};

use super::Importer;
use crate::images::{Archives, LoadError, cached};
use crate::scenario::decode::{Decode, OneOrMany, TomlValue, WithSpan};
use crate::scenario::diagnostic::Span;
use crate::scenario::tree::{ensure_section, offer, placed, section, sections, table, text, volume_paths};

type Text = WithSpan<String>;

/// The images of a scenario, by their digests.
pub(super) type Images = BTreeMap<String, Image>;

struct Library {
    archives: Archives,
    images: Images,
    /// Each name that was looked for in the archives.
    wanted: Vec<String>,
    missing: Vec<Text>,
}

impl Importer<'_> {
    pub(super) fn add_images(&mut self, root: &mut DeTable<'_>) -> Images {
        let Some(archives) = self.open_archives(root) else { return Images::new() };
        let mut library =
            Library { archives, images: Images::new(), wanted: Vec::new(), missing: Vec::new() };
        // The variables of all services come before those of an image.
        let shared = section(root, "cluster")
            .and_then(|cluster| section(cluster, "environment"))
            .cloned()
            .unwrap_or_default();
        for (name, service) in sections(root, "service") {
            if let Some((config, span)) = self.load(service, &mut library) {
                add_machine(service, &config, &shared, &span);
                self.add_process(service, &config, &span);
                self.add_health_check(&name, service, &config, &span);
            }
        }
        if let Some(test) = section(root, "test")
            && let Some((config, span)) = self.load(test, &mut library)
        {
            add_machine(test, &config, &shared, &span);
        }
        self.report_missing(&library);
        library.images
    }

    fn open_archives(&mut self, root: &mut DeTable<'_>) -> Option<Archives> {
        let given = root.remove("images").unwrap_or_else(|| placed(Vec::<String>::new(), &(0..0)));
        let paths = OneOrMany::decode(&given, self.problems)?.0;
        match Archives::open(&Vec::from_iter(paths.iter().map(|path| self.folder.join(&path.value)))) {
            Ok(archives) => Some(archives),
            Err(error) => self.problems.add(given.span(), error.to_string()),
        }
    }

    /// Gives a machine the digest of its image. Returns the configuration, and the place of the image's name.
    fn load(&mut self, machine: &mut DeTable<'_>, library: &mut Library) -> Option<(Config, Span)> {
        let name = Text::decode(machine.get("image")?, self.problems)?;
        if !machine.contains_key("digest") {
            library.wanted.push(name.value.clone());
            match library.archives.load(&name.value) {
                Ok(Some(digest)) => offer(machine, "digest", digest, &name.span),
                Ok(None) => library.missing.push(name.clone()),
                Err(LoadError::Image(ImageError::OtherPlatform { found, .. })) => {
                    let image = &name.value;
                    let help = format!(
                        "pull or build it with --platform linux/{ARCHITECTURE}, and then: docker save --output images.tar {image}"
                    );
                    return self.problems.add_with_help(
                        name.span,
                        format!("the image `{image}` is for {found}"),
                        help,
                    );
                }
                Err(error) => return self.problems.add(name.span, error.to_string()),
            }
        }
        let digest = Text::decode(machine.get("digest")?, self.problems)?;
        if !library.images.contains_key(&digest.value) {
            let image = match cached(&digest.value) {
                Ok(Some(image)) => Some(image),
                Ok(None) => self.problems.add_with_help(
                    digest.span,
                    "the cache lacks this image",
                    "add it with `seedbed images load FILE`",
                ),
                Err(error) => self.problems.add(digest.span, error.to_string()),
            };
            library.images.insert(digest.value.clone(), image?);
        }
        Some((library.images[&digest.value].config().clone(), name.span))
    }

    fn report_missing(&mut self, library: &Library) {
        let Some(first) = library.missing.iter().min_by_key(|name| name.span.start) else { return };
        let joined = |names: BTreeSet<&str>, separator| Vec::from_iter(names).join(separator);
        let missing = joined(library.missing.iter().map(|name| name.value.as_str()).collect(), ", ");
        let wanted = joined(library.wanted.iter().map(String::as_str).collect(), " ");
        let mut message = format!("no archive has {missing}");
        if let found @ [_, ..] = &library.archives.names()[..] {
            message += &format!("; found {}", found.join(", "));
        }
        let help = format!("run `docker save --output images.tar {wanted}`, and add --images images.tar");
        self.problems.add_with_help::<()>(first.span.clone(), message, help);
    }

    /// Makes `command` the whole command.
    fn add_process(&mut self, service: &mut DeTable<'_>, config: &Config, span: &Span) {
        let given = service.remove("entrypoint").and_then(|node| String::decode(&node, self.problems));
        // The image's command was meant for its own entry point.
        let usual_command = if given.is_some() { &[][..] } else { &config.command };
        let entrypoint = given.unwrap_or_else(|| Template::of_words(&config.entrypoint));
        offer(service, "command", Template::of_words(usual_command), span);
        if entrypoint.is_empty() && text(service, "command") == Some("") {
            self.problems.add_with_help::<()>(
                span.clone(),
                "the image has no command",
                "give the service a `command`",
            );
        }
        if entrypoint.is_empty() && text(service, "command").is_some_and(|command| command.starts_with('-')) {
            let help = "the image has no entry point, so begin the command with its program";
            self.problems.add_with_help::<()>(
                service["command"].span(),
                "the command begins with a flag",
                help,
            );
        }
        for (_, replica) in sections(service, "replica") {
            prepend(&entrypoint, replica.get_mut("command"));
        }
        prepend(&entrypoint, service.get_mut("command"));
        if let Some(signal) = &config.stop_signal {
            self.offer_stop_signal(service, signal, span);
        }
    }

    fn add_health_check(&self, name: &str, service: &mut DeTable<'_>, config: &Config, span: &Span) {
        let mut timings = self.health_timings.get(name).copied();
        let is_disabled = service.get("health-check").and_then(|it| it.get_ref().as_bool()) == Some(false);
        if let Some(words) = &config.health_check
            && !is_disabled
            && !service.contains_key("ready")
        {
            offer(service, "ready", table([("command", Template::of_words(words))]), span);
            timings.get_or_insert_default();
        }
        if let Some(timings) = timings {
            timings.or(&config.health_timings).offer(service, span);
        }
    }

    /// A signal may have the prefix `SIG`, or be a number of signal(7).
    pub(super) fn offer_stop_signal(&mut self, service: &mut DeTable<'_>, given: &str, span: &Span) {
        let capitals = given.to_uppercase();
        let mut name = match capitals.trim_start_matches("SIG") {
            "2" => "INT",
            "3" => "QUIT",
            "15" => "TERM",
            name => name,
        };
        if !service.contains_key("stop-signal") && SignalName::ALL.iter().all(|(known, _)| *known != name) {
            let what = format!("a graceful stop sends TERM, not {given}");
            self.warnings.push((what, "set the service's `stop-signal` to TERM, INT or QUIT"));
            name = "TERM";
        }
        offer(service, "stop-signal", name, span);
    }
}

/// Puts the entry point before each version of a command.
fn prepend(entrypoint: &str, command: Option<&mut TomlValue<'_>>) {
    match command.map(TomlValue::get_mut) {
        Some(DeValue::String(text)) => *text = format!("{entrypoint} {text}").trim().to_owned().into(),
        Some(DeValue::Array(versions)) => versions.iter_mut().for_each(|it| prepend(entrypoint, Some(it))),
        _ => {}
    }
}

/// Each value is a template.
pub(super) fn offer_variables<'a>(
    machine: &mut DeTable<'_>,
    variables: impl IntoIterator<Item = (&'a String, String)>,
    span: &Span,
) {
    let Some(environment) = ensure_section(machine, "environment", span) else { return };
    for (name, value) in variables {
        offer(environment, &Template::literal(name), value, span);
    }
}

fn add_machine(machine: &mut DeTable<'_>, config: &Config, shared_variables: &DeTable<'_>, span: &Span) {
    let variables =
        config.environment.iter().filter(|(name, _)| !shared_variables.contains_key(name.as_str()));
    offer_variables(machine, variables.map(|(name, value)| (name, Template::literal(value))), span);
    for (key, value) in [("user", &config.user), ("working-folder", &config.working_folder)] {
        if let Some(value) = value {
            offer(machine, key, value.as_str(), span);
        }
    }
    let mut paths = Vec::from_iter(config.volumes.iter().map(|path| Path::new("/").join(path)));
    paths.retain(|path| !volume_paths(machine).contains(&path.as_path()));
    offer(machine, "volumes", Vec::<String>::new(), span);
    if let Some(DeValue::Array(volumes)) = machine.get_mut("volumes").map(TomlValue::get_mut) {
        for path in paths {
            volumes.push(placed(table([("at", path.display().to_string())]), span));
        }
    }
}
