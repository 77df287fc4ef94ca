//! The simple queries of PostgreSQL's protocol 3.0 (its manual, "Message Formats"). This client shares no code with
//! Seedbed's server.

use std::io;

use super::Socket;
use crate::spec::SqlSpec;
use crate::workload::sql::program::Rows;

const PROTOCOL_VERSION: u32 = 3 << 16;
/// The size of the largest answer.
const ANSWER_BYTES_MAX: usize = 64 << 20;

#[derive(Debug, thiserror::Error)]
pub(super) enum QueryError {
    #[error("SQLSTATE {code}: {message}")]
    Server { code: String, message: String },
    #[error(transparent)]
    Socket(#[from] io::Error),
    #[error("the server asks for a password; make it trust the clients' addresses")]
    Password,
    #[error("the answer is not in PostgreSQL's protocol, or has more than 64 MiB")]
    Foreign,
}

pub(super) struct Connection {
    socket: Box<dyn Socket>,
    unread: Vec<u8>,
    pub(super) is_in_transaction: bool,
    /// The latest command tag, such as `UPDATE 1`.
    pub(super) tag: String,
}

/// A message without its type. The length counts itself.
fn with_length(body: &[u8]) -> Vec<u8> {
    let length = u32::try_from(body.len() + 4).expect("a workload's statement is far below 4 GiB");
    [&length.to_be_bytes(), body].concat()
}

impl Connection {
    pub(super) async fn open(mut socket: Box<dyn Socket>, sql: &SqlSpec) -> Result<Self, QueryError> {
        let parameters = format!("user\0{}\0database\0{}\0\0", sql.user, sql.database);
        socket.send(with_length(&[&PROTOCOL_VERSION.to_be_bytes(), parameters.as_bytes()].concat())).await?;
        let mut connection =
            Self { socket, unread: Vec::new(), is_in_transaction: false, tag: String::new() };
        connection.answer().await.map(|_| connection)
    }

    pub(super) async fn query(&mut self, text: &str) -> Result<Rows, QueryError> {
        self.socket.send([&b"Q"[..], &with_length(&[text.as_bytes(), &[0]].concat())].concat()).await?;
        self.answer().await
    }

    /// Reads up to `ReadyForQuery`.
    async fn answer(&mut self) -> Result<Rows, QueryError> {
        let (mut rows, mut error, mut bytes) = (Rows::new(), None, 0);
        loop {
            let (kind, body) = match self.message(ANSWER_BYTES_MAX.saturating_sub(bytes)).await {
                Ok(message) => message,
                // A server closes the connection after a fatal error, which says more than that.
                Err(broken) => return Err(error.unwrap_or(broken)),
            };
            bytes += body.len();
            match kind {
                b'C' => self.tag = String::from_utf8_lossy(&body).replace(char::is_control, ""),
                b'D' => rows.push(row(&body).ok_or(QueryError::Foreign)?),
                b'E' => {
                    error = Some(QueryError::Server { code: field(&body, 'C'), message: field(&body, 'M') })
                }
                b'R' if body != [0; 4] => return Err(QueryError::Password),
                b'Z' => {
                    self.is_in_transaction = body != b"I";
                    return error.map_or(Ok(rows), Err);
                }
                _ => {}
            }
        }
    }

    async fn message(&mut self, bytes_max: usize) -> Result<(u8, Vec<u8>), QueryError> {
        loop {
            if let Some(&[kind, a, b, c, d]) = self.unread.first_chunk() {
                let length = u32::from_be_bytes([a, b, c, d]) as usize;
                if !(4..=bytes_max).contains(&length) {
                    return Err(QueryError::Foreign);
                }
                if self.unread.len() > length {
                    return Ok((kind, self.unread.drain(..=length).skip(5).collect()));
                }
            }
            self.unread.extend(self.socket.receive().await?);
        }
    }
}

/// A field of an `ErrorResponse`.
fn field(body: &[u8], tag: char) -> String {
    let fields = String::from_utf8_lossy(body);
    fields
        .split('\0')
        .find_map(|field| field.strip_prefix(tag))
        .unwrap_or_default()
        .replace(char::is_control, " ")
}

fn row(body: &[u8]) -> Option<Vec<Option<String>>> {
    let (count, mut rest) = body.split_first_chunk()?;
    let value = |_| {
        let length = i32::from_be_bytes(rest.split_off(..4)?.try_into().ok()?);
        let Ok(length) = usize::try_from(length) else { return Some(None) };
        Some(Some(String::from_utf8_lossy(rest.split_off(..length)?).into_owned()))
    };
    (0..u16::from_be_bytes(*count)).map(value).collect()
}
