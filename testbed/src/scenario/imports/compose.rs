//! Translates the services of a Compose file into tables `[service.NAME]`.

use std::collections::BTreeMap;
use std::env;
use std::path::{Path, PathBuf};

use checker::formats::text;
use compose::{Condition, HealthCheck, Hook, Located, Mount, MountSource, Project, Restart, Service};
use run::commands::Template;
use toml::de::{DeArray, DeTable, DeValue};
use toml::{Spanned, Table, Value};

use super::health::Timings;
use super::images::offer_variables;
use super::withholding::Withholder;
use super::{Importer, is_compose};
use crate::scenario::decode::{Decode, OneOrMany, WithSpan};
use crate::scenario::diagnostic::{SourceTexts, Span};
use crate::scenario::services::{REPLICAS_MAX, refuse_name};
use crate::scenario::tree::{ensure_section, offer, placed, table};
use crate::units::format_duration;

/// A label or an annotation with one of these names lists the kinds of faults that spare a service.
const SPARING_LABELS: [&str; 2] = ["com.antithesis.exclude_from_faults", "com.antithesis.exclude.faults"];

struct ComposeFile {
    project: Project,
    /// The position of its first byte among the scenario's texts.
    start: usize,
    /// The path from the scenario's folder to its own.
    folder: PathBuf,
    /// Our name of each service.
    names: BTreeMap<String, String>,
}

impl Importer<'_> {
    pub(super) fn add_compose(&mut self, root: &mut DeTable<'_>, sources: &mut SourceTexts) -> Option<()> {
        let file = if is_compose(sources.file()) {
            let file = self.read_compose(sources.text(), 0, Path::new(""))?;
            offer(root, "name", file.project.name.as_str(), &(0..0));
            ensure_section(root, "swarm", &(0..0));
            file
        } else {
            let given = WithSpan::<String>::decode(&root.remove("compose")?, self.problems)?;
            let path = Path::new(sources.file()).with_file_name(&given.value);
            let content = text::read(&path).map(Some).unwrap_or_else(|error| {
                let message = format!("{}: {error}", path.display());
                self.problems.add_with_help(given.span, message, "the path starts at the scenario's folder")
            })?;
            let start = sources.add(&path.display().to_string(), &content);
            self.read_compose(&content, start, Path::new(&given.value).parent()?)?
        };
        let saved = root.remove("save-variables").and_then(|list| OneOrMany::decode(&list, self.problems));
        let saved = saved.into_iter().flat_map(|list| list.0).map(|name| name.value);
        let mut withholder = Withholder::new(&self.folder, &file.folder, saved.collect());
        let services = ensure_section(root, "service", &(file.start..file.start))?;
        let builds_any = file.project.services.iter().any(|service| service.is_built);
        for service in &file.project.services {
            let name = &file.names[&service.name.value];
            let span = file.span(&service.name);
            if *name != service.name.value {
                let what = format!("the service `{}` is called `{name}` here", service.name.value);
                self.warnings.push((what, "programs still reach it by its own name"));
            }
            // The span of a name decides its nodes, so an override must not change it.
            let given = services.remove(name.as_str()).unwrap_or_else(|| placed(Table::new(), &span));
            services.insert(Spanned::new(span.clone(), name.clone().into()), given);
            let keys = ensure_section(services, name, &span)?;
            if builds_any && !service.is_built && !keys.contains_key("dependency") {
                self.unbuilt_services.push(name.clone());
            }
            file.add_process(service, keys, &mut withholder);
            file.add_machine(service, keys);
            file.add_lifecycle(service, keys, &mut withholder);
            if let Some(Located { value: check, .. }) = &service.health_check {
                let &HealthCheck { interval, given_timeout: timeout, start_period, retries, .. } = check;
                self.health_timings
                    .insert(name.clone(), Timings { interval, timeout, start_period, retries });
            }
            for insertion in &service.other_insertions {
                withholder.expose(insertion);
            }
            if let Some(signal) = &service.stop_signal {
                self.offer_stop_signal(keys, &signal.value, &file.span(signal));
            }
        }
        for name in withholder.exposed {
            let what = format!("replays and reports will hold the value of `{name}`");
            self.warnings.push((what, "use it only in `environment`, or list it in `save-variables`"));
        }
        self.variables = withholder.variables;
        Some(())
    }

    fn read_compose(&mut self, content: &str, start: usize, folder: &Path) -> Option<ComposeFile> {
        let absolute = self.folder.join(folder);
        let absolute = absolute.canonicalize().unwrap_or(absolute);
        match compose::read(content, &absolute, &|name| env::var(name).ok()) {
            // Further work would be in vain, and would take long.
            Ok(project) if project.services.len() > REPLICAS_MAX as usize => {
                let span = &project.services[REPLICAS_MAX as usize].name.span;
                let message = format!("a run has at most {REPLICAS_MAX} services");
                self.problems.add_with_help(
                    start + span.start..start + span.end,
                    message,
                    "choose some with `profiles`",
                )
            }
            Ok(project) => {
                self.warnings.extend(project.warnings.iter().map(|it| (it.message.clone(), it.help)));
                Some(ComposeFile { names: names_of(&project), project, start, folder: folder.to_owned() })
            }
            Err(problems) => {
                for problem in problems {
                    let span = start + problem.span.start..start + problem.span.end;
                    self.problems.add_with_help::<()>(span, problem.message, problem.help);
                }
                None
            }
        }
    }
}

/// Compose allows names that mean something else in a scenario, such as `test` or `n1`.
fn names_of(project: &Project) -> BTreeMap<String, String> {
    let given = Vec::from_iter(project.services.iter().map(|service| service.name.value.as_str()));
    let mut names = BTreeMap::new();
    for name in &given {
        let mut own = name.to_lowercase().replace('.', "-");
        if refuse_name(&own, &given).is_some() {
            own.insert_str(0, "service-");
        }
        while own != *name && (given.contains(&own.as_str()) || names.values().any(|taken| *taken == own)) {
            own.push('_');
        }
        names.insert((*name).to_owned(), own);
    }
    names
}

impl ComposeFile {
    fn span<T>(&self, located: &Located<T>) -> Span {
        self.start + located.span.start..self.start + located.span.end
    }

    /// Offers the key of a value that the file may lack.
    fn offer<T, V: Into<Value>>(
        &self,
        keys: &mut DeTable<'_>,
        key: &str,
        given: Option<&Located<T>>,
        convert: impl Fn(&T) -> V,
    ) {
        if let Some(given) = given {
            offer(keys, key, convert(&given.value), &self.span(given));
        }
    }

    /// Offers a list, each of whose items keeps its own span.
    fn offer_list<'a, T: 'a, V: Into<Value>>(
        &self,
        keys: &mut DeTable<'_>,
        key: &'static str,
        given: impl IntoIterator<Item = &'a Located<T>>,
        convert: impl Fn(&T) -> V,
    ) {
        self.offer_items(keys, key, given, |item| convert(&item.value));
    }

    fn offer_items<'a, T: 'a, V: Into<Value>>(
        &self,
        keys: &mut DeTable<'_>,
        key: &'static str,
        given: impl IntoIterator<Item = &'a Located<T>>,
        mut convert: impl FnMut(&Located<T>) -> V,
    ) {
        let items = DeArray::from_iter(given.into_iter().map(|item| placed(convert(item), &self.span(item))));
        if let Some(span) = items.first().map(Spanned::span) {
            keys.entry(Spanned::new(span.clone(), key.into()))
                .or_insert(Spanned::new(span, DeValue::Array(items)));
        }
    }

    fn add_process(&self, service: &Service, keys: &mut DeTable<'_>, withholder: &mut Withholder) {
        self.offer(keys, "image", Some(&service.image), String::clone);
        for (key, given) in [("entrypoint", &service.entrypoint), ("command", &service.command)] {
            if let Some(words) = given {
                offer(keys, key, withholder.command(&words.value, &words.insertions), &self.span(words));
            }
        }
        self.offer(keys, "user", service.user.as_ref(), String::clone);
        self.offer(keys, "working-folder", service.working_folder.as_ref(), String::clone);
        self.offer_list(keys, "groups", &service.groups, String::clone);
        self.offer_items(keys, "post-start", &service.post_start, |given| hook(given, withholder));
        let variables = service.environment.iter();
        let variables = variables
            .map(|(name, value)| (name, withholder.text(value, &service.environment_insertions[name])));
        offer_variables(keys, variables, &self.span(&service.name));
        for file in &service.copied_files {
            let span = &self.span(file);
            let Some(files) = ensure_section(keys, "files", span) else { return };
            let content = withholder.text(&file.value.content, &file.insertions);
            offer(files, &Template::literal(&file.value.target), content, span);
        }
    }

    fn add_machine(&self, service: &Service, keys: &mut DeTable<'_>) {
        self.offer(keys, "replicas", service.replicas.as_ref(), |count| i64::from(*count));
        self.offer(keys, "hostname", service.hostname.as_ref(), String::clone);
        self.offer(keys, "network-of", service.network_of.as_ref(), |name| self.names[name].clone());
        self.offer(keys, "address", service.address.as_ref(), ToString::to_string);
        self.offer_list(keys, "aliases", &self.aliases(service), String::clone);
        let span = &self.span(&service.name);
        for (key, is_set) in [
            ("read-only", service.is_read_only),
            ("init", service.has_init),
            ("stdin-open", service.is_stdin_open),
        ] {
            if is_set {
                offer(keys, key, true, span);
            }
        }
        if let Some(bytes) = service.memory_limit {
            offer(keys, "memory-limit", format!("{bytes}B"), span);
        }
        if let Some(cores) = service.cpu_limit {
            offer(keys, "cpu-limit", cores, span);
        }
        if let Some(first) = service.extra_hosts.first() {
            let mut hosts = BTreeMap::<String, Vec<String>>::new();
            for (name, address) in service.extra_hosts.iter().map(|host| &host.value) {
                hosts.entry(name.clone()).or_default().push(address.to_string());
            }
            let hosts = hosts.into_iter().map(|(name, addresses)| (name, addresses.into()));
            offer(keys, "extra-hosts", Table::from_iter(hosts), &self.span(first));
        }
        self.offer_list(keys, "volumes", &service.mounts, |mount| self.volume(mount));
        let label = SPARING_LABELS.iter().find_map(|name| service.labels.get(*name));
        self.offer(keys, "spared", label, |kinds| spared(kinds));
    }

    /// Docker's DNS knows each name of a container, also with the name of a network after it (`ResolveName` in Moby's
    /// `daemon/libnetwork/sandbox.go`).
    fn aliases(&self, service: &Service) -> Vec<Located<String>> {
        let renamed = |name: &Located<String>, value| {
            let mut other = name.clone();
            other.value = value;
            other
        };
        let mut names = [&service.aliases[..], std::slice::from_ref(&service.name)].concat();
        if !service.has_container_name {
            names
                .push(renamed(&service.name, format!("{}-{}-{{id}}", self.project.name, service.name.value)));
        }
        let all = || names.iter().chain(&service.hostname);
        let in_network = |network| all().map(move |name| renamed(name, format!("{}.{network}", name.value)));
        names.iter().cloned().chain(service.networks.iter().flat_map(in_network)).collect()
    }

    fn add_lifecycle(&self, service: &Service, keys: &mut DeTable<'_>, withholder: &mut Withholder) {
        let span = &self.span(&service.name);
        for (key, is_for_start) in [("after", false), ("after-start", true)] {
            let awaited =
                service.dependencies.iter().filter(|it| (it.condition == Condition::Started) == is_for_start);
            self.offer_list(keys, key, awaited.map(|it| &it.service), |name| {
                self.names.get(name).unwrap_or(name).clone()
            });
        }
        let mut dependencies = self.project.services.iter().flat_map(|other| &other.dependencies);
        if dependencies
            .any(|it| it.service.value == service.name.value && it.condition == Condition::Completed)
        {
            offer(keys, "ready", table([("exit", true)]), span);
        }
        if let Some(check) = &service.health_check {
            let span = &self.span(check);
            if check.value.is_disabled {
                offer(keys, "health-check", false, span);
            } else if let Some(words) = &check.value.command {
                let command = withholder.command(words, &check.insertions);
                offer(keys, "ready", table([("command", command)]), span);
            }
        }
        // Compose has no way to say that a container must stay up.
        offer(keys, "exits", true, span);
        match service.restart {
            Restart::Always => offer(keys, "restart", "always", span),
            Restart::OnFailure => offer(keys, "restart", "on-failure", span),
            _ => {}
        }
        if let Some(timeout) = service.stop_timeout {
            offer(keys, "stop-timeout", format_duration(timeout), span);
        }
    }

    fn volume(&self, mount: &Mount) -> Value {
        let source: Option<(_, Value)> = match &mount.source {
            MountSource::Volume(name) => Some(("name", name.as_str().into())),
            MountSource::Host(path) => Some(("host", self.folder.join(path).display().to_string().into())),
            MountSource::Memory => Some(("memory", true.into())),
            _ => None,
        };
        table(
            [("at", mount.target.as_str().into()), ("read-only", mount.is_read_only.into())]
                .into_iter()
                .chain(source),
        )
    }
}

fn hook(Located { value: hook, insertions, .. }: &Located<Hook>, withholder: &mut Withholder) -> Value {
    let user = hook.user.clone().map(|user| ("user", user));
    table([("command", withholder.command(&hook.command, insertions))].into_iter().chain(user))
}

/// Antithesis's kinds are `network`, `kill`, `stop` and `pause`. Any of the last three spares the whole machine.
fn spared(kinds: &str) -> Value {
    let kinds = Vec::from_iter(kinds.split(',').map(str::trim).filter(|kind| !kind.is_empty()));
    match kinds[..] {
        [] | ["false"] => false.into(),
        ["network"] => "network".into(),
        _ if kinds.iter().any(|kind| ["network", "true", "all"].contains(kind)) => true.into(),
        _ => "machine".into(),
    }
}
