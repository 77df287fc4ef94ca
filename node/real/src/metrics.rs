//! Counters and gauges, as OpenMetrics text over HTTP.

use std::io;
use std::rc::Rc;
use std::time::Duration;

use contract::Role;
use futures::StreamExt;
use prometheus_client::metrics::counter::{ConstCounter, Counter};
use prometheus_client::metrics::gauge::ConstGauge;
use prometheus_client::metrics::histogram::{Histogram, exponential_buckets};
use prometheus_client::registry::{Registry, Unit};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};
use tokio::time::{sleep, timeout};

use crate::clients::ClientFrontend;
use crate::replica::GROUP;

/// From the OpenMetrics 1.0 specification, "Overall Structure".
const CONTENT_TYPE: &str = "application/openmetrics-text; version=1.0.0; charset=utf-8";
const SCRAPES_AT_ONCE: usize = 8;
const SCRAPE_TIME: Duration = Duration::from_secs(2);
const HEAD_BYTES_MAX: u64 = 8 << 10;

pub(crate) struct Metrics {
    pub(crate) reads: Histogram,
    pub(crate) writes: Histogram,
    pub(crate) timeouts: Counter,
    pub(crate) refused_connections: Counter,
    pub(crate) protocol_errors: Counter,
    pub(crate) evicted_clients: Counter,
}

impl Metrics {
    pub(crate) fn new() -> Self {
        let seconds = || Histogram::new(exponential_buckets(0.000_125, 2.0, 16));
        Self {
            reads: seconds(),
            writes: seconds(),
            timeouts: Counter::default(),
            refused_connections: Counter::default(),
            protocol_errors: Counter::default(),
            evicted_clients: Counter::default(),
        }
    }
}

fn text(frontend: &ClientFrontend) -> String {
    let (own, node, mut all) = (&frontend.metrics, &frontend.node, Registry::with_prefix("seedbed"));
    let (view, stats) = (node.view(), node.replica.stats());
    all.register_with_unit("read", "Time to answer a read", Unit::Seconds, own.reads.clone());
    all.register_with_unit("write", "Time to answer a write", Unit::Seconds, own.writes.clone());
    for (name, help, count) in [
        ("timeouts", "Commands without an answer in time", own.timeouts.get()),
        ("refused_connections", "Connections beyond the limit", own.refused_connections.get()),
        ("protocol_errors", "Clients dropped for malformed input", own.protocol_errors.get()),
        ("evicted_clients", "Clients dropped for unread replies", own.evicted_clients.get()),
        ("journal_records", "Records written to the journal", stats.journal.records),
        ("journal_flushes", "Flushes of the journal", stats.journal.flushes),
        ("snapshots_installed", "Snapshots received from a peer", stats.snapshots_installed),
    ] {
        all.register(name, help, ConstCounter::new(count));
    }
    for (name, help, value) in [
        ("is_leader", "Whether this node leads", view.is_some_and(|view| view.role == Role::Leader).into()),
        ("epoch", "The latest term, ballot or view", view.map_or(0, |view| view.epoch.0)),
        ("commit_index", "The last committed entry", view.map_or(0, |view| view.commit.0)),
        ("applied_index", "The last applied entry", node.observer.applied(GROUP).0),
        ("connected_peers", "Peers with a connection", node.env.connected().count() as u64),
        ("connected_clients", "Clients with a connection", frontend.clients.get() as u64),
    ] {
        all.register(name, help, ConstGauge::new(value as i64));
    }
    let mut text = String::new();
    prometheus_client::encoding::text::encode(&mut text, &all).expect("writing to a String cannot fail");
    text
}

pub(crate) async fn serve(frontend: Rc<ClientFrontend>, listener: TcpListener) {
    let frontend = &*frontend;
    let scrape = |accepted: io::Result<(TcpStream, _)>| async move {
        match accepted {
            Ok((stream, _)) => drop(timeout(SCRAPE_TIME, answer(frontend, stream)).await),
            Err(_) => sleep(SCRAPE_TIME).await,
        }
    };
    let accepted = futures::stream::poll_fn(|context| listener.poll_accept(context).map(Some));
    accepted.for_each_concurrent(SCRAPES_AT_ONCE, scrape).await;
}

async fn answer(frontend: &ClientFrontend, stream: TcpStream) -> io::Result<()> {
    let (mut stream, mut head) = (stream.take(HEAD_BYTES_MAX), Vec::new());
    let (status, kind, body) = loop {
        if stream.read_buf(&mut head).await? == 0 {
            return Ok(());
        }
        let mut headers = [httparse::EMPTY_HEADER; 64];
        let mut request = httparse::Request::new(&mut headers);
        let parsed = request.parse(&head);
        let path = request.path.and_then(|path| path.split('?').next());
        match (parsed, request.method, path) {
            (Ok(httparse::Status::Partial), ..) => {}
            (Ok(_), Some("GET"), Some("/metrics")) => break ("200 OK", CONTENT_TYPE, text(frontend)),
            (Ok(_), ..) => {
                break ("404 Not Found", "text/plain", "Only GET /metrics is served.\n".to_owned());
            }
            (Err(error), ..) => break ("400 Bad Request", "text/plain", format!("{error}\n")),
        }
    };
    let length = body.len();
    let head = format!("Content-Type: {kind}\r\nContent-Length: {length}\r\nConnection: close");
    stream.into_inner().write_all(format!("HTTP/1.1 {status}\r\n{head}\r\n\r\n{body}").as_bytes()).await
}
