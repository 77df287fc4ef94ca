//! The keys of a scenario whose clients speak PostgreSQL's protocol: their checks, and the spec that they give.

use rand::Rng;

use super::calls;
use super::commands::Client;
use super::decode::WithSpan;
use super::diagnostic::{ProblemList, Span};
use super::sections::{Cluster, File};
use crate::plan::{self, Drawable};
use crate::registry;
use crate::spec::SqlSpec;

/// The values of `transactions.isolation`. A store has no level below snapshot isolation.
#[derive(Clone, Copy, Debug, PartialEq, PartialOrd)]
pub(crate) enum Isolation {
    ReadCommitted,
    Store(plan::Isolation),
}

impl Isolation {
    pub(super) const ALL: [(&str, Self); 3] = {
        let [(first, snapshot), (second, serializable)] = plan::Isolation::ALL;
        [
            ("read-committed", Self::ReadCommitted),
            (first, Self::Store(snapshot)),
            (second, Self::Store(serializable)),
        ]
    };

    pub(crate) fn of_store(self) -> plan::Isolation {
        if let Self::Store(level) = self { level } else { plan::Isolation::Snapshot }
    }

    /// The history check that this level promises to pass.
    pub(crate) fn promises(self) -> &'static str {
        if let Self::Store(level) = self { level.promises() } else { "read-committed" }
    }
}

impl Drawable for Isolation {
    fn between(min: Self, max: Self, rng: &mut impl Rng) -> Self {
        if rng.random_bool(0.5) { min } else { max }
    }
}

/// The table `cluster.client`, if its clients speak PostgreSQL's protocol.
pub(crate) fn client(cluster: &Cluster) -> Option<&WithSpan<Client>> {
    cluster.client.as_ref().filter(|client| client.value.speaks.text == "postgres")
}

pub(crate) fn spec(cluster: &Cluster, isolation: Option<Isolation>) -> Option<SqlSpec> {
    let Client { user, database, .. } = &client(cluster)?.value;
    let name =
        |given: &Option<WithSpan<String>>| given.as_ref().map_or("postgres", |it| &it.value).to_owned();
    let mut spec = SqlSpec::new(name(user), name(database));
    spec.is_read_committed = isolation == Some(Isolation::ReadCommitted);
    Some(spec)
}

pub(super) fn check(file: &File, problems: &mut ProblemList) {
    let mut refuse = |span: &Span, message: &str, help: &str| {
        _ = problems.add_with_help::<()>(span.clone(), message, help)
    };
    match client(&file.cluster) {
        Some(client) => check_with_sql(file, client, &mut refuse),
        None => check_without_sql(file, &mut refuse),
    }
}

fn check_without_sql(file: &File, refuse: &mut dyn FnMut(&Span, &str, &str)) {
    let help = "add client = { speaks = \"postgres\" } to [cluster]";
    let kinds = file.workloads.iter().map(|workload| &workload.value.kind);
    for kind in kinds.filter(|kind| SqlSpec::owns(kind.value.text)) {
        refuse(&kind.span, &format!("`{}` is a workload of SQL", kind.value.text), help);
    }
    let isolation = file.transactions.as_ref().map(|given| &given.value.isolation);
    if let Some(isolation) = isolation.filter(|given| given.value.min() == Isolation::ReadCommitted)
        && !calls::has_own_model(file)
    {
        refuse(
            &isolation.span,
            "only SQL clients can ask for `read-committed`",
            "choose `snapshot`, or SQL clients",
        );
    }
    for name in file.cluster.client.iter().flat_map(|it| [&it.value.user, &it.value.database]).flatten() {
        refuse(&name.span, "this applies only to PostgreSQL's protocol", "leave it out");
    }
}

fn check_with_sql(file: &File, client: &WithSpan<Client>, refuse: &mut dyn FnMut(&Span, &str, &str)) {
    let (given, is_built_in) = (&client.value, file.first_command().is_none());
    if let Some(why) = registry::why_no_sql(file.cluster.protocol.text) {
        refuse(&client.span, why, "leave out `client`, or give a `command` that serves SQL");
    }
    if is_built_in && (given.port.is_some() || given.command.is_some() || given.get.is_some()) {
        refuse(
            &client.span,
            "the built-in servers need only `speaks`",
            "leave out the other keys, or add `cluster.command`",
        );
    }
    match &file.transactions {
        None => refuse(&client.span, "SQL clients run transactions", "add a table [transactions]"),
        Some(store) => {
            if let Some(every) = &store.value.move_every {
                let help = "give `balance-every` and `split-above`, or a table [placement]";
                refuse(&every.span, "random moves know only the keys of the other workloads", help);
            }
        }
    }
    let (clients, workloads) = (usize::from(file.cluster.clients.value.min()), file.workloads.len());
    for (index, WithSpan { value: workload, span }) in file.workloads.iter().enumerate() {
        let kind = workload.kind.value.text;
        if !SqlSpec::runs(kind) {
            let names = registry::WORKLOADS.iter().map(|known| known.name);
            let kinds = Vec::from_iter(names.filter(|name| SqlSpec::runs(name))).join(", ");
            refuse(span, &format!("SQL clients do not run `{kind}`"), &format!("their kinds are {kinds}"));
        }
        if workload.keys.value.max() > SqlSpec::KEYS_MAX {
            let message = format!("a workload of SQL has at most {} keys", SqlSpec::KEYS_MAX);
            refuse(&workload.keys.span, &message, "lower it");
        }
        // Clients take the workloads in turn.
        let needed = index + 1 + (SqlSpec::HERMITAGE_CLIENTS - 1) * workloads;
        if kind == SqlSpec::HERMITAGE && clients < needed {
            refuse(
                span,
                "Hermitage's cases need three clients",
                &format!("raise `cluster.clients` to {needed}"),
            );
        }
    }
}
