//! A client of Seedbed's own SQL servers, for the shell. It blocks, and sends one statement at a time.

use std::io::{self, Read, Write};

use bytes::{Buf, BytesMut};
use pgwire::messages::copy::CopyFail;
use pgwire::messages::response::{ErrorResponse, TransactionStatus};
use pgwire::messages::simplequery::Query;
use pgwire::messages::startup::{Authentication, Startup};
use pgwire::messages::{DecodeContext, Message, PgWireBackendMessage as Reply};

use super::values::type_of;
use crate::error::{Error, Result, SqlState};
use crate::limits::STATEMENT_BYTES_MAX;
use crate::outcome::{Command, Outcome, ResultColumn};
use crate::parser;
use crate::session::Status;
use crate::value::{Type, Value};

/// A session on a server.
pub struct Client<S> {
    stream: S,
    input: BytesMut,
    status: Status,
}

fn foreign() -> io::Error {
    io::Error::other("it does not answer as a Seedbed server with --sql does")
}

impl<S: Read + Write> Client<S> {
    /// Opens a session.
    ///
    /// # Errors
    /// If the stream fails, or the server refuses.
    pub fn new(stream: S) -> io::Result<Self> {
        let (mut client, mut startup) =
            (Self { stream, input: BytesMut::new(), status: Status::Idle }, Startup::new());
        startup.parameters.insert("user".to_owned(), "seedbed".to_owned());
        client.send(&startup)?;
        client.answer("")?.map_err(io::Error::other)?;
        Ok(client)
    }

    /// The connection to the server.
    pub fn stream(&self) -> &S {
        &self.stream
    }

    /// Whether a transaction is open.
    pub fn status(&self) -> Status {
        self.status
    }

    /// Runs one statement, as [`Session::execute`](crate::Session::execute) does.
    ///
    /// # Errors
    /// If the stream fails. The statement may then have taken effect.
    pub fn execute(&mut self, text: &str) -> io::Result<Result<Outcome>> {
        // The server must learn of a statement that no message can hold, or its transaction would commit without it.
        if text.contains('\0') || text.len() > STATEMENT_BYTES_MAX {
            self.execute("'")?.err();
            let zero = || SqlState::CharacterNotInRepertoire.error("the statement holds a zero byte");
            return Ok(Err(parser::statement(text).err().unwrap_or_else(zero)));
        }
        self.send(&Query::new(text.to_owned()))?;
        self.answer(text)
    }

    fn send(&mut self, message: &impl Message) -> io::Result<()> {
        let mut bytes = BytesMut::new();
        message.encode(&mut bytes).map_err(io::Error::other)?;
        self.stream.write_all(&bytes)
    }

    fn receive(&mut self) -> io::Result<Reply> {
        loop {
            if let Some(reply) =
                Reply::decode(&mut self.input, &DecodeContext::default()).map_err(|_| foreign())?
            {
                return Ok(reply);
            }
            let mut bytes = [0; 16 << 10];
            match self.stream.read(&mut bytes)? {
                0 => return Err(io::Error::other("it closed the connection")),
                count => self.input.extend_from_slice(&bytes[..count]),
            }
        }
    }

    fn answer(&mut self, text: &str) -> io::Result<Result<Outcome>> {
        let (mut outcome, mut error) = (Outcome::of(Command::Empty), None);
        loop {
            match self.receive()? {
                Reply::RowDescription(description) => {
                    for field in description.fields {
                        let of = type_of(field.type_id).ok().flatten().unwrap_or(Type::Text);
                        outcome.columns.push(ResultColumn { name: field.name, of });
                    }
                }
                Reply::DataRow(mut row) => {
                    let values = outcome.columns.iter().map(|column| value(&mut row.data, column.of));
                    outcome.rows.push(values.collect::<Option<_>>().ok_or_else(foreign)?);
                }
                Reply::CommandComplete(complete) => outcome.set_tag(&complete.tag).ok_or_else(foreign)?,
                Reply::CopyInResponse(_) => self.send(&CopyFail::new(String::new()))?,
                Reply::ErrorResponse(response) => error = Some(error_of(&response, text)?),
                Reply::Authentication(method) if method != Authentication::Ok => return Err(foreign()),
                Reply::ReadyForQuery(ready) => {
                    self.status = match ready.status {
                        TransactionStatus::Idle => Status::Idle,
                        TransactionStatus::Transaction => Status::InTransaction,
                        TransactionStatus::Error => Status::Failed,
                    };
                    return Ok(error.map_or(Ok(outcome), Err));
                }
                _ => {}
            }
        }
    }
}

fn value(data: &mut BytesMut, of: Type) -> Option<Value> {
    let Ok(length) = usize::try_from(data.try_get_i32().ok()?) else { return Some(Value::Null) };
    let value = Value::from(str::from_utf8(data.get(..length)?).ok()?).cast(of).ok();
    data.advance(length);
    value
}

fn error_of(response: &ErrorResponse, text: &str) -> io::Result<Error> {
    let field = |tag| response.fields.iter().find(|field| field.0 == tag).map_or("", |field| &field.1);
    let characters = field(b'P').parse::<usize>().map_or(0, |position| position.saturating_sub(1));
    let offset = text.chars().take(characters).map(char::len_utf8).sum();
    let error = Error { offset, ..SqlState::of_code(field(b'C')).ok_or_else(foreign)?.error(field(b'M')) };
    if field(b'V') == "FATAL" { Err(io::Error::other(error)) } else { Ok(error) }
}
