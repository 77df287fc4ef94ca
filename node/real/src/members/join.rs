//! A new server's request to join, as a client of a running one.

use std::io;
use std::net::SocketAddr;
use std::time::Duration;

use contract::NodeId;
use serde::{Deserialize, Serialize};
use tokio::io::{AsyncBufReadExt, AsyncReadExt, AsyncWriteExt, BufReader};
use tokio::net::TcpStream;
use tokio::time::{Instant, sleep, timeout};

use super::{Directory, IDS_MAX};
use crate::config::Config;
use crate::error::ServerError;
use crate::local_node::COMMAND_TIMEOUT;

/// How long a new server tries to reach a majority.
const PATIENCE: Duration = Duration::from_secs(20);
const REPLY_BYTES_MAX: u64 = 64 << 10;

/// The reply to `CLUSTER ADD`, in JSON.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct Welcome {
    pub(crate) node: NodeId,
    pub(crate) cluster: String,
    pub(crate) protocol: String,
    pub(crate) sharded: bool,
    #[serde(default)]
    pub(crate) sql: bool,
    pub(crate) founders: u16,
    pub(crate) directory: Directory,
}

/// Asks the servers of [`Config::join`] in turn. A repeated request gets the same id.
pub(crate) async fn join(config: &Config) -> Result<Welcome, ServerError> {
    let (deadline, mut servers) = (Instant::now() + PATIENCE, config.join.iter().cycle());
    loop {
        let server = *servers.next().expect("a server that joins has an address to ask");
        let why = match timeout(2 * COMMAND_TIMEOUT, ask(server, config)).await {
            Ok(Ok(Ok(welcome))) => return Ok(welcome),
            Ok(Ok(Err(why))) if why.starts_with("ERR") => return Err(ServerError::Join { server, why }),
            Ok(Ok(Err(why))) => why,
            Ok(Err(error)) => error.to_string(),
            Err(_) => "it does not answer".to_owned(),
        };
        if Instant::now() > deadline {
            return Err(ServerError::Join { server, why });
        }
        sleep(Duration::from_millis(100)).await;
    }
}

/// The inner error is the server's reply.
async fn ask(server: SocketAddr, config: &Config) -> io::Result<Result<Welcome, String>> {
    let words = ["CLUSTER".to_owned(), "ADD".to_owned(), config.listen.to_string()];
    let words = Vec::from_iter(words.into_iter().chain(config.replaces.map(|old| old.to_string())));
    let request = words
        .iter()
        .fold(format!("*{}\r\n", words.len()), |all, word| format!("{all}${}\r\n{word}\r\n", word.len()));
    let mut stream = TcpStream::connect(server).await?;
    stream.write_all(request.as_bytes()).await?;
    // JSON without indentation has no line break, so the string is the reply's second line.
    let mut lines = BufReader::new(stream.take(REPLY_BYTES_MAX)).lines();
    let first = lines.next_line().await?.unwrap_or_default();
    if let Some(why) = first.strip_prefix('-') {
        return Ok(Err(why.replace(char::is_control, "?")));
    }
    let welcome: Welcome = serde_json::from_str(&lines.next_line().await?.unwrap_or_default())?;
    let is_valid = (1..welcome.node.0).contains(&welcome.founders)
        && welcome.node.0 <= IDS_MAX
        && welcome.directory.is_valid()
        && welcome.directory.state(welcome.node).is_some();
    if is_valid { Ok(Ok(welcome)) } else { Err(io::Error::other("its reply gives no valid id")) }
}
