//! SQL in the built-in cluster: a SQL server on each node, as with `seedbed serve --sql`, and their clients.
//!
//! ```text
//! harness::sql ─▶ client ─▶ stream ─▶ server: Connection ─▶ Session ─▶ Database ─▶ transport ─▶ data groups, scheduler
//! ```
//!
//! A server shares its node's address, clock and crashes. So a crash ends its transactions and index builds at any step.
//!
//! Initially, all tables are in one region. Placement spreads the tables over several regions. So do the scenario's
//! keys `transactions.split-above` and `transactions.balance-every`, if both are set. Two keys do not work with SQL:
//! `transactions.move-every` is rejected, and `transactions.leave` is ignored.
//!
//! # Workloads
//!
//! | Workload | Tables | Further checks |
//! |---|---|---|
//! | `list-append`, `write-skew`, `long-fork` | `lists` | |
//! | `rw-register` | `registers` | |
//! | `bank` | `accounts` | `bank` |
//! | `predicate` | `items` | |
//! | `index` | `entries` | `index`, `unique` |
//! | `constraints` | `things` | `statement` |
//! | `foreign-keys` | `parents`, `children`, `pets` | `foreign-key`, `unique` |
//! | `schema-changes` | `altered`, `twin`, `owners`, `changes` | `schema-change` |
//! | `hermitage` | `cases` | |
//!
//! A workload uses at most 10 000 keys at a time. Keys that retire can make the total of a run higher.
//!
//! In a finding, key 42 is the row with `k = 42`. The last digit names the table: 0 is `lists`, 1 `registers`,
//! 2 `accounts`, 3 `items`, 4 `entries` and 5 `cases`.
//!
//! Clients append with `INSERT … ON CONFLICT`. The workload `constraints` runs at `REPEATABLE READ` or stronger. If a
//! server becomes unavailable, the client tries the next node. The outcome is unknown if `COMMIT` was sent.
//!
//! The workload `predicate` selects four lists at a time. New keys appear twice a second, so phantoms keep occurring.

mod client;
mod server;
mod stream;
mod transport;

use std::hash::Hash;
use std::rc::Rc;

use contract::{Address, ClientId, NodeId, Packet, Response, WireSize};
use harness::RunSpec;
use harness::records::SharedRecords;
use sim::{Event, World};

use self::client::SqlClientMachine;
use self::server::SqlServer;
use crate::service::{AnyAnswer, AnyRequest};
use crate::transaction::StoreMetadata;
use crate::transaction::monitor::TableLayout;

type AnyPacket<M> = Packet<M, AnyRequest, AnyAnswer>;

/// The SQL servers and clients of a run.
pub(crate) struct SqlTier {
    spec: Rc<RunSpec>,
    store: Rc<StoreMetadata>,
    records: SharedRecords,
    servers: Vec<Option<SqlServer>>,
    clients: Vec<Rc<SqlClientMachine>>,
    /// How many servers have started.
    starts: u32,
}

impl SqlTier {
    /// `None` if the run has no SQL clients.
    pub(crate) fn table_layout(spec: &RunSpec) -> Option<TableLayout> {
        spec.sql.as_ref().map(|_| TableLayout {
            fault: |pairs| ::sql::audit_tables(pairs).err().map(|error| error.message),
            is_key_of_number: ::sql::is_key_of_number,
        })
    }

    /// `None` if the run has no SQL clients.
    pub(crate) fn new(
        spec: &Rc<RunSpec>,
        store: Option<&Rc<StoreMetadata>>,
        records: &SharedRecords,
    ) -> Option<Self> {
        spec.sql.as_ref().map(|_| Self {
            spec: Rc::clone(spec),
            store: Rc::clone(store.expect("a run with SQL has a store")),
            records: Rc::clone(records),
            servers: (0..spec.world.nodes).map(|_| None).collect(),
            clients: Vec::new(),
            starts: 0,
        })
    }

    pub(crate) fn start_server<M: Clone + Hash + WireSize + 'static>(
        &mut self,
        world: &World<AnyPacket<M>>,
        node: NodeId,
    ) {
        self.starts += 1;
        let server =
            SqlServer::start(Rc::new(world.env(node)), self.starts, &self.spec, &self.store, &self.records);
        self.servers[node.slot()] = Some(server);
    }

    pub(crate) fn stop_server(&mut self, node: NodeId) {
        self.servers[node.slot()].take().into_iter().for_each(SqlServer::stop);
    }

    pub(crate) fn start_clients<M: Clone + Hash + WireSize + 'static>(
        &mut self,
        world: &World<AnyPacket<M>>,
    ) {
        let start =
            |me: ClientId| SqlClientMachine::start(Rc::new(world.env(me)), me, &self.spec, &self.records);
        self.clients = (1..=self.spec.world.clients).map(ClientId).map(start).collect();
    }

    /// Delivers an event if it is for a SQL server or client. Returns whether it was.
    #[inline(never)]
    pub(crate) fn intercept<M>(&self, event: &Event<AnyPacket<M>>) -> bool {
        let server = |node: &NodeId| self.servers[node.slot()].iter();
        match event {
            Event::Message { to: Address::Node(node), from, message } => match message {
                Packet::Request { request, .. } => {
                    let AnyRequest::Sql(segment) = &request.op else { return false };
                    server(node).for_each(|server| server.on_segment(*from, segment));
                }
                // The replicas' own requests have the number 0.
                Packet::Response { response, .. } if response.seq != 0 => {
                    server(node).for_each(|server| server.on_response(*from, response.clone()));
                }
                _ => return false,
            },
            Event::Message {
                to: Address::Client(client),
                from,
                message:
                    Packet::Response { response: Response { result: Ok(AnyAnswer::Sql(segment)), .. }, .. },
            } => self.clients[client.slot()].on_segment(*from, segment),
            Event::Disconnect { at: Address::Node(node), peer: peer @ Address::Client(_), .. } => {
                server(node).for_each(|server| server.on_disconnect(*peer));
            }
            Event::Disconnect { at: Address::Client(client), peer, .. } => {
                self.clients[client.slot()].on_disconnect(*peer);
            }
            _ => return false,
        }
        true
    }
}
