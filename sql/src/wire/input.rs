//! The division of a client's bytes into messages.

use bytes::BytesMut;
use pgwire::messages::{
    DecodeContext, PgWireFrontendMessage as Request, SslNegotiationMetaMessage as Encryption,
};

use crate::error::{Result, SqlState};
use crate::limits::MESSAGE_BYTES_MAX;

#[derive(Default)]
pub(super) struct Input {
    bytes: BytesMut,
    context: DecodeContext,
}

impl Input {
    pub(super) fn push(&mut self, bytes: &[u8]) {
        self.bytes.extend_from_slice(bytes);
    }

    /// The next whole message. An error ends the connection.
    pub(super) fn next(&mut self) -> Result<Option<Request>> {
        if !self.context.awaiting_frontend_startup {
            self.check()?;
        }
        let decoded = Request::decode(&mut self.bytes, &self.context);
        match decoded.map_err(|error| SqlState::ProtocolViolation.error(error))? {
            Some(Request::SslNegotiation(Encryption::None)) => {
                self.context.awaiting_frontend_ssl = false;
                self.next()
            }
            Some(Request::PasswordMessageFamily(_)) => {
                Err(SqlState::ProtocolViolation.error("no password was asked for"))
            }
            request => {
                self.context.awaiting_frontend_startup &= !matches!(request, Some(Request::Startup(_)));
                Ok(request)
            }
        }
    }

    /// Refuses what `pgwire` would accept: messages of up to 1 GiB, and statements that it would repair to UTF-8.
    fn check(&self) -> Result<()> {
        let Some((&[tag, length @ ..], rest)) = self.bytes.split_first_chunk::<5>() else { return Ok(()) };
        let length = (u32::from_be_bytes(length) as usize).saturating_sub(4);
        if length > MESSAGE_BYTES_MAX {
            let limit = MESSAGE_BYTES_MAX >> 20;
            return Err(SqlState::ProgramLimitExceeded
                .error(format_args!("the message exceeds {limit} MiB; divide it")));
        }
        // `Query` begins with its statement, and `Parse` with a name and its statement.
        let strings = if matches!(tag, b'Q' | b'P') { 2 } else { 0 };
        let body = rest.get(..length).unwrap_or_default();
        body.split(|byte| *byte == 0).take(strings).try_for_each(|text| super::values::utf8(text).map(drop))
    }
}
