//! PostgreSQL's protocol, version 3.0 (its manual, "Frontend/Backend Protocol"). `pgwire` encodes the messages.
//!
//! A [`Connection`] has no socket: its owner passes bytes in and out. This file has the flow of messages.
//! `extended.rs` has prepared statements, and `copy.rs` the rows of `COPY`.
//!
//! A client cannot cancel a statement. In `psql`, `\d` fails because there is no `pg_catalog`.

mod client;
mod copy;
mod extended;
mod input;
mod output;
mod values;

use contract::{BoxedFuture, boxed};
use pgwire::messages::copy::CopyInResponse;
use pgwire::messages::response::{GssEncResponse, SslResponse};
use pgwire::messages::startup::{Authentication, NegotiateProtocolVersion, ParameterStatus, Startup};
use pgwire::messages::{PgWireFrontendMessage as Request, SslNegotiationMetaMessage as Encryption};

pub use self::client::Client;
use self::copy::CopyIn;
use self::extended::Prepared;
use self::input::Input;
use self::output::Output;
use crate::binder::Parameters;
use crate::error::{Error, Result, SqlState, unsupported};
use crate::outcome::{Command, Outcome};
use crate::parser::ast::Statement;
use crate::parser::{self, Script};
use crate::session::Session;
use crate::settings;

/// What the owner of a [`Connection`] does after it has sent the output.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Next {
    /// Passes more bytes to [`Connection::receive`].
    Read,
    /// Calls [`Connection::advance`] again.
    Advance,
    /// Closes the socket.
    Close,
}

/// The rest of a `Query` message.
struct SimpleQuery {
    script: Script,
    /// The characters before the next statement. An error's position counts from the start of the message.
    characters: usize,
}

#[derive(Default)]
enum Phase {
    #[default]
    Ready,
    /// The output may be sent between the statements of a query, so it holds at most one large result.
    Simple(SimpleQuery),
    /// The query is `None` if `Execute` began the copy.
    Copying(CopyIn, Option<SimpleQuery>),
    /// After an error in the extended protocol, all messages before `Sync` are discarded.
    Discarding,
}

/// The server's side of one client's connection.
pub struct Connection {
    session: Session,
    input: Input,
    output: Output,
    phase: Phase,
    prepared: Prepared,
}

impl Connection {
    /// A connection that has received nothing. It accepts any user and database, without a password.
    pub fn new(session: Session) -> Self {
        let (input, output, phase, prepared) = Default::default();
        Self { session, input, output, phase, prepared }
    }

    /// The whole answer to a client that the server has no room for.
    pub fn refusal() -> Vec<u8> {
        let mut output = Output::default();
        output.fatal(&SqlState::TooManyConnections.error("the server has too many clients"));
        output.take()
    }

    /// Adds bytes from the client.
    pub fn receive(&mut self, bytes: &[u8]) {
        self.input.push(bytes);
    }

    /// Handles received messages, until the answers are large or it needs more. Returns the bytes to send.
    pub fn advance(&mut self) -> BoxedFuture<'_, (Vec<u8>, Next)> {
        boxed(|| async move {
            let next = loop {
                match self.handle_next().await {
                    Next::Advance if !self.output.is_large() => {}
                    next => break next,
                }
            };
            (self.output.take(), next)
        })
    }

    async fn handle_next(&mut self) -> Next {
        let phase = match std::mem::take(&mut self.phase) {
            Phase::Simple(query) => {
                self.phase = self.next_statement(query).await;
                return Next::Advance;
            }
            phase => phase,
        };
        self.phase = match (self.input.next(), phase) {
            (Ok(None), phase) => {
                self.phase = phase;
                return Next::Read;
            }
            (Err(error), _) => {
                self.output.fatal(&error);
                return Next::Close;
            }
            (Ok(Some(Request::Terminate(_) | Request::CancelRequest(_))), _) => return Next::Close,
            (Ok(Some(request)), Phase::Copying(copy, query)) => self.copy(request, copy, query).await,
            (Ok(Some(Request::Sync(_))), _) => self.end_implicit_transaction().await,
            (Ok(Some(_)), Phase::Discarding) => Phase::Discarding,
            (Ok(Some(request)), _) => self.request(request).await,
        };
        Next::Advance
    }

    async fn request(&mut self, request: Request) -> Phase {
        match request {
            Request::SslNegotiation(Encryption::PostgresSsl(_)) => self.output.send(SslResponse::Refuse),
            Request::SslNegotiation(_) => self.output.send(GssEncResponse::Refuse),
            Request::Startup(startup) => self.greet(&startup),
            Request::Query(query) => {
                let mut script = Script::default();
                script.push_line(&query.query);
                return Phase::Simple(SimpleQuery { script, characters: 0 });
            }
            request if request.is_extended_query() => return self.extended(request).await,
            // A client may go on with a copy that has failed.
            _ => {}
        }
        Phase::Ready
    }

    fn greet(&mut self, startup: &Startup) {
        let options = Vec::from_iter(startup.parameters.keys().filter(|it| it.starts_with("_pq_.")).cloned());
        if startup.protocol_number_minor > 0 || !options.is_empty() {
            // The field holds the whole version, although the manual calls it the minor one (`backend_startup.c`).
            self.output.send(NegotiateProtocolVersion::new(3 << 16, options));
        }
        self.output.send(Authentication::Ok);
        for (name, value) in settings::reported() {
            self.output.send(ParameterStatus::new(name.to_owned(), value.to_owned()));
        }
        self.output.ready(self.session.status());
    }

    async fn next_statement(&mut self, mut query: SimpleQuery) -> Phase {
        let (text, before) = (query.script.take_statement(), query.characters);
        query.characters += text.chars().count();
        match self.execute(&text, Parameters::untyped(&[])).await {
            Ok(Started::Copy(copy)) => Phase::Copying(copy, Some(query)),
            Ok(Started::Done(outcome)) => self.answer(outcome, query).await,
            Err(error) => self.fail(&error, Some((before, &text)), true),
        }
    }

    async fn answer(&mut self, outcome: Outcome, query: SimpleQuery) -> Phase {
        // The statements of a query form one transaction. It commits before the last of them is reported.
        let is_last = !query.script.has_statement();
        if is_last && let Err(error) = self.session.sync().await {
            return self.fail(&error, None, true);
        }
        self.output.outcome(outcome);
        if is_last { self.ready() } else { Phase::Simple(query) }
    }

    async fn execute(&mut self, text: &str, parameters: Parameters<'_>) -> Result<Started> {
        let parsed = parser::statement(text)?;
        match parsed.tree {
            Statement::Copy(target) => {
                let (copy, columns) = CopyIn::begin(&mut self.session, target).await?;
                self.output.send(CopyInResponse::new(0, columns as i16, vec![0; columns]));
                Ok(Started::Copy(copy))
            }
            Statement::Deallocate(name) => {
                self.prepared.deallocate(name.as_ref().map(|name| name.text.as_str()));
                Ok(Started::Done(Outcome::of(Command::Deallocate)))
            }
            _ => self.session.step(parsed, parameters).await.map(Started::Done),
        }
    }

    async fn copy(&mut self, request: Request, mut copy: CopyIn, query: Option<SimpleQuery>) -> Phase {
        let ended = match request {
            Request::CopyData(data) => copy.add(&mut self.session, &data.data).await.map(|()| None),
            Request::CopyDone(_) => copy.finish(&mut self.session).await.map(Some),
            Request::CopyFail(_) => Err(SqlState::QueryCanceled.error("the client gave up the copy")),
            // A driver sends these behind every `Execute`, before it knows of the copy.
            Request::Flush(_) | Request::Sync(_) => Ok(None),
            _ => Err(unsupported("another message during COPY")),
        };
        match (ended, query) {
            (Ok(None), query) => Phase::Copying(copy, query),
            (Ok(Some(outcome)), Some(query)) => self.answer(outcome, query).await,
            (Ok(Some(outcome)), None) => {
                self.output.complete(&outcome);
                Phase::Ready
            }
            (Err(error), query) => self.fail(&error, None, query.is_some()),
        }
    }

    async fn end_implicit_transaction(&mut self) -> Phase {
        match self.session.sync().await {
            Ok(()) => self.ready(),
            Err(error) => self.fail(&error, None, true),
        }
    }

    fn ready(&mut self) -> Phase {
        self.prepared.close_portals_if(self.session.status());
        self.output.ready(self.session.status());
        Phase::Ready
    }

    /// Reports an error. `statement` has the characters before the failed statement, and its text.
    fn fail(&mut self, error: &Error, statement: Option<(usize, &str)>, ends_request: bool) -> Phase {
        self.session.fail();
        // A place may lie in the line feed that `Script` added.
        let position = |(before, text): (usize, &str)| {
            let text = text.trim_end();
            before + text[..text.floor_char_boundary(error.offset)].chars().count() + 1
        };
        self.output.error(error, statement.map(position));
        if ends_request { self.ready() } else { Phase::Discarding }
    }
}

enum Started {
    Done(Outcome),
    Copy(CopyIn),
}
