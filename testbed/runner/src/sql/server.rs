//! The SQL server of one node, from its start to its crash.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::io;
use std::rc::Rc;

use ::sql::{Connection, Next, Session, Settings};
use contract::{Address, Response};
use harness::RunSpec;
use harness::records::SharedRecords;
use harness::sql::Socket;
use sim::rng::{Keys, Purpose};
use transaction::Database;

use super::stream::{StreamEnd, StreamEnv};
use super::transport::ServerTransport;
use crate::client_env::Env;
use crate::segment::Segment;
use crate::service::AnyAnswer;
use crate::transaction::store::{StoreClient, StoreMetadata, lifetime_of_transactions};

pub(super) struct SqlServer {
    env: Rc<dyn StreamEnv>,
    transport: Rc<ServerTransport>,
    database: Database,
    settings: Settings,
    streams: RefCell<BTreeMap<Address, StreamEnd>>,
}

impl SqlServer {
    /// No two servers of a run have the same `number`, not even those of one node.
    pub(super) fn start(
        env: Rc<dyn StreamEnv>,
        number: u32,
        spec: &RunSpec,
        store: &Rc<StoreMetadata>,
        records: &SharedRecords,
    ) -> Self {
        let draws = |purpose| Keys::new(spec.seed).stream(Purpose::new(purpose), number.into());
        let plain: Env = Rc::<dyn StreamEnv>::clone(&env);
        let (transport, link) = ServerTransport::new(&plain, number, draws("sql timers"), spec, records);
        let database =
            StoreClient::over(link, (plain, draws("sql pauses")), spec, store, records, |link| link).database;
        let mut settings = Settings::default();
        settings.timeout = lifetime_of_transactions(spec);
        Self { env, transport, database, settings, streams: RefCell::default() }
    }

    pub(super) fn stop(self) {
        self.transport.abandon_requests();
    }

    pub(super) fn on_response(&self, from: Address, response: Response<AnyAnswer>) {
        self.transport.on_response(from, response);
    }

    pub(super) fn on_segment(&self, client: Address, segment: &Segment) {
        let mut streams = self.streams.borrow_mut();
        if !streams.get(&client).is_some_and(|stream| stream.is_open_to(client)) {
            let mut stream = StreamEnd::new(&self.env, client);
            streams.insert(client, stream.clone());
            let session = Session::new(self.database.clone(), self.settings.clone());
            self.env.spawn(Box::pin(async move {
                // A broken stream only ends the session.
                let _ = serve(Connection::new(session), &mut stream).await;
                stream.close();
            }));
        }
        streams[&client].on_segment(segment);
    }

    pub(super) fn on_disconnect(&self, client: Address) {
        self.streams.borrow_mut().remove(&client).iter().for_each(StreamEnd::on_disconnect);
    }
}

async fn serve(mut connection: Connection, stream: &mut StreamEnd) -> io::Result<()> {
    loop {
        let (output, next) = connection.advance().await;
        if !output.is_empty() {
            stream.send(output).await?;
        }
        match next {
            Next::Advance => {}
            Next::Read => connection.receive(&stream.receive().await?),
            _ => return Ok(()),
        }
    }
}
