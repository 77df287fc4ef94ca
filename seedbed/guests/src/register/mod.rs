//! An HTTP service on three servers, built on the unchanged crates `axum`, `hyper` and `tokio`. Every key is an ABD
//! register (Attiya, Bar-Noy and Dolev, "Sharing memory robustly in message-passing systems", J. ACM 42, 1995).
//!
//! In the program `axum`, every read and write needs a majority. `axum-own-copy` has a planted bug: a server answers a
//! read from its own copy, which may be stale.
//!
//! | Request | |
//! |---|---|
//! | `GET /keys/K`, `PUT /keys/K` | what clients ask any server |
//! | `GET /copies/K`, `PUT /copies/K` | what servers ask each other: a value with its version |

mod copies;

use std::io;
use std::sync::Arc;
use std::time::Duration;

use axum::body::Bytes;
use axum::extract::{Path, State};
use axum::http::{Method, Request, StatusCode};
use axum::routing::{Router, get};
use http_body_util::{BodyExt as _, Full};
use hyper::server::conn::http1::Builder;
use hyper_util::rt::TokioIo;
use hyper_util::service::TowerToHyperService;
use seedbed::contract::kv::{Op, Ret};
use seedbed::net::{TcpListener, TcpStream};
use seedbed::{Failure, Node, Testbed};
use tokio::task::JoinSet;
use tokio::time::timeout;

use copies::{Copies, Copy};

/// How the variants of the program serve reads.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum ReadMode {
    /// The server reads from a majority, and writes the result back before it answers.
    Majority,
    /// The planted bug: a server answers with its own copy.
    Own,
}

/// Servers and their clients.
pub fn cluster(reads: ReadMode) -> impl Fn(&mut Testbed) + Send + Sync {
    move |bed| {
        bed.on_tokio();
        bed.servers(move |node| serve(node, reads));
        bed.requests(request);
    }
}

struct Server {
    node: Node,
    copies: Copies,
    reads: ReadMode,
}

async fn serve(node: Node, reads: ReadMode) -> io::Result<()> {
    let server = Arc::new(Server { copies: Copies::open().await?, node, reads });
    let router = Router::new()
        .route("/keys/{key}", get(read).put(write))
        .route("/copies/{key}", get(copy).put(keep))
        .with_state(server);
    let listener = TcpListener::bind("0.0.0.0:80").await?;
    loop {
        let (connection, _) = listener.accept().await?;
        let service = TowerToHyperService::new(router.clone());
        // Omit the `date` header: it reads the wall clock, which would break determinism.
        let http = Builder::new().auto_date_header(false).serve_connection(TokioIo::new(connection), service);
        tokio::spawn(http);
    }
}

type HttpResult<T> = Result<T, StatusCode>;

async fn read(State(server): State<Arc<Server>>, Path(key): Path<String>) -> HttpResult<Bytes> {
    let copy = match server.reads {
        ReadMode::Own => server.copies.get(&key).await,
        ReadMode::Majority => {
            let newest = server.newest(&key).await?;
            // Write the copy back to a majority, so that no later read returns an older value.
            server.spread(&key, &newest).await?;
            newest
        }
    };
    if copy == Copy::default() { Err(StatusCode::NOT_FOUND) } else { Ok(copy.value.into()) }
}

async fn write(
    State(server): State<Arc<Server>>,
    Path(key): Path<String>,
    value: Bytes,
) -> HttpResult<StatusCode> {
    let (counter, _) = server.newest(&key).await?.version;
    // The random number breaks ties between concurrent writers with the same counter.
    let version = (counter + 1, server.node.random());
    server.spread(&key, &Copy { version, value: value.to_vec() }).await?;
    Ok(StatusCode::NO_CONTENT)
}

async fn copy(State(server): State<Arc<Server>>, Path(key): Path<String>) -> Vec<u8> {
    server.copies.get(&key).await.encode()
}

async fn keep(
    State(server): State<Arc<Server>>,
    Path(key): Path<String>,
    body: Bytes,
) -> HttpResult<StatusCode> {
    let copy = Copy::decode(&body).ok_or(StatusCode::BAD_REQUEST)?;
    server.copies.keep(&key, copy).await.map_err(|_| StatusCode::INTERNAL_SERVER_ERROR)?;
    Ok(StatusCode::NO_CONTENT)
}

impl Server {
    /// The newest copy that a majority has.
    async fn newest(&self, key: &str) -> HttpResult<Copy> {
        let answers = self.majority(Method::GET, key, Bytes::new()).await?;
        let copies = answers.iter().map(|answer| {
            Copy::decode(answer).expect("the register value received from a peer should decode")
        });
        Ok(copies.max_by_key(|copy| copy.version).unwrap_or_default())
    }

    /// Stores a copy on a majority.
    async fn spread(&self, key: &str, copy: &Copy) -> HttpResult<()> {
        self.majority(Method::PUT, key, copy.encode().into()).await.map(drop)
    }

    /// Asks all servers, this one too, and returns the first answers of a majority.
    async fn majority(&self, method: Method, key: &str, body: Bytes) -> HttpResult<Vec<Bytes>> {
        let mut asked = JoinSet::new();
        for server in 1..=self.node.nodes() {
            asked.spawn(ask(server, method.clone(), format!("/copies/{key}"), body.clone()));
        }
        let mut answers = Vec::new();
        while let Some(answer) = asked.join_next().await {
            if let Ok(Ok((status, answer))) = answer
                && status.is_success()
            {
                answers.push(answer);
                if answers.len() > usize::from(self.node.nodes()) / 2 {
                    return Ok(answers);
                }
            }
        }
        Err(StatusCode::SERVICE_UNAVAILABLE)
    }
}

/// One request over a connection of its own.
async fn ask(server: u16, method: Method, path: String, body: Bytes) -> io::Result<(StatusCode, Bytes)> {
    let connection = TcpStream::connect((format!("n{server}").as_str(), 80)).await?;
    let (mut sender, connection) =
        hyper::client::conn::http1::handshake(TokioIo::new(connection)).await.map_err(io::Error::other)?;
    tokio::spawn(connection);
    let request = Request::builder().method(method).uri(path).header("host", format!("n{server}"));
    let request = request.body(Full::new(body)).map_err(io::Error::other)?;
    let response = sender.send_request(request).await.map_err(io::Error::other)?;
    let status = response.status();
    Ok((status, response.into_body().collect().await.map_err(io::Error::other)?.to_bytes()))
}

/// A client asks its own server.
async fn request(node: Node, op: Op) -> Result<Ret, Failure> {
    let server = node.number() % node.nodes() + 1;
    let (method, key, value) = match &op {
        Op::Put { key, value } => (Method::PUT, key, Bytes::copy_from_slice(value)),
        Op::Get { key } => (Method::GET, key, Bytes::new()),
        other => unreachable!("the register supports only get and put, not {other}"),
    };
    let path = format!("/keys/{}", String::from_utf8_lossy(key));
    let asked = timeout(Duration::from_millis(500), ask(server, method, path, value)).await;
    match asked.map_err(io::Error::from)?? {
        (StatusCode::OK, value) => Ok(Ret::Value(Some((&value[..]).into()))),
        (StatusCode::NO_CONTENT, _) => Ok(Ret::Done),
        (StatusCode::NOT_FOUND, _) => Ok(Ret::Value(None)),
        (status, _) => Err(io::Error::other(status.to_string()).into()),
    }
}
