//! The database behind the shell: a folder, or a server.

use std::net::{SocketAddr, TcpStream};
use std::time::Duration;

use server::LocalDatabase;
use sql::{Client, Command, Error, Outcome, Session, Settings, Status};

use crate::problem::Problem;

const CONNECT_TIMEOUT: Duration = Duration::from_secs(5);

pub(super) enum Backend<'a> {
    Folder(&'a LocalDatabase, Box<Session>),
    Server(SocketAddr, Client<TcpStream>),
}

impl<'a> Backend<'a> {
    pub(super) fn folder(local: &'a LocalDatabase) -> Self {
        Self::Folder(local, Box::new(Session::new(local.database(), Settings::default())))
    }

    /// Connects to the first of the servers that answers.
    pub(super) fn server(addresses: &[SocketAddr]) -> Result<Self, Problem> {
        let connect = |address| {
            let stream = TcpStream::connect_timeout(address, CONNECT_TIMEOUT)?;
            stream.set_read_timeout(Some(CONNECT_TIMEOUT))?;
            let client = Client::new(stream)?;
            // The server limits the time of a statement.
            client.stream().set_read_timeout(None).map(|()| client)
        };
        let mut errors = Vec::new();
        for address in addresses {
            match connect(address) {
                Ok(client) => return Ok(Self::Server(*address, client)),
                Err(error) => errors.push(format!("cannot connect to {address}: {error}")),
            }
        }
        Err(Problem::refused(errors.join("; "), "start `seedbed cluster --sql`, or give --addr or --data"))
    }

    pub(super) fn status(&self) -> Status {
        match self {
            Self::Folder(_, session) => session.status(),
            Self::Server(_, client) => client.status(),
        }
    }

    /// Whether an error of the engine has stopped the database.
    pub(super) fn has_failed(&self) -> bool {
        matches!(self, Self::Folder(local, _) if local.has_failed())
    }

    /// The outer error ends the shell.
    pub(super) async fn execute(&mut self, statement: &str) -> Result<Result<Outcome, Error>, Problem> {
        match self {
            Self::Folder(local, session) => {
                let result = session.execute(statement, &[]).await;
                // This session is the only one, and `VACUUM` runs outside a transaction. So no old version has a reader.
                if result.as_ref().is_ok_and(|outcome| outcome.command == Command::Vacuum) {
                    local.collect_garbage().await;
                }
                Ok(result)
            }
            Self::Server(address, client) => client.execute(statement).map_err(|error| {
                Problem::refused(
                    format!("{address} was lost: {error}"),
                    "the last statement may have taken effect",
                )
            }),
        }
    }
}
