//! The extended protocol. `Parse` makes a prepared statement, `Bind` a *portal* with its parameters, and `Execute` runs that.
//!
//! A prepared statement keeps only its text and types. Each execution plans it again, so no plan is ever stale.

use std::collections::BTreeMap;
use std::rc::Rc;

use pgwire::messages::PgWireFrontendMessage as Request;
use pgwire::messages::data::{NoData, ParameterDescription};
use pgwire::messages::extendedquery::{
    Bind, BindComplete, CloseComplete, Describe, Parse, ParseComplete, PortalSuspended,
};

use super::values::{Formats, decode, has_offset, oid_and_size, type_of, utf8};
use super::{Connection, Phase, Started};
use crate::binder::Parameters;
use crate::error::{Error, Result, SqlState};
use crate::limits::{PORTALS_MAX, PREPARED_BYTES_MAX};
use crate::outcome::{Outcome, ResultColumn};
use crate::parser;
use crate::session::Status;
use crate::value::{Type, Value};

/// `None` names the unnamed statement or portal, which the next one replaces.
type Name = Option<String>;

struct PreparedStatement {
    text: String,
    /// The type id of each parameter.
    oids: Vec<u32>,
    types: Vec<Option<Type>>,
    /// The types that the client chose.
    declared: Vec<Option<Type>>,
    columns: Vec<ResultColumn>,
    /// Its share of [`PREPARED_BYTES_MAX`].
    bytes: usize,
}

struct Portal {
    statement: Rc<PreparedStatement>,
    parameters: Vec<Value>,
    formats: Formats,
    /// The result and its unsent rows, once the statement has run.
    result: Option<(Outcome, std::vec::IntoIter<Vec<Value>>)>,
}

#[derive(Default)]
pub(super) struct Prepared {
    statements: BTreeMap<Name, Rc<PreparedStatement>>,
    bytes: usize,
    portals: BTreeMap<Name, Portal>,
}

impl Prepared {
    /// Removes one statement, or all.
    pub(super) fn deallocate(&mut self, name: Option<&str>) {
        match name {
            Some(name) => self.close(&Some(name.to_owned())),
            None => (self.statements, self.bytes) = Default::default(),
        }
    }

    fn close(&mut self, name: &Name) {
        self.bytes -= self.statements.remove(name).map_or(0, |statement| statement.bytes);
    }

    /// A portal lasts as long as its transaction.
    pub(super) fn close_portals_if(&mut self, status: Status) {
        if status != Status::InTransaction {
            self.portals.clear();
        }
    }

    fn statement(&self, name: &Name) -> Result<Rc<PreparedStatement>> {
        let missing = || SqlState::InvalidSqlStatementName.error("the prepared statement does not exist");
        self.statements.get(name).cloned().ok_or_else(missing)
    }
}

fn missing_portal() -> Error {
    SqlState::InvalidCursorName.error("the portal does not exist")
}

impl Connection {
    pub(super) async fn extended(&mut self, request: Request) -> Phase {
        let handled = match request {
            Request::Parse(parse) => match self.parse(&parse).await {
                Err(error) => return self.fail(&error, Some((0, &parse.query)), false),
                parsed => parsed,
            },
            Request::Bind(bind) => self.bind(bind),
            Request::Describe(describe) => self.describe(&describe),
            Request::Execute(execute) => match self.prepared.portals.remove(&execute.name) {
                Some(mut portal) => {
                    let fetched = self.fetch(&mut portal, execute.max_rows).await;
                    let phase =
                        fetched.unwrap_or_else(|it| self.fail(&it, Some((0, &portal.statement.text)), false));
                    self.prepared.portals.insert(execute.name, portal);
                    return phase;
                }
                None => Err(missing_portal()),
            },
            Request::Close(close) => {
                match close.target_type {
                    b'S' => self.prepared.close(&close.name),
                    _ => drop(self.prepared.portals.remove(&close.name)),
                }
                self.output.send(CloseComplete::new());
                Ok(())
            }
            // The output is sent before each read, so `Flush` has nothing to do.
            _ => Ok(()),
        };
        handled.map_or_else(|error| self.fail(&error, None, false), |()| Phase::Ready)
    }

    async fn parse(&mut self, Parse { name, query, type_oids, .. }: &Parse) -> Result<()> {
        if name.is_some() && self.prepared.statements.contains_key(name) {
            return Err(SqlState::DuplicatePreparedStatement.error("a prepared statement has this name"));
        }
        self.prepared.close(name);
        let declared = type_oids.iter().map(|oid| type_of(*oid)).collect::<Result<Vec<_>>>()?;
        let (types, columns) = self.session.describe(parser::statement(query)?, declared.clone()).await?;
        let oid = |(at, of): (usize, Option<Type>)| match declared.get(at) {
            Some(Some(_)) => type_oids[at],
            _ => oid_and_size(of.unwrap_or(Type::Text)).0,
        };
        let oids = Vec::from_iter(types.iter().copied().enumerate().map(oid));
        let bytes =
            query.len() + name.as_ref().map_or(0, String::len) + 6 * oids.len() + 128 * (2 + columns.len());
        if self.prepared.bytes + bytes > PREPARED_BYTES_MAX {
            return Err(SqlState::ProgramLimitExceeded
                .error("the connection has too many prepared statements; close some"));
        }
        self.prepared.bytes += bytes;
        let statement = PreparedStatement { text: query.clone(), oids, types, declared, columns, bytes };
        self.prepared.statements.insert(name.clone(), Rc::new(statement));
        self.output.send(ParseComplete::new());
        Ok(())
    }

    fn bind(&mut self, bind: Bind) -> Result<()> {
        let statement = self.prepared.statement(&bind.statement_name)?;
        let (given, wanted) = (bind.parameters.len(), statement.oids.len());
        if given != wanted {
            let message = format_args!("the statement has {wanted} parameters, but {given} are given");
            return Err(SqlState::ProtocolViolation.error(message));
        }
        self.prepared.portals.remove(&bind.portal_name);
        if self.prepared.portals.len() >= PORTALS_MAX {
            return Err(
                SqlState::ProgramLimitExceeded.error("the transaction has too many portals; close some")
            );
        }
        let formats = Formats::new(bind.parameter_format_codes, given)?;
        let is_open = |at: usize| {
            statement.types[at] == Some(Type::Timestamp)
                && statement.declared.get(at).is_none_or(Option::is_none)
        };
        let parameter = |at: usize| match &bind.parameters[at] {
            // The binder decides whether the offset counts, as it does for a string.
            Some(bytes) if is_open(at) && !formats.is_binary(at) && has_offset(bytes) => {
                utf8(bytes).map(Value::from)
            }
            Some(bytes) => decode(bytes, statement.oids[at], formats.is_binary(at)),
            None => Ok(Value::Null),
        };
        let parameters = (0..given).map(parameter).collect::<Result<_>>()?;
        let formats = Formats::new(bind.result_column_format_codes, statement.columns.len())?;
        self.prepared
            .portals
            .insert(bind.portal_name, Portal { statement, parameters, formats, result: None });
        self.output.send(BindComplete::new());
        Ok(())
    }

    fn describe(&mut self, describe: &Describe) -> Result<()> {
        let (statement, formats) = if describe.target_type == b'S' {
            let statement = self.prepared.statement(&describe.name)?;
            self.output.send(ParameterDescription::new(statement.oids.clone()));
            (statement, &Formats::default())
        } else {
            let portal = self.prepared.portals.get(&describe.name).ok_or_else(missing_portal)?;
            (Rc::clone(&portal.statement), &portal.formats)
        };
        match &statement.columns[..] {
            [] => self.output.send(NoData::new()),
            columns => self.output.columns(columns, formats),
        }
        Ok(())
    }

    /// Sends up to `rows_max` rows, or all if that is 0. The first call runs the whole statement.
    async fn fetch(&mut self, portal: &mut Portal, rows_max: i32) -> Result<Phase> {
        let parameters = Parameters::Values { values: &portal.parameters, types: &portal.statement.types };
        let (outcome, rows) = match &mut portal.result {
            Some(result) => result,
            unset => match self.execute(&portal.statement.text, parameters).await? {
                Started::Copy(copy) => return Ok(Phase::Copying(copy, None)),
                Started::Done(mut outcome) => {
                    check_columns(&outcome, &portal.statement.columns)?;
                    let rows = std::mem::take(&mut outcome.rows).into_iter();
                    unset.insert((outcome, rows))
                }
            },
        };
        let count = usize::try_from(rows_max).ok().filter(|count| *count > 0).unwrap_or(usize::MAX);
        rows.by_ref().take(count).for_each(|row| self.output.row(&row, &portal.formats));
        if rows.len() > 0 {
            self.output.send(PortalSuspended::new())
        } else {
            self.output.complete(outcome)
        }
        Ok(Phase::Ready)
    }
}

/// A change of the schema may have changed the columns that the client was told of.
fn check_columns(outcome: &Outcome, described: &[ResultColumn]) -> Result<()> {
    if outcome.columns == described {
        return Ok(());
    }
    Err(SqlState::FeatureNotSupported.error("the statement's columns have changed; prepare it again"))
}
