//! The probes of sockets.

use std::io::{self, IoSlice};
use std::net::SocketAddr;
use std::path::Path;

use tokio::io::{AsyncBufReadExt as _, AsyncReadExt as _, AsyncWrite as _, AsyncWriteExt as _, BufReader};

use super::super::net::{self, TcpListener, TcpSocket, TcpStream, UdpSocket, UnixListener, UnixStream};
use super::{MOMENT, Results, kind, probe, time};

const LOCAL: &str = "127.0.0.1:0";

/// Lets packets in flight arrive.
async fn settle() {
    time::sleep(MOMENT).await;
}

async fn pair() -> io::Result<(TcpStream, TcpStream)> {
    let listener = TcpListener::bind(LOCAL).await?;
    Ok((TcpStream::connect(listener.local_addr()?).await?, listener.accept().await?.0))
}

/// A port on which nothing listens.
fn reserved() -> io::Result<TcpSocket> {
    let socket = TcpSocket::new_v4()?;
    socket.set_keepalive(true)?;
    socket.bind(([127, 0, 0, 1], 0).into()).map(|()| socket)
}

async fn write_at_both_ends(bytes: usize) -> io::Result<()> {
    let ((mut near, mut far), data) = (pair().await?, vec![0; bytes]);
    tokio::try_join!(near.write_all(&data), far.write_all(&data)).map(drop)
}

async fn datagrams() -> io::Result<(UdpSocket, SocketAddr)> {
    let socket = UdpSocket::bind(LOCAL).await?;
    socket.local_addr().map(|own| (socket, own))
}

pub(super) async fn probe_streams(results: &mut Results, folder: &Path) {
    let at = |name: &str| folder.join(name);
    probe(results, "listen on `127.0.0.1`", async { Ok(TcpListener::bind(LOCAL).await?.local_addr()?.ip()) })
        .await;
    probe(results, "listen on `localhost`", async {
        Ok(TcpListener::bind("localhost:0").await?.local_addr()?.ip().is_loopback())
    })
    .await;
    probe(results, "listen on `[::1]`", async { Ok(TcpListener::bind("[::1]:0").await?.local_addr()?.ip()) })
        .await;
    probe(results, "addresses of a loopback connection", async {
        let (near, far) = pair().await?;
        Ok((near.peer_addr()? == far.local_addr()?, far.peer_addr()?.ip()))
    })
    .await;
    probe(results, "listen twice", async {
        let first = TcpListener::bind(LOCAL).await?;
        TcpListener::bind(first.local_addr()?).await.map(drop)
    })
    .await;
    probe(results, "connect to a closed port", async {
        let closed = reserved()?;
        TcpStream::connect(closed.local_addr()?).await.map(drop)
    })
    .await;
    probe(results, "connect without a port", async { TcpStream::connect("127.0.0.1").await.map(drop) }).await;
    probe(results, "look up a host", async {
        Ok(Vec::from_iter(net::lookup_host(("127.0.0.1".to_owned(), 80)).await?))
    })
    .await;
    probe(results, "listen and connect with `TcpSocket`", async {
        let listener = reserved()?.listen(8)?;
        let near = TcpSocket::new_v4()?.connect(listener.local_addr()?).await?;
        Ok(listener.accept().await?.1 == near.local_addr()?)
    })
    .await;
    probe(results, "bind a `TcpSocket` twice", async { reserved()?.bind(([127, 0, 0, 1], 0).into()) }).await;
    probe(results, "write after a shutdown", async {
        let (mut near, _far) = pair().await?;
        near.shutdown().await?;
        near.write(b"a").await
    })
    .await;
    probe(results, "shut down twice", async {
        let (mut near, _far) = pair().await?;
        near.shutdown().await?;
        near.shutdown().await
    })
    .await;
    probe(results, "write to a peer that has closed", async {
        let mut near = pair().await?.0;
        let mut results = Vec::new();
        for _ in 0..2 {
            settle().await;
            results.push(kind(near.write(b"a").await));
        }
        Ok((results, kind(near.read(&mut [0]).await)))
    })
    .await;
    probe(results, "close with unread bytes", async {
        let (mut near, far) = pair().await?;
        near.write_all(b"a").await?;
        far.readable().await?;
        drop(far);
        Ok([kind(near.read(&mut [0]).await), kind(near.read(&mut [0]).await), kind(near.write(b"a").await)])
    })
    .await;
    probe(results, "both sides write 100 KiB before they read", async {
        write_at_both_ends(100 << 10).await
    })
    .await;
    probe(results, "both sides write 1 MiB before they read", async { write_at_both_ends(1 << 20).await })
        .await;
    probe(results, "read into an empty buffer", async {
        let (mut near, _far) = pair().await?;
        near.read(&mut []).await
    })
    .await;
    probe(results, "write nothing", async {
        let (mut near, _far) = pair().await?;
        near.write(&[]).await
    })
    .await;
    probe(results, "read two writes at once", async {
        let (mut near, mut far) = pair().await?;
        near.set_nodelay(true)?;
        for part in [b"12", b"34"] {
            near.write_all(part).await?;
        }
        settle().await;
        far.read(&mut [0; 8]).await
    })
    .await;
    probe(results, "write several buffers", async {
        let (mut near, _far) = pair().await?;
        Ok((near.is_write_vectored(), near.write_vectored(&[b"12", b"34"].map(|it| IoSlice::new(it))).await?))
    })
    .await;
    probe(results, "read lines until the write half is dropped", async {
        let (near, far) = pair().await?;
        let (_reading, mut writing) = near.into_split();
        writing.write_all(b"one\ntwo").await?;
        drop(writing);
        let mut lines = BufReader::new(far).lines();
        Ok([lines.next_line().await?, lines.next_line().await?, lines.next_line().await?])
    })
    .await;
    probe(results, "close a listener before it accepts", async {
        let listener = TcpListener::bind(LOCAL).await?;
        let mut near = TcpStream::connect(listener.local_addr()?).await?;
        settle().await;
        drop(listener);
        near.read(&mut [0]).await
    })
    .await;
    probe(results, "peek, then read", async {
        let ((mut near, mut far), mut seen) = (pair().await?, [0; 4]);
        near.write_all(b"12").await?;
        Ok((far.peek(&mut seen).await?, seen, far.read(&mut seen).await?))
    })
    .await;
    probe(results, "try to read before and after readiness", async {
        let (near, far) = pair().await?;
        let early = kind(far.try_read(&mut [0]));
        near.writable().await?;
        near.try_write(b"a")?;
        far.readable().await?;
        Ok((early, far.try_read(&mut [0; 4])?))
    })
    .await;
    probe(results, "readiness at the end of a stream", async {
        let near = pair().await?.0;
        near.readable().await?;
        near.try_read(&mut [0])
    })
    .await;
    probe(results, "talk over a Unix socket", async {
        let listener = UnixListener::bind(at("socket"))?;
        UnixStream::connect(at("socket")).await?.write_all(b"hello").await?;
        let mut text = String::new();
        listener.accept().await?.0.read_to_string(&mut text).await?;
        Ok(text)
    })
    .await;
    probe(results, "listen twice on a Unix socket", async {
        let _first = UnixListener::bind(at("twice"))?;
        UnixListener::bind(at("twice")).map(drop)
    })
    .await;
    probe(results, "connect to a missing Unix socket", async {
        UnixStream::connect(at("nobody")).await.map(drop)
    })
    .await;
    probe(results, "listen again on the path of a closed Unix socket", async {
        drop(UnixListener::bind(at("stale"))?);
        UnixListener::bind(at("stale")).map(drop)
    })
    .await;
}

pub(super) async fn probe_datagrams(results: &mut Results) {
    probe(results, "send the largest datagram, and a larger one", async {
        let (socket, own) = datagrams().await?;
        Ok((socket.send_to(&[0; 65_507], own).await?, socket.send_to(&[0; 65_508], own).await.is_err()))
    })
    .await;
    probe(results, "receive into a short buffer", async {
        let (socket, own) = datagrams().await?;
        socket.send_to(b"1234", own).await?;
        Ok(socket.recv_from(&mut [0; 2]).await?.0)
    })
    .await;
    probe(results, "send twice to a closed port", async {
        let (socket, closed) = (datagrams().await?.0, datagrams().await?.1);
        socket.connect(closed).await?;
        socket.send(b"a").await?;
        settle().await;
        socket.send(b"a").await
    })
    .await;
    probe(results, "send without a peer", async { datagrams().await?.0.send(b"a").await }).await;
    probe(results, "receive without a peer", async {
        let (socket, own) = datagrams().await?;
        socket.send_to(b"a", own).await?;
        socket.recv(&mut [0; 2]).await
    })
    .await;
    probe(results, "send more datagrams than the buffer holds", async {
        let (socket, own) = datagrams().await?;
        for _ in 0..50_000 {
            socket.send_to(&[0; 1000], own).await?;
        }
        socket.readable().await?;
        Ok((1..50_000).contains(&std::iter::from_fn(|| socket.try_recv_from(&mut [0]).ok()).count()))
    })
    .await;
    probe(results, "two receivers share a socket", async {
        let (socket, own) = datagrams().await?;
        let receive = async || socket.recv_from(&mut [0]).await.map(|it| it.0);
        let send = async {
            settle().await;
            socket.send_to(b"a", own).await.and(socket.send_to(b"b", own).await)
        };
        tokio::try_join!(receive(), receive(), send)
    })
    .await;
    probe(results, "peek at a datagram", async {
        let (socket, own) = datagrams().await?;
        socket.writable().await?;
        socket.try_send_to(b"12", own)?;
        Ok((
            socket.peek_from(&mut [0; 4]).await?.0,
            socket.try_recv_from(&mut [0; 4])?.0,
            kind(socket.try_recv_from(&mut [0])),
        ))
    })
    .await;
}
