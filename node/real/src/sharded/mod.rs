//! The sharded store: regions on three of the servers, and each Redis command as a transaction.
//!
//! ```text
//! redis ─▶ ShardedStore::call ─▶ Transaction ─▶ ClusterLink ─▶ NodeTransport ─▶ a peer, or this node's loopback
//! ```
//!
//! The scheduler's leader also splits regions and collects garbage (`upkeep`).
//!
//! # Running the store
//!
//! - A request needs a quorum of the scheduler's replicas, and a quorum in each region that the request touches.
//! - If a server is down for 10 seconds, its replicas move to other servers.
//! - After `seedbed cluster add`, the scheduler moves replicas to the new server. `remove` and `replace` finish once
//!   the old server holds no replica.
//! - Each region is a replica group with its own leader, as is the scheduler. `seedbed cluster` and `INFO` show only
//!   the scheduler's leader. `INFO` also counts the node's groups (`replicas`), and those that it leads (`leading`).
//! - `--region-size` can be 1 KiB to 16 MiB.

mod command;
mod transport;
pub(crate) mod upkeep;

use std::num::NonZeroU32;
use std::rc::Rc;
use std::time::Duration;

use contract::placement::REPLICAS;
use contract::{Bugs, ClientId, GroupId, NodeId, Response};
use protocols::percolator::{Layout, Region, Span, StoreRet, StoreService};
use tokio::sync::Mutex;
use tokio::time::Instant;
use transaction::{ClusterLink, Database, Options};

pub(crate) use self::command::VALUE_BYTES_MAX;
use self::transport::NodeTransport;
use crate::config::Config;
use crate::env::RealEnv;
use crate::identity::NodeIdentity;
use crate::local_node::COMMAND_TIMEOUT;
use crate::sessions::client_of_start;

/// The interval of a server's heartbeats to the scheduler.
pub(crate) const HEARTBEAT: Duration = Duration::from_millis(200);
/// A server's replicas are replaced once it has missed this many heartbeats. A restart takes less time.
const MISSED_HEARTBEATS: u64 = 50;
/// The time for a SQL transaction.
const SQL_TIMEOUT: Duration = Duration::from_secs(120);
/// The most pairs in one answer to a scan.
const PAGE: NonZeroU32 = NonZeroU32::new(64).expect("a page is not empty");
/// Commands whose written keys hash alike take turns at a node.
const LATCHES: usize = 4096;

/// The layout of a new cluster: the scheduler, and one data group.
pub(crate) fn first_layout(founders: u16) -> Layout {
    Layout::new(founders, 2, MISSED_HEARTBEATS)
}

/// The voters of each group.
pub(crate) fn replicas(founders: u16) -> u16 {
    founders.min(REPLICAS as u16)
}

pub(crate) fn service(bugs: Bugs, group: GroupId, founders: u16) -> StoreService {
    let whole = Region { span: Span::all(), version: 1, group: GroupId(1), moving_from: None };
    StoreService::new(bugs, group, vec![whole]).placed(first_layout(founders))
}

/// A node's client of the store.
pub(crate) struct ShardedStore {
    pub(crate) database: Database,
    /// The voters of each group.
    pub(crate) replicas: u16,
    pub(crate) is_sql: bool,
    /// No transaction lasts longer, so older versions are garbage.
    pub(crate) transaction_timeout: Duration,
    region_bytes: u64,
    me: ClientId,
    link: Rc<ClusterLink>,
    transport: Rc<NodeTransport>,
    latches: Vec<Mutex<()>>,
}

impl ShardedStore {
    pub(crate) fn new(env: &RealEnv, config: &Config, identity: &NodeIdentity) -> Self {
        let (me, transport) =
            (client_of_start(env.me, identity.starts), Rc::new(NodeTransport::new(env.clone())));
        let retry_after = Duration::from_millis(300)..=Duration::from_millis(500);
        let (link, mut options) = (ClusterLink::new(me, transport.clone(), retry_after), Options::default());
        (options.scan_page, options.bugs) = (PAGE, config.bugs);
        Self {
            database: Database::new(transport.clone(), link.clone(), Vec::new(), options),
            replicas: replicas(identity.nodes),
            is_sql: identity.sql,
            transaction_timeout: if identity.sql { SQL_TIMEOUT } else { COMMAND_TIMEOUT },
            region_bytes: config.region_bytes,
            me,
            link,
            transport,
            latches: (0..LATCHES).map(|_| Mutex::new(())).collect(),
        }
    }

    pub(crate) fn on_response(&self, from: NodeId, client: ClientId, response: Response<StoreRet>) {
        // The numbers of requests begin at 1 in each start, so an answer to an earlier start could match one.
        if client == self.me {
            self.link.on_response(from.into(), response);
        }
    }

    /// Fires the timers of the requests in flight, for ever.
    pub(crate) async fn run_timers(&self) {
        loop {
            while let Some(timer) = self.transport.timers.take_due(Instant::now()) {
                self.link.on_timer(timer);
            }
            self.transport.timers.wait().await;
        }
    }
}
