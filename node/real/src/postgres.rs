//! Serves a client of PostgreSQL's protocol.
//!
//! A SQL server still accepts Redis commands, but only to inspect the cluster and change its members.

use std::io;
use std::time::UNIX_EPOCH;

use contract::Time;
use sql::{Connection, Next, Session, Settings};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio::time::timeout;

use crate::clients::{ClientFrontend, linger};
use crate::memory::OWN_BYTES;
use crate::sharded::ShardedStore;

impl ClientFrontend {
    pub(crate) async fn serve_sql(&self, store: &ShardedStore, stream: &mut TcpStream) -> io::Result<()> {
        let mut settings = Settings::default();
        settings.timeout = store.transaction_timeout;
        let uptime = store.database.now().since(Time::ZERO);
        settings.clock_start = UNIX_EPOCH.elapsed().unwrap_or_default().saturating_sub(uptime);
        let mut connection = Connection::new(Session::new(store.database.clone(), settings));
        let mut input = vec![0; OWN_BYTES];
        // A node that has withdrawn gets no answers from its peers, so its statements could only time out.
        while !self.is_stopping.get() && self.node.refusal.get().is_none() {
            let busy = self.busy.enter();
            let (output, next) = connection.advance().await;
            timeout(store.transaction_timeout, stream.write_all(&output)).await??;
            drop((busy, output));
            match next {
                Next::Advance => {}
                Next::Read => match stream.read(&mut input).await? {
                    0 => return Ok(()),
                    count => connection.receive(&input[..count]),
                },
                _ => break,
            }
        }
        linger(stream).await
    }
}
