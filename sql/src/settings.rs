//! The settings of a session, with `SET` and `SHOW`. Their names are from PostgreSQL's manual, "Server Configuration".
//!
//! `SET` accepts the settings used by `pg_dump` and client libraries. It rejects values that would change the
//! database's behaviour, such as a time zone other than UTC.

use std::collections::BTreeMap;
use std::time::Duration;

use transaction::Isolation;

use crate::error::{Error, Result, SqlState, unsupported};
use crate::parser::ast::Name;
use crate::parser::{ISOLATION_LEVELS, missing};
use crate::value::{Type, Value};

/// The settings of a [`Session`](crate::Session).
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct Settings {
    /// The level of a transaction that names none.
    pub isolation: Isolation,
    /// How long a transaction may use the store. Garbage collection must keep old versions that long.
    pub timeout: Duration,
    /// The time from 1970 to the zero of the store's clock, for `now()`.
    pub clock_start: Duration,
    /// The memory for the sorted, grouped, written and returned rows of one statement.
    pub memory_bytes_max: usize,
    /// `SET enable_planner`. Without the planner, a query runs as it is written.
    pub has_planner: bool,
    /// `SET enable_indexscan`. Without it, each scan reads its whole table.
    pub uses_indexes: bool,
}

impl Default for Settings {
    fn default() -> Self {
        Self {
            isolation: Isolation::Serializable,
            timeout: Duration::from_secs(3600),
            clock_start: Duration::ZERO,
            memory_bytes_max: 512 << 20,
            has_planner: true,
            uses_indexes: true,
        }
    }
}

/// A setting that dumps and drivers send, and that changes nothing here.
struct Inert {
    name: &'static str,
    default: &'static str,
    /// The other values that mean the same. `None` allows any value.
    synonyms: Option<&'static [&'static str]>,
}

const fn fixed(name: &'static str, default: &'static str, synonyms: &'static [&'static str]) -> Inert {
    Inert { name, default, synonyms: Some(synonyms) }
}

const fn free(name: &'static str, default: &'static str) -> Inert {
    Inert { name, default, synonyms: None }
}

/// Drivers read these at the start. From version 14 on, `pgbench` would ask for `COPY … FREEZE`.
const REPORTED: &[Inert] = &[
    fixed("server_version", "13.0 (Seedbed)", &[]),
    fixed("server_encoding", "UTF8", &[]),
    fixed("client_encoding", "UTF8", &["utf-8", "unicode"]),
    fixed("DateStyle", "ISO, MDY", &["iso", "mdy", "iso,mdy"]),
    fixed("TimeZone", "UTC", &["etc/utc", "gmt", "0", "+00:00"]),
    fixed("integer_datetimes", "on", &[]),
    fixed("standard_conforming_strings", "on", &["true"]),
];

const UNREPORTED: &[Inert] = &[
    free("application_name", ""),
    free("bytea_output", "hex"),
    free("check_function_bodies", "on"),
    free("client_min_messages", "notice"),
    fixed("default_table_access_method", "heap", &[]),
    fixed("default_tablespace", "", &[]),
    fixed("default_transaction_read_only", "off", &["false"]),
    fixed("default_with_oids", "off", &["false"]),
    free("escape_string_warning", "on"),
    fixed("extra_float_digits", "1", &["2", "3"]),
    fixed("idle_in_transaction_session_timeout", "0", &[]),
    free("IntervalStyle", "postgres"),
    free("lock_timeout", "0"),
    fixed("max_identifier_length", "63", &[]),
    free("row_security", "on"),
    fixed("search_path", "public", &["", "$user, public", "public, pg_catalog", "pg_catalog, public"]),
    fixed("server_version_num", "130000", &[]),
    fixed("statement_timeout", "0", &[]),
    free("synchronous_commit", "on"),
    fixed("transaction_timeout", "0", &[]),
    free("xmloption", "content"),
];

/// The names and values that a server sends to each new client.
pub(crate) fn reported() -> impl Iterator<Item = (&'static str, &'static str)> {
    REPORTED.iter().map(|setting| (setting.name, setting.default))
}

fn inert(name: &Name) -> Result<&'static Inert> {
    let found = REPORTED.iter().chain(UNREPORTED).find(|it| it.name.eq_ignore_ascii_case(&name.text));
    found.ok_or_else(|| missing::SETTINGS.error(name))
}

pub(crate) fn level_name(isolation: Isolation) -> &'static str {
    let level = ISOLATION_LEVELS.iter().find(|(_, level)| *level == isolation);
    level.expect("each level has a name").0
}

/// The settings of a session, as `SET` has left them.
pub(crate) struct SessionSettings {
    pub(crate) current: Settings,
    initial: Settings,
    /// The values of the inert settings that allow any.
    texts: BTreeMap<&'static str, String>,
}

impl SessionSettings {
    pub(crate) fn new(initial: Settings) -> Self {
        Self { current: initial.clone(), initial, texts: BTreeMap::new() }
    }

    /// Without a value, the setting gets its first one again.
    pub(crate) fn set(&mut self, name: &Name, value: Option<&Name>) -> Result<()> {
        let Self { current, initial, texts } = self;
        match name.text.as_str() {
            "enable_planner" => current.has_planner = value.map_or(Ok(initial.has_planner), switch)?,
            "enable_indexscan" => current.uses_indexes = value.map_or(Ok(initial.uses_indexes), switch)?,
            "default_transaction_isolation" => {
                current.isolation = value.map_or(Ok(initial.isolation), level)?
            }
            _ => {
                let setting = inert(name)?;
                let text = value.map_or(setting.default, |value| &value.text);
                let is_given = |known: &&str| known.eq_ignore_ascii_case(text);
                match setting.synonyms {
                    None => drop(texts.insert(setting.name, text.to_owned())),
                    Some(synonyms) if is_given(&setting.default) || synonyms.iter().any(is_given) => {}
                    Some(_) => return Err(other_value(setting).at(name.place)),
                }
            }
        }
        Ok(())
    }

    pub(crate) fn show(&self, name: &Name) -> Result<&str> {
        Ok(match name.text.as_str() {
            "enable_planner" => on_or_off(self.current.has_planner),
            "enable_indexscan" => on_or_off(self.current.uses_indexes),
            "default_transaction_isolation" => level_name(self.current.isolation),
            _ => {
                let setting = inert(name)?;
                self.texts.get(setting.name).map_or(setting.default, String::as_str)
            }
        })
    }
}

pub(crate) fn on_or_off(is_on: bool) -> &'static str {
    if is_on { "on" } else { "off" }
}

fn other_value(Inert { name, default, .. }: &Inert) -> Error {
    unsupported(format_args!("a {name} other than '{default}'"))
}

fn switch(value: &Name) -> Result<bool> {
    let truth =
        Value::from(value.text.as_str()).cast(Type::Boolean).map_err(|error| error.at(value.place))?;
    Ok(truth == Value::Boolean(true))
}

fn level(value: &Name) -> Result<Isolation> {
    match ISOLATION_LEVELS.iter().find(|(name, _)| name.eq_ignore_ascii_case(&value.text)) {
        Some((_, level)) => Ok(*level),
        None => Err(SqlState::InvalidParameterValue.error("this is no isolation level").at(value.place)),
    }
}
