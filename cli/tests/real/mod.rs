//! Real servers, as child processes on loopback. Tests wait for conditions, and measure no time.

mod bad_input;
mod cluster;
mod courses;
mod damage;
mod folders;
mod members;
mod sessions;
mod sharded;
#[cfg(feature = "sql")]
mod sql;
mod torture;

use std::io::{BufRead, BufReader, Read, Write};
use std::net::{SocketAddr, TcpStream};
use std::time::Duration;

use contract::NodeId;
use rig::cluster::{Cluster, Launch};

use crate::command::TestDir;

/// Far longer than any operation takes, even on a busy machine.
const TIMEOUT: Duration = Duration::from_secs(60);
const N1: NodeId = NodeId(1);

/// The program `redis-cli` or `redis-server`. Without it a test says so and passes, unless `REDIS_CLI` is set.
fn redis(program: &'static str) -> Option<&'static str> {
    let is_there = std::process::Command::new(program).arg("--version").output().is_ok();
    assert!(is_there || std::env::var_os("REDIS_CLI").is_none(), "{program} is not on the PATH");
    if !is_there {
        let _ = writeln!(std::io::stderr(), "skipped: {program} is not installed");
    }
    is_there.then_some(program)
}

fn launch(more: &str) -> Launch {
    let usual =
        "serve --data {data} --listen 127.0.0.1:{port} --peers {peers} --cluster-id test --stop-with-stdin";
    let arguments = usual.split(' ').chain(more.split_whitespace()).map(str::to_owned).collect();
    Launch { program: env!("CARGO_BIN_EXE_seedbed").into(), arguments }
}

/// Waits until `holds` returns true. `what` describes the condition.
#[track_caller]
fn eventually(what: &str, mut holds: impl FnMut() -> bool) {
    let pause = Duration::from_millis(20);
    for _ in 0..TIMEOUT.as_millis() / pause.as_millis() {
        if holds() {
            return;
        }
        rig::block_on(rig::sleep(pause));
    }
    panic!("timed out waiting until {what}");
}

struct TestCluster {
    cluster: Cluster,
    place: TestDir,
}

impl TestCluster {
    fn start(name: &str, nodes: u16, more: &str) -> Self {
        let mut servers = Self::unstarted(name, nodes);
        servers.restart(more);
        servers
    }

    fn unstarted(name: &str, nodes: u16) -> Self {
        let place = TestDir::new(&format!("real-{name}"));
        Self {
            cluster: Cluster::new(&place.0, nodes, 0).expect("reserving ports and folders should succeed"),
            place,
        }
    }

    /// Starts the servers that are down, and returns the leader.
    fn restart(&mut self, more: &str) -> NodeId {
        self.cluster.start_all(&launch(more)).expect("the servers should start");
        self.leader()
    }

    fn leader(&mut self) -> NodeId {
        rig::block_on(self.cluster.settle(TIMEOUT)).expect("the servers should elect a leader")
    }

    fn client(&self, node: NodeId) -> RawClient {
        RawClient::of(self.cluster.address(node))
    }

    fn info(&self, node: NodeId, field: &str) -> String {
        rig::block_on(self.cluster.info(node)).and_then(|mut info| info.remove(field)).unwrap_or_default()
    }

    fn log(&self, node: NodeId) -> String {
        self.place.read(&format!("{node}.log"))
    }

    /// The most memory that a node has held, in MiB (`VmHWM` in proc_pid_status(5)).
    fn peak(&self, node: NodeId) -> u64 {
        let status = std::fs::read_to_string(format!(
            "/proc/{}/status",
            self.cluster.process(node).expect("the node should be running")
        ));
        let status = status.expect("/proc/PID/status should be readable");
        let line = status
            .lines()
            .find_map(|line| line.strip_prefix("VmHWM:"))
            .expect("/proc/PID/status should list VmHWM");
        line.trim_end_matches("kB").trim().parse::<u64>().expect("VmHWM should be a number") >> 10
    }
}

/// A client that blocks, and can send anything.
struct RawClient(BufReader<TcpStream>);

fn request(words: &[&[u8]]) -> Vec<u8> {
    let bulk = |word: &&[u8]| [format!("${}\r\n", word.len()).as_bytes(), word, b"\r\n"].concat();
    let mut parts = vec![format!("*{}\r\n", words.len()).into_bytes()];
    parts.extend(words.iter().map(bulk));
    parts.concat()
}

impl RawClient {
    fn of(address: SocketAddr) -> Self {
        let stream = TcpStream::connect(address).expect("the server should accept a connection");
        stream.set_read_timeout(Some(TIMEOUT)).expect("setting a read timeout should succeed");
        Self(BufReader::with_capacity(256, stream))
    }

    fn send(&mut self, bytes: &[u8]) -> &mut Self {
        self.0.get_mut().write_all(bytes).expect("sending to the server should succeed");
        self
    }

    /// A string's content, or else the reply's first line.
    fn reply(&mut self) -> String {
        let mut line = String::new();
        self.0.read_line(&mut line).expect("the server should reply");
        let Some(Ok(length)) = line.trim_end().strip_prefix('$').map(str::parse::<usize>) else {
            return line.trim_end().to_owned();
        };
        let mut bytes = vec![0; length + 2];
        self.0.read_exact(&mut bytes).expect("the server should reply");
        String::from_utf8_lossy(&bytes[..length]).into_owned()
    }

    /// Sends a command whose words are separated by spaces. A command that timed out on a busy machine is sent again.
    fn call(&mut self, line: &str) -> String {
        let request = request(&Vec::from_iter(line.split(' ').map(str::as_bytes)));
        let mut replies = (0..10).map(|_| self.send(&request).reply());
        replies
            .find(|reply| !reply.starts_with("-TIMEOUT"))
            .expect("the server answered the command with a timeout ten times in a row")
    }

    /// Reads until the server closes the connection.
    fn rest(&mut self) -> String {
        let mut bytes = Vec::new();
        if let Err(error) = self.0.read_to_end(&mut bytes) {
            assert_eq!(
                error.kind(),
                std::io::ErrorKind::ConnectionReset,
                "the server should close the connection"
            );
        }
        String::from_utf8_lossy(&bytes).into_owned()
    }
}
