//! Accepts connections, and serves each client's commands in order.

use std::cell::Cell;
use std::io;
use std::rc::Rc;
use std::time::Duration;

use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};
use tokio::time::{Instant, sleep, timeout, timeout_at};

use crate::handshake;
use crate::local_node::LocalNode;
use crate::memory::{ClientMemoryLimiter, OWN_BYTES};
use crate::metrics::Metrics;
use crate::redis::resp::{self, ParseOutcome, Reply};
use crate::redis::{ClientState, ScanCursors};
use crate::wire::MAGIC;

/// How many connections beyond the limit on clients may be open, so that peers still get in.
pub(crate) const SPARE_CONNECTIONS: usize = 64;
/// How long a spare connection has to send the first byte of a peer's greeting.
const SPARE_TIME: Duration = Duration::from_millis(250);
/// How long a peer's greeting may take.
const GREETING_TIME: Duration = Duration::from_secs(3);
/// How long a large request may take to arrive, once its memory is reserved.
const REQUEST_TIME: Duration = Duration::from_secs(10);
/// How long input is discarded before a close. Closing with unread input could lose the last reply.
const LINGER: Duration = Duration::from_secs(1);
/// The first size of a connection's buffer.
const FIRST_BYTES: usize = 512;

/// The state that all client connections share.
pub(crate) struct ClientFrontend {
    pub(crate) node: Rc<LocalNode>,
    pub(crate) metrics: Metrics,
    pub(crate) cursors: ScanCursors,
    pub(crate) clients: ConnectionCounter,
    pub(crate) max_clients: usize,
    /// The connections that are between a command and the end of its reply.
    pub(crate) busy: ConnectionCounter,
    pub(crate) is_stopping: Cell<bool>,
    spare: ConnectionCounter,
    memory: ClientMemoryLimiter,
}

/// Counts connections. A connection counts for as long as it holds a guard from `enter`.
#[derive(Default)]
pub(crate) struct ConnectionCounter(Rc<()>);

impl ConnectionCounter {
    pub(crate) fn get(&self) -> usize {
        Rc::strong_count(&self.0) - 1
    }

    pub(crate) fn enter(&self) -> Rc<()> {
        Rc::clone(&self.0)
    }

    fn enter_below(&self, limit: usize) -> Option<Rc<()>> {
        (self.get() < limit).then(|| self.enter())
    }
}

impl ClientFrontend {
    pub(crate) fn new(node: Rc<LocalNode>, max_clients: usize) -> Self {
        Self {
            node,
            metrics: Metrics::new(),
            cursors: ScanCursors::new(),
            clients: ConnectionCounter::default(),
            max_clients,
            busy: ConnectionCounter::default(),
            is_stopping: Cell::new(false),
            spare: ConnectionCounter::default(),
            memory: ClientMemoryLimiter::new(),
        }
    }

    pub(crate) async fn accept(self: Rc<Self>, listener: TcpListener) {
        loop {
            let stream = match listener.accept().await {
                Ok((stream, _)) => stream,
                Err(error) => {
                    tracing::warn!("cannot accept a connection: {error}");
                    sleep(Duration::from_millis(100)).await;
                    continue;
                }
            };
            let guard = self.clients.enter_below(self.max_clients);
            let is_client = guard.is_some();
            let Some(guard) = guard.or_else(|| self.spare.enter_below(SPARE_CONNECTIONS)) else {
                self.refuse(stream);
                continue;
            };
            let frontend = Rc::clone(&self);
            self.node.env.run(async move {
                if let Err(error) = frontend.serve_connection(stream, is_client).await {
                    tracing::debug!("a connection ended: {error}");
                }
                drop(guard);
            });
        }
    }

    /// Refuses a connection with the error that its clients recognise.
    fn refuse(&self, stream: TcpStream) {
        self.metrics.refused_connections.inc();
        let _ = stream.into_std().and_then(|mut stream| {
            // Closing with unread input would reset the connection, and could lose the reply.
            let _ = io::Read::read(&mut stream, &mut [0; OWN_BYTES]);
            #[cfg(feature = "sql")]
            if self.node.sql_store().is_some() {
                return io::Write::write(&mut stream, &sql::Connection::refusal());
            }
            io::Write::write(&mut stream, b"-ERR max number of clients reached\r\n")
        });
    }

    /// Serves a new connection. Its first byte distinguishes a peer from a client.
    async fn serve_connection(&self, mut stream: TcpStream, is_client: bool) -> io::Result<()> {
        stream.set_nodelay(true)?;
        let mut first = [0];
        if is_client {
            stream.peek(&mut first).await?;
        } else {
            let _ = timeout(SPARE_TIME, stream.peek(&mut first)).await;
        }
        // The first message of PostgreSQL's protocol begins with its length, whose high byte is zero.
        #[cfg(feature = "sql")]
        if let (true, [0], Some(store)) = (is_client, first, self.node.sql_store()) {
            return Box::pin(self.serve_sql(store, &mut stream)).await;
        }
        if is_client && first == [0] && self.node.sql_store().is_none() {
            // PostgreSQL's clients would wait for ever, because a Redis command ends with a line feed.
            stream.write_all(b"-ERR this cluster was started without --sql\r\n").await?;
            return linger(&mut stream).await;
        }
        // Box both futures, so that a connection that has sent nothing takes little memory.
        if first[0] == MAGIC[0] {
            timeout(GREETING_TIME, Box::pin(handshake::accept(&self.node, stream))).await?
        } else if is_client {
            Box::pin(self.serve_client(&mut stream)).await
        } else {
            self.refuse(stream);
            Ok(())
        }
    }

    async fn serve_client(&self, stream: &mut TcpStream) -> io::Result<()> {
        let (mut input, mut output, mut client) = (Vec::new(), Vec::new(), ClientState::default());
        // `large` is the memory reservation for a large request that is being read: the semaphore permit, the number of
        // reserved bytes, and the request's deadline.
        let mut large = None;
        let (mut used, mut busy) = (0, None);
        while !self.is_stopping.get() {
            let at_most = match resp::parse(&input[used..]) {
                Ok(ParseOutcome::Command(words, bytes)) => {
                    busy.get_or_insert_with(|| self.busy.enter());
                    if !words.is_empty() {
                        client.run(self, &words).await.write(client.version, &mut output);
                    }
                    used += bytes;
                    if client.should_close {
                        break;
                    }
                    if output.len() > OWN_BYTES {
                        self.flush(stream, &mut output, large.is_some()).await?;
                    }
                    continue;
                }
                Ok(ParseOutcome::Partial { at_most }) => at_most,
                Err(error) => {
                    self.metrics.protocol_errors.inc();
                    Reply::error(format!("ERR Protocol error: {error}")).write(client.version, &mut output);
                    break;
                }
            };
            self.flush(stream, &mut output, large.is_some()).await?;
            busy = None;
            input.drain(..used);
            if std::mem::take(&mut used) > 0 {
                // A request has just been consumed. If the remaining input is still large, keep the memory reservation
                // and renew its deadline. Otherwise release the reservation.
                input.shrink_to(input.len().max(OWN_BYTES));
                large = large.filter(|_| input.len() >= OWN_BYTES);
                large = large.map(|(permit, bytes, _)| (permit, bytes, Instant::now() + REQUEST_TIME));
            }
            if large.is_none() && input.len() >= OWN_BYTES {
                large =
                    Some((self.memory.for_request(at_most).await, at_most, Instant::now() + REQUEST_TIME));
            }
            let limit = large.as_ref().map_or(OWN_BYTES, |(_, bytes, _)| at_most.min(*bytes));
            assert!(
                input.len() < limit,
                "the input buffer must have room for more bytes while a request is incomplete"
            );
            input.reserve_exact(input.len().max(FIRST_BYTES).min(limit - input.len()));
            let mut allowed = (&mut *stream).take((limit - input.len()) as u64);
            let read = match &large {
                Some((.., deadline)) => timeout_at(*deadline, allowed.read_buf(&mut input)).await??,
                None => allowed.read_buf(&mut input).await?,
            };
            if read == 0 {
                return Ok(());
            }
        }
        self.flush(stream, &mut output, large.is_some()).await?;
        drop((busy, large, input));
        linger(stream).await
    }

    /// No further command is read until this returns, so a slow reader holds one reply at most. A client that also
    /// holds request memory is dropped after a timeout, because other clients wait for that memory.
    async fn flush(
        &self,
        stream: &mut TcpStream,
        output: &mut Vec<u8>,
        holds_memory: bool,
    ) -> io::Result<()> {
        if output.len() <= OWN_BYTES && !holds_memory {
            stream.write_all(output).await?;
            output.clear();
            return Ok(());
        }
        let output = std::mem::take(output);
        let unread = self.memory.for_reply(output.len());
        tokio::select! {
            biased;
            written = stream.write_all(&output) => return written,
            () = unread.evicted.notified() => {}
            () = sleep(REQUEST_TIME), if holds_memory => {}
        }
        self.metrics.evicted_clients.inc();
        Err(io::Error::other("it did not read its replies"))
    }
}

/// Closes a connection without losing its last reply.
pub(crate) async fn linger(stream: &mut TcpStream) -> io::Result<()> {
    stream.shutdown().await?;
    let mut ignored = vec![0; OWN_BYTES];
    let discard = async { while stream.read(&mut ignored).await.is_ok_and(|read| read > 0) {} };
    Ok(timeout(LINGER, discard).await?)
}
