//! A private Slurm cluster on loopback: munge, a controller and two nodes. See slurm.conf(5).
//!
//! Each daemon runs in its own PID namespace, under a child of this process. Killing that child ends the whole
//! namespace (pid_namespaces(7)), as a power loss ends a machine. Nothing is killed by name, and nothing is left behind.

use std::fs::{self, File, Permissions};
use std::io::{self, Read};
use std::net::TcpListener;
use std::os::unix::fs::PermissionsExt;
use std::process::Child;
use std::time::Duration;

use super::{Sandbox, ensure};

/// A daemon that is killed when this handle is dropped.
pub(super) struct Daemon(Child);

impl Daemon {
    fn start(sandbox: &Sandbox, name: &str, line: &str) -> io::Result<Self> {
        let log = File::options().append(true).create(true).open(sandbox.path(&format!("{name}.log")))?;
        // The shell runs as PID 1 of the new PID namespace, so it reaps the daemon's orphaned children.
        let mut command =
            sandbox.command("setpriv --pdeathsig KILL unshare --pid --mount-proc --kill-child sh -c");
        command.arg(format!("{line} & wait")).stdout(log.try_clone()?).stderr(log).spawn().map(Self)
    }

    pub(super) fn controller(sandbox: &Sandbox) -> io::Result<Self> {
        Self::start(sandbox, "controller", "slurmctld -D")
    }

    pub(super) fn node(sandbox: &Sandbox, name: &str) -> io::Result<Self> {
        Self::start(sandbox, name, &format!("slurmd -D -N {name}"))
    }
}

impl Drop for Daemon {
    fn drop(&mut self) {
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}

/// Writes the configuration, and starts munge.
pub(super) fn prepare(sandbox: &Sandbox) -> io::Result<Daemon> {
    let is_ready = sandbox.output("id -u")? == "0"
        && ["slurmctld -V", "slurmd -V", "sbatch -V", "munged -V"]
            .iter()
            .all(|line| sandbox.command(line).output().is_ok());
    ensure(is_ready, "this needs root, and Debian's slurmctld, slurmd, slurm-client and munge")?;
    let (folder, host) = (sandbox.folder.path().display(), sandbox.output("hostname -s")?);
    // Slurm is configured with `NoInAddrAny`, so its daemons listen on the address that the hostname resolves to.
    // Require a loopback address, so that other machines cannot reach the daemons.
    let addresses = std::net::ToSocketAddrs::to_socket_addrs(&(sandbox.output("hostname")?, 0))?;
    let address = addresses.map(|address| address.ip()).find(|ip| ip.is_ipv4()).filter(|ip| ip.is_loopback());
    let address =
        address.ok_or_else(|| io::Error::other("the host's name must resolve to a loopback address"))?;
    let listeners = [(); 3].map(|()| TcpListener::bind((address, 0)));
    let [port, first, second] = listeners.map(|listener| io::Result::Ok(listener?.local_addr()?.port()));
    let (port, first, second) = (port?, first?, second?);
    let configuration = format!(
        "ClusterName=seedbed
SlurmctldHost={host}({address})
SlurmctldPort={port}
SlurmUser=root
AuthInfo=socket={folder}/munge.sock,cred_expire=10
CommunicationParameters=NoInAddrAny,NoCtldInAddrAny
StateSaveLocation={folder}/state
SlurmdSpoolDir={folder}/spool-%n
SlurmctldPidFile={folder}/controller.pid
SlurmdPidFile={folder}/%n.pid
MailProg=/bin/true
ProctrackType=proctrack/pgid
TaskPlugin=task/none
SelectType=select/cons_tres
SelectTypeParameters=CR_CPU
SchedulerParameters=batch_sched_delay=0,sched_interval=2
SlurmdParameters=config_overrides
ReturnToService=2
SlurmdTimeout=10
NodeName=w1 NodeHostname={host} NodeAddr={address} Port={first} CPUs=2 RealMemory=8000
NodeName=w2 NodeHostname={host} NodeAddr={address} Port={second} CPUs=2 RealMemory=8000
PartitionName=all Nodes=w1,w2 Default=YES
"
    );
    fs::write(sandbox.path("slurm.conf"), configuration)?;
    let mut key = File::create(sandbox.path("munge.key"))?;
    key.set_permissions(Permissions::from_mode(0o400))?;
    io::copy(&mut File::open("/dev/urandom")?.take(1024), &mut key)?;
    let files = [("key-file", "key"), ("socket", "sock"), ("pid-file", "pid"), ("seed-file", "seed")];
    let files = files.map(|(flag, ending)| format!("--{flag}={folder}/munge.{ending}")).join(" ");
    let munge = Daemon::start(sandbox, "munge", &format!("munged --foreground {files}"))?;
    wait_until("munge listens", || Ok(sandbox.path("munge.sock").exists()))?;
    Ok(munge)
}

/// Polls for ten minutes at most.
#[expect(clippy::disallowed_methods, reason = "real daemons take real time")]
pub(super) fn wait_until(what: &str, mut holds: impl FnMut() -> io::Result<bool>) -> io::Result<()> {
    for _ in 0..3000 {
        if holds()? {
            println!("{what}");
            return Ok(());
        }
        std::thread::sleep(Duration::from_millis(200));
    }
    Err(io::Error::other(format!("timed out before {what}")))
}
