//! The machine of a [SQL client](crate::sql), among commands.

use std::io;
use std::rc::Rc;
use std::time::Duration;

use contract::{ClientId, NodeId, Time};
use futures::future::LocalBoxFuture;
use program::net::TcpStream;
use program::{Node, ip_of};

use super::super::CommandRun;
use super::connection::Connection;
use crate::programs::Testbed;
use crate::sql::{self, ClientMachine, Socket};

/// Gives a run of commands its SQL clients.
pub(in super::super) fn add_sql_clients(bed: &mut Testbed, run: &Rc<CommandRun>) {
    let run = Rc::clone(run);
    bed.recording_clients(move |node, spec, records| {
        let me = ClientId(node.number());
        sql::run_client(Rc::new(PostgresMachine { run: Rc::clone(&run), node }), me, spec, records)
    });
}

struct PostgresMachine {
    run: Rc<CommandRun>,
    node: Node,
}

impl ClientMachine for PostgresMachine {
    fn now(&self) -> Time {
        self.node.clock()
    }

    fn sleep(&self, duration: Duration) -> LocalBoxFuture<'_, ()> {
        Box::pin(program::time::sleep(duration))
    }

    fn connect(&self, node: NodeId) -> LocalBoxFuture<'_, io::Result<Box<dyn Socket>>> {
        let port = self.run.expander.commands.client.port;
        Box::pin(async move {
            let stream = TcpStream::connect((ip_of(node.into()), port)).await;
            let stream =
                stream.map_err(|error| io::Error::other(format!("port {port} of {node}: {error}")))?;
            Ok(Box::new(Connection::from(stream)) as Box<dyn Socket>)
        })
    }

    fn note_failure(&self, reason: String) {
        self.run.client_failure.replace(Some(reason));
    }
}

impl Socket for Connection {
    fn send(&mut self, bytes: Vec<u8>) -> LocalBoxFuture<'_, io::Result<()>> {
        Box::pin(async move { Connection::send(self, &bytes).await })
    }

    fn receive(&mut self) -> LocalBoxFuture<'_, io::Result<Vec<u8>>> {
        Box::pin(async move { self.fill().await.map(|()| std::mem::take(&mut self.unread)) })
    }
}
