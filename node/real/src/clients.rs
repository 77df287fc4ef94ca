//! Accepts connections, and serves each client's commands in order.

use std::cell::Cell;
use std::io;
use std::rc::Rc;
use std::time::Duration;

use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};
use tokio::time::{Instant, sleep, timeout, timeout_at};

use crate::metrics::Metrics;
use crate::peers;
use crate::redis::resp::{self, Parsed, Reply};
use crate::redis::{Client, Cursors};
use crate::room::{OWN_BYTES, Room};
use crate::station::Station;
use crate::wire::MAGIC;

/// How many connections beyond the limit on clients may be open, so that peers still get in.
pub(crate) const SPARE_CONNECTIONS: usize = 64;
/// How long such a connection has to show that it is a peer's.
const SPARE_TIME: Duration = Duration::from_millis(250);
/// How long a peer's greeting may take.
const GREETING_TIME: Duration = Duration::from_secs(3);
/// How long a large request may take to arrive, once there is room for it.
const REQUEST_TIME: Duration = Duration::from_secs(10);
/// How long a refused client may go on sending, so that it gets to read why.
const LINGER: Duration = Duration::from_secs(1);
/// The first size of a connection's buffer.
const FIRST_BYTES: usize = 512;

/// What all clients share.
pub(crate) struct Front {
    pub(crate) station: Rc<Station>,
    pub(crate) metrics: Metrics,
    pub(crate) cursors: Cursors,
    pub(crate) clients: Count,
    pub(crate) max_clients: usize,
    /// The connections that are between a command and the end of its reply.
    pub(crate) busy: Count,
    pub(crate) is_stopping: Cell<bool>,
    spare: Count,
    room: Room,
}

/// Counts the guards that exist.
#[derive(Default)]
pub(crate) struct Count(Rc<()>);

impl Count {
    pub(crate) fn get(&self) -> usize {
        Rc::strong_count(&self.0) - 1
    }

    fn enter(&self) -> Rc<()> {
        Rc::clone(&self.0)
    }

    fn enter_below(&self, limit: usize) -> Option<Rc<()>> {
        (self.get() < limit).then(|| self.enter())
    }
}

impl Front {
    pub(crate) fn new(station: Rc<Station>, max_clients: usize) -> Self {
        Self {
            station,
            metrics: Metrics::new(),
            cursors: Cursors::new(),
            clients: Count::default(),
            max_clients,
            busy: Count::default(),
            is_stopping: Cell::new(false),
            spare: Count::default(),
            room: Room::new(),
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
            let seat = self.clients.enter_below(self.max_clients);
            let is_client = seat.is_some();
            let Some(seat) = seat.or_else(|| self.spare.enter_below(SPARE_CONNECTIONS)) else {
                self.turn_away(stream);
                continue;
            };
            let front = Rc::clone(&self);
            self.station.world.run(async move {
                if let Err(error) = front.meet(stream, is_client).await {
                    tracing::debug!("a connection ended: {error}");
                }
                drop(seat);
            });
        }
    }

    /// The words are those of Redis, which clients know.
    fn turn_away(&self, stream: TcpStream) {
        self.metrics.refused_connections.inc();
        let _ = stream.into_std().and_then(|mut stream| {
            // Closing with unread input would reset the connection, and could lose the reply.
            let _ = io::Read::read(&mut stream, &mut [0; OWN_BYTES]);
            io::Write::write(&mut stream, b"-ERR max number of clients reached\r\n")
        });
    }

    async fn meet(&self, mut stream: TcpStream, is_client: bool) -> io::Result<()> {
        stream.set_nodelay(true)?;
        let mut first = [0];
        if is_client {
            stream.peek(&mut first).await?;
        } else {
            let _ = timeout(SPARE_TIME, stream.peek(&mut first)).await;
        }
        // Boxed, so that an idle connection stays small.
        if first[0] == MAGIC[0] {
            timeout(GREETING_TIME, Box::pin(peers::welcome(&self.station, stream))).await?
        } else if is_client {
            Box::pin(self.converse(&mut stream)).await
        } else {
            self.turn_away(stream);
            Ok(())
        }
    }

    async fn converse(&self, stream: &mut TcpStream) -> io::Result<()> {
        let (mut input, mut output, mut client) = (Vec::new(), Vec::new(), Client::default());
        // The room for a large request: its permit, its size and its deadline.
        let mut large = None;
        let (mut used, mut busy) = (0, None);
        while !self.is_stopping.get() {
            let at_most = match resp::parse(&input[used..]) {
                Ok(Parsed::Command(words, bytes)) => {
                    busy.get_or_insert_with(|| self.busy.enter());
                    if !words.is_empty() {
                        client.run(self, &words).await.write(client.version, &mut output);
                    }
                    used += bytes;
                    if client.is_leaving {
                        break;
                    }
                    if output.len() > OWN_BYTES {
                        self.flush(stream, &mut output, large.is_some()).await?;
                    }
                    continue;
                }
                Ok(Parsed::Partial { at_most }) => at_most,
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
                input.shrink_to(input.len().max(OWN_BYTES));
                large = large.filter(|_| input.len() >= OWN_BYTES);
                large = large.map(|(room, bytes, _)| (room, bytes, Instant::now() + REQUEST_TIME));
            }
            if large.is_none() && input.len() >= OWN_BYTES {
                large = Some((self.room.for_request(at_most).await, at_most, Instant::now() + REQUEST_TIME));
            }
            let limit = large.as_ref().map_or(OWN_BYTES, |(_, bytes, _)| at_most.min(*bytes));
            assert!(input.len() < limit, "a request that is incomplete has room to grow");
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
        stream.shutdown().await?;
        let mut ignored = vec![0; OWN_BYTES];
        let discard = async { while stream.read(&mut ignored).await.is_ok_and(|read| read > 0) {} };
        Ok(timeout(LINGER, discard).await?)
    }

    /// No further command is read until this returns, so a slow reader holds one reply at most. If it also holds room
    /// for a request, it must not keep others waiting for ever.
    async fn flush(&self, stream: &mut TcpStream, output: &mut Vec<u8>, holds_room: bool) -> io::Result<()> {
        if output.len() <= OWN_BYTES && !holds_room {
            stream.write_all(output).await?;
            output.clear();
            return Ok(());
        }
        let output = std::mem::take(output);
        let unread = self.room.for_reply(output.len());
        tokio::select! {
            biased;
            written = stream.write_all(&output) => return written,
            () = unread.evicted.notified() => {}
            () = sleep(REQUEST_TIME), if holds_room => {}
        }
        self.metrics.evicted_clients.inc();
        Err(io::Error::other("it did not read its replies"))
    }
}
