//! Tests the conditions of a probe, on the machine that they are about.

use std::io;
use std::time::Duration;

use contract::NodeId;
use program::ip_of;
use program::net::TcpStream;
use program::time::timeout;

use super::connection::Connection;
use super::machine::{GuestMachine, Visibility};
use super::response;
use harness::spec::Probe;

/// The usual time for one connection or command.
pub(crate) const PATIENCE: Duration = Duration::from_secs(5);

/// The error names the first condition that does not hold.
pub(super) async fn check(probe: &Probe, machine: &GuestMachine, node: NodeId) -> Result<(), String> {
    let deployment = &machine.deployment;
    let patience = probe.timeout.unwrap_or(PATIENCE);
    if probe.has_exited && !deployment.lifecycle.status(node).has_completed {
        return Err("its process has not exited".to_owned());
    }
    if let Some(pattern) = &probe.output
        && !deployment.lifecycle.status(node).printed.contains(pattern)
    {
        return Err(format!("no line of its output matches `{pattern}`"));
    }
    if let Some(port) = probe.port {
        let path = probe.path.as_ref().map(|path| deployment.expander.text(path, node, &[]));
        let host = deployment.expander.names.of(node);
        let answer = timeout(patience, ask(node, port, path.as_deref().map(|path| (&*host, path)))).await;
        let answer = answer.map_err(io::Error::from).and_then(|answer| answer);
        answer.map_err(|error| format!("port {port}: {error}; {}", listeners(machine, node)))?;
    }
    if let Some(text) = &probe.command {
        let command = deployment.expander.command(text, node);
        machine
            .complete(&command, patience, Visibility::Hidden)
            .await
            .map_err(|why| format!("`{text}` {why}"))?;
    }
    Ok(())
}

/// Connects to a port, and requests a path from a host if they are given.
async fn ask(node: NodeId, port: u16, request: Option<(&str, &str)>) -> io::Result<()> {
    let mut connection = Connection::from(TcpStream::connect((ip_of(node.into()), port)).await?);
    let Some((host, path)) = request else { return Ok(()) };
    let request = format!("GET {path} HTTP/1.1\r\nHost: {host}:{port}\r\nConnection: close\r\n\r\n");
    connection.send(request.as_bytes()).await?;
    // A server logs an error if its client leaves before the end of the response.
    match response::read(&mut connection).await.map_err(io::Error::other)? {
        // Kubernetes counts the same statuses as a success.
        (200..400, _) => Ok(()),
        (status, _) => Err(io::Error::other(format!("{path} has the status {status}"))),
    }
}

/// A server that listens only on the loopback address is the usual mistake.
fn listeners(machine: &GuestMachine, node: NodeId) -> String {
    let addresses = Vec::from_iter(machine.deployment.node(node).listening.iter().map(ToString::to_string));
    match &addresses[..] {
        [] => "it has listened on no port".to_owned(),
        _ => format!("it has listened on {}", addresses.join(" and ")),
    }
}
