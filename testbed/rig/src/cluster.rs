//! Servers as child processes, each with a folder, a log file and a loopback port.

use std::collections::BTreeMap;
use std::ffi::OsString;
use std::fs::{self, File};
use std::io::{self, Read, Seek, SeekFrom};
use std::net::{Ipv4Addr, SocketAddr};
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::time::Duration;

use contract::NodeId;
use tokio::net::TcpSocket;
use tokio::time::{Instant, sleep};

use crate::RigError;
use crate::client::{Connection, Reply};

/// How long a server has to stop before it is killed.
const GRACE: Duration = Duration::from_secs(5);
/// From "Process Creation Flags" in the Win32 reference.
#[cfg(windows)]
const CREATE_NEW_PROCESS_GROUP: u32 = 0x200;
/// How long a server has to report its state.
const INFO_TIMEOUT: Duration = Duration::from_millis(500);
const POLL: Duration = Duration::from_millis(10);

/// A server's command line. No shell reads it.
///
/// In each argument, `{id}` stands for the node's number, `{port}` for its port and `{data}` for its folder. `{peers}`
/// stands for the addresses of all nodes, in order and with commas.
#[derive(Clone, Debug)]
pub struct Launch {
    /// The program. It must stay in the foreground.
    pub program: OsString,
    /// Its arguments.
    pub arguments: Vec<String>,
}

/// Some servers. Dropping it kills them.
#[derive(Debug)]
pub struct Cluster {
    nodes: Vec<ServerProcess>,
}

#[derive(Debug)]
struct ServerProcess {
    address: SocketAddr,
    /// Keeps the port from others while the server is down.
    _held: Option<TcpSocket>,
    /// Where this node finds each node.
    peers: Vec<SocketAddr>,
    data: PathBuf,
    /// `None` once it is reaped.
    child: Option<Child>,
}

/// Binds a loopback port without listening. Port 0 picks a free one.
///
/// On Linux a server can bind the same port if both set `SO_REUSEADDR` (socket(7)). Elsewhere the port is released.
fn reserve_port(port: u16) -> io::Result<(SocketAddr, Option<TcpSocket>)> {
    let socket = TcpSocket::new_v4()?;
    socket.set_reuseaddr(cfg!(unix))?;
    socket.bind((Ipv4Addr::LOCALHOST, port).into())?;
    Ok((socket.local_addr()?, cfg!(target_os = "linux").then_some(socket)))
}

impl Cluster {
    /// Reserves a port and a folder in `folder` for each node. Ports count up from `first_port`, unless that is 0.
    pub fn new(folder: &Path, nodes: u16, first_port: u16) -> Result<Self, RigError> {
        let node = |index: u16| {
            let port = if first_port == 0 { 0 } else { first_port.saturating_add(index) };
            let (address, held) = reserve_port(port).map_err(RigError::io(format!("use port {port}")))?;
            let data = folder.join(NodeId::new(index + 1).to_string());
            Ok(ServerProcess { address, _held: held, peers: Vec::new(), data, child: None })
        };
        let mut nodes = (0..nodes).map(node).collect::<Result<Vec<_>, RigError>>()?;
        let addresses: Vec<_> = nodes.iter().map(|node| node.address).collect();
        for node in &mut nodes {
            fs::create_dir_all(&node.data)
                .map_err(RigError::io(format!("create {}", node.data.display())))?;
            node.peers.clone_from(&addresses);
        }
        Ok(Self { nodes })
    }

    /// Adds a node that is down, with the next id and a folder in `folder`. It has no `{peers}`, and its port is not held.
    pub fn add(&mut self, folder: &Path, address: SocketAddr) -> NodeId {
        let node = NodeId::new(self.nodes.len() as u16 + 1);
        let data = folder.join(node.to_string());
        self.nodes.push(ServerProcess { address, _held: None, peers: Vec::new(), data, child: None });
        node
    }

    /// All nodes.
    pub fn nodes(&self) -> impl Iterator<Item = NodeId> + use<> {
        (1..=self.nodes.len() as u16).map(NodeId::new)
    }

    /// Where a node listens.
    pub fn address(&self, node: NodeId) -> SocketAddr {
        self.nodes[node.slot()].address
    }

    /// The file with a node's output.
    pub fn log(&self, node: NodeId) -> PathBuf {
        self.nodes[node.slot()].data.with_extension("log")
    }

    /// The process number of a node that runs.
    pub fn process(&self, node: NodeId) -> Option<u32> {
        self.nodes[node.slot()].child.as_ref().map(Child::id)
    }

    /// From its next start on, `from` reaches `to` at another address.
    pub(crate) fn route(&mut self, from: NodeId, to: NodeId, via: SocketAddr) {
        self.nodes[from.slot()].peers[to.slot()] = via;
    }

    /// Starts a node that is down. Its standard input stays open for as long as this process lives.
    pub fn start(&mut self, id: NodeId, launch: &Launch) -> Result<(), RigError> {
        let (log, node) = (self.log(id), &mut self.nodes[id.slot()]);
        assert!(node.child.is_none(), "cannot start {id}: it is already running");
        let peers: Vec<_> = node.peers.iter().map(ToString::to_string).collect();
        let expand = |word: &String| {
            let word = word.replace("{id}", &id.0.to_string()).replace("{peers}", &peers.join(","));
            let word = word.replace("{port}", &node.address.port().to_string());
            let pieces: Vec<_> = word.split("{data}").map(OsString::from).collect();
            pieces.join(node.data.as_os_str())
        };
        let output = || {
            let opened = File::options().create(true).append(true).open(&log);
            opened.map_err(RigError::io(format!("write {}", log.display())))
        };
        let mut command = Command::new(&launch.program);
        command.args(launch.arguments.iter().map(expand)).stdin(Stdio::piped());
        command.stdout(output()?).stderr(output()?);
        // Give the child its own process group, so that Ctrl-C reaches only this process, which then stops its children.
        #[cfg(unix)]
        std::os::unix::process::CommandExt::process_group(&mut command, 0);
        #[cfg(windows)]
        std::os::windows::process::CommandExt::creation_flags(&mut command, CREATE_NEW_PROCESS_GROUP);
        let child = command.spawn().map_err(RigError::io(format!("start {}", launch.program.display())))?;
        node.child = Some(child);
        Ok(())
    }

    /// Starts all nodes that are down.
    pub fn start_all(&mut self, launch: &Launch) -> Result<(), RigError> {
        let down: Vec<_> = self.nodes().filter(|node| self.process(*node).is_none()).collect();
        down.into_iter().try_for_each(|node| self.start(node, launch))
    }

    /// Sends SIGKILL to some nodes at once, and waits until they are gone.
    pub fn kill(&mut self, nodes: &[NodeId]) {
        let mut children: Vec<_> = nodes.iter().filter_map(|id| self.nodes[id.slot()].child.take()).collect();
        // Ignore errors: `kill` and `wait` fail only if the child has already ended.
        children.iter_mut().for_each(|child| drop(child.kill()));
        children.iter_mut().for_each(|child| drop(child.wait()));
    }

    /// Sends SIGSTOP or SIGCONT. Without such signals it does nothing.
    pub fn pause(&mut self, node: NodeId, is_paused: bool) {
        self.signal(node, if is_paused { Signal::Stop } else { Signal::Continue });
    }

    #[cfg(unix)]
    fn signal(&mut self, node: NodeId, signal: Signal) {
        use rustix::process::{self, Pid};
        let signal = match signal {
            Signal::Stop => process::Signal::STOP,
            Signal::Continue => process::Signal::CONT,
            Signal::Terminate => process::Signal::TERM,
        };
        if let Some(child) = &self.nodes[node.slot()].child {
            let _ = process::kill_process(Pid::from_child(child), signal);
        }
    }

    /// Without signals, only the end of its input can ask a server to stop. Ours obey, with `--stop-with-stdin`.
    #[cfg(not(unix))]
    fn signal(&mut self, node: NodeId, signal: Signal) {
        if let (Signal::Terminate, Some(child)) = (signal, &mut self.nodes[node.slot()].child) {
            drop(child.stdin.take());
        }
    }

    /// Asks some nodes to stop, and kills those that do not. Returns whether all exited with success.
    pub async fn stop(&mut self, nodes: &[NodeId]) -> bool {
        nodes.iter().for_each(|node| self.signal(*node, Signal::Terminate));
        let (deadline, mut is_clean) = (Instant::now() + GRACE, true);
        for node in nodes {
            let slot = &mut self.nodes[node.slot()].child;
            while let Some(child) = slot.as_mut().filter(|_| Instant::now() < deadline) {
                match child.try_wait() {
                    Ok(Some(status)) => (*slot, is_clean) = (None, is_clean && status.success()),
                    _ => sleep(POLL).await,
                }
            }
            is_clean &= slot.is_none();
        }
        self.kill(nodes);
        is_clean
    }

    /// Fails if a node has ended by itself. That node then counts as down.
    pub fn check(&mut self) -> Result<(), RigError> {
        for node in self.nodes() {
            let slot = &mut self.nodes[node.slot()].child;
            if let Some(status) = slot.as_mut().and_then(|child| child.try_wait().ok()?) {
                *slot = None;
                let log = self.log(node);
                let last_words = last_lines(&log).unwrap_or_default();
                return Err(RigError::Exited { node, status, log, last_words });
            }
        }
        Ok(())
    }

    /// The fields of a node's `INFO`, if it runs and answers.
    pub async fn info(&self, node: NodeId) -> Option<BTreeMap<String, String>> {
        self.process(node)?;
        let mut connection = Connection::open(self.address(node), INFO_TIMEOUT).await.ok()?;
        // Send `PING` first: while Redis loads its data, it answers `INFO` but refuses `PING`.
        matches!(connection.call(&[b"PING"]).await.ok()?, Reply::Status(_)).then_some(())?;
        connection.info().await.ok()
    }

    /// Waits until all running nodes answer and know the leader. Returns the leader.
    pub async fn settle(&mut self, patience: Duration) -> Result<NodeId, RigError> {
        let deadline = Instant::now() + patience;
        loop {
            self.check()?;
            match self.leader().await {
                Ok(leader) => return Ok(leader),
                Err(why) if Instant::now() > deadline => {
                    return Err(RigError::Stuck { waited: patience, why });
                }
                Err(_) => sleep(POLL).await,
            }
        }
    }

    /// The leader, or what is missing. A server that reports no role counts as a leader.
    pub async fn leader(&self) -> Result<NodeId, String> {
        let mut leader = None;
        for node in self.nodes().filter(|node| self.process(*node).is_some()) {
            let info = self.info(node).await.ok_or_else(|| format!("{node} does not answer"))?;
            let field = |name| info.get(name).map(String::as_str);
            match (field("state"), field("leader")) {
                (Some("recovering"), _) => return Err(format!("{node} is recovering")),
                (_, Some("none")) => return Err(format!("{node} knows no leader")),
                _ if field("role").is_none_or(|role| role == "master") => leader = leader.or(Some(node)),
                _ => {}
            }
        }
        leader.ok_or_else(|| "no node leads".to_owned())
    }
}

enum Signal {
    Stop,
    Continue,
    Terminate,
}

impl Drop for Cluster {
    fn drop(&mut self) {
        self.kill(&Vec::from_iter(self.nodes()));
    }
}

fn last_lines(log: &Path) -> io::Result<String> {
    let (mut file, mut bytes) = (File::open(log)?, Vec::new());
    file.seek(SeekFrom::Start(file.metadata()?.len().saturating_sub(2048)))?;
    file.read_to_end(&mut bytes)?;
    let text = String::from_utf8_lossy(&bytes);
    let lines: Vec<_> = text.lines().map(|line| format!("    {line}")).collect();
    Ok(lines[lines.len().saturating_sub(5)..].join("\n"))
}
