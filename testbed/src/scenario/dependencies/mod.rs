//! The key `use`, which gives a service the keys of a ready dependency.
//!
//! Each dependency is a scenario with one service of its own name. Its variables reach that service by this name.

use toml::de::DeTable;
use toml::{Table, Value};

use super::tree::{ensure_section, offer, sections, text};

const KEY: &str = "use";

/// A server that applications commonly rely on.
#[derive(Clone, Copy, Debug)]
#[non_exhaustive]
pub struct ReadyDependency {
    /// Its name in the key `use`.
    pub name: &'static str,
    /// Its scenario.
    pub text: &'static str,
    /// The programs that it runs.
    programs: &'static [&'static str],
}

impl ReadyDependency {
    /// Every one.
    pub const ALL: &[Self] = &[
        Self {
            name: "mariadb",
            text: include_str!("mariadb.toml"),
            programs: &["mariadb-install-db", "mariadbd"],
        },
        Self { name: "postgres", text: include_str!("postgres.toml"), programs: &["initdb", "postgres"] },
        Self { name: "redis", text: include_str!("redis.toml"), programs: &["redis-server"] },
    ];

    /// The command that installs a program, if a dependency runs that.
    pub fn installation_of(program: &str) -> Option<String> {
        let dependency = Self::ALL.iter().find(|it| it.programs.contains(&program))?;
        Some(dependency.tree()["cluster"]["install"].as_str()?.to_owned())
    }

    fn tree(&self) -> Table {
        self.text.parse().expect("a ready dependency should be valid TOML")
    }
}

/// Adds the keys that the scenario has left out. The decoder reports an unknown name.
pub(super) fn resolve(root: &mut DeTable<'_>) {
    let mut services = sections(root, "service");
    let mut taken_names = Vec::from_iter(services.iter().map(|(name, _)| name.clone()));
    let mut variables = Vec::new();
    for (name, service) in &mut services {
        let Some(ready) = ReadyDependency::ALL.iter().find(|it| text(service, KEY) == Some(it.name)) else {
            continue;
        };
        let span = service[KEY].span();
        let tree = ready.tree();
        let mut keys = entries(&tree["service"][ready.name]);
        let is_name_free =
            !taken_names.iter().any(|taken| taken == ready.name) && !service.contains_key("aliases");
        if is_name_free {
            taken_names.push(ready.name.to_owned());
            keys.insert("aliases".to_owned(), ready.name.into());
        }
        if is_name_free || name == ready.name {
            variables.push((entries(&tree["cluster"]["environment"]), span.clone()));
        } else {
            // Another service has the name, and so the port too.
            keys.remove("local-ports");
        }
        for (key, value) in keys {
            offer(service, &key, value, &span);
        }
    }
    for (variables, span) in variables {
        let environment =
            ensure_section(root, "cluster", &span).and_then(|it| ensure_section(it, "environment", &span));
        let Some(environment) = environment else { return };
        for (name, value) in variables {
            offer(environment, &name, value, &span);
        }
    }
}

fn entries(table: &Value) -> Table {
    table.as_table().cloned().expect("a ready dependency should have this table")
}
