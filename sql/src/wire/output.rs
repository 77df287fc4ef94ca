//! The messages to a client.

use bytes::BytesMut;
use pgwire::messages::Message;
use pgwire::messages::data::{DataRow, FieldDescription, RowDescription};
use pgwire::messages::response::{
    CommandComplete, EmptyQueryResponse, ErrorResponse, ReadyForQuery, TransactionStatus,
};

use super::values::{Formats, encode, oid_and_size};
use crate::error::Error;
use crate::outcome::{Command, Outcome, ResultColumn};
use crate::session::Status;
use crate::value::Value;

/// Smaller answers wait for those of the requests that have arrived with theirs.
const LARGE_BYTES: usize = 16 << 10;

#[derive(Default)]
pub(super) struct Output(BytesMut);

impl Output {
    pub(super) fn is_large(&self) -> bool {
        self.0.len() >= LARGE_BYTES
    }

    pub(super) fn take(&mut self) -> Vec<u8> {
        std::mem::take(&mut self.0).into()
    }

    pub(super) fn send(&mut self, message: impl Message) {
        message
            .encode(&mut self.0)
            .expect("the limits of a statement keep its messages below those of pgwire");
    }

    /// The whole answer to a statement of a simple query.
    pub(super) fn outcome(&mut self, outcome: Outcome) {
        if !outcome.columns.is_empty() {
            self.columns(&outcome.columns, &Formats::default());
        }
        outcome.rows.iter().for_each(|row| self.row(row, &Formats::default()));
        self.complete(&outcome);
    }

    pub(super) fn columns(&mut self, columns: &[ResultColumn], formats: &Formats) {
        let field = |(at, column): (usize, &ResultColumn)| {
            let (oid, size) = oid_and_size(column.of);
            FieldDescription::new(column.name.clone(), 0, 0, oid, size, -1, formats.is_binary(at).into())
        };
        self.send(RowDescription::new(columns.iter().enumerate().map(field).collect()));
    }

    pub(super) fn row(&mut self, row: &[Value], formats: &Formats) {
        let mut data = BytesMut::new();
        for (at, value) in row.iter().enumerate() {
            let bytes = encode(value, formats.is_binary(at));
            data.extend_from_slice(&bytes.as_ref().map_or(-1, |bytes| bytes.len() as i32).to_be_bytes());
            data.extend_from_slice(&bytes.unwrap_or_default());
        }
        self.send(DataRow::new(data, row.len() as i16));
    }

    pub(super) fn complete(&mut self, outcome: &Outcome) {
        match outcome.command {
            Command::Empty => self.send(EmptyQueryResponse::new()),
            _ => self.send(CommandComplete::new(outcome.tag())),
        }
    }

    pub(super) fn ready(&mut self, status: Status) {
        self.send(ReadyForQuery::new(match status {
            Status::Idle => TransactionStatus::Idle,
            Status::InTransaction => TransactionStatus::Transaction,
            Status::Failed => TransactionStatus::Error,
        }));
    }

    /// `position` counts the characters of the query from 1.
    pub(super) fn error(&mut self, error: &Error, position: Option<usize>) {
        self.report("ERROR", error, position);
    }

    pub(super) fn fatal(&mut self, error: &Error) {
        self.report("FATAL", error, None);
    }

    fn report(&mut self, severity: &str, error: &Error, position: Option<usize>) {
        // A zero byte would end the field, and a message may quote a value.
        let message = format!("{:.1000}", error.message.replace('\0', "\\0"));
        let fields = [(b'S', severity), (b'V', severity), (b'C', error.state.code()), (b'M', &message)];
        let fields = fields.map(|(tag, text)| (tag, text.to_owned())).into_iter();
        self.send(ErrorResponse::new(fields.chain(position.map(|at| (b'P', at.to_string()))).collect()));
    }
}
