//! Answers the DNS queries of one machine (RFC 1035), as Docker does (`daemon/libnetwork/resolver.go` of Moby).

use std::io;
use std::net::IpAddr;
use std::rc::Rc;
use std::time::Duration;

use contract::Address;
use process::NAME_SERVER;
use program::net::{TcpListener, UdpSocket};
use program::time::timeout;
use program::{Node, spawn};
use rand::seq::SliceRandom;
use simple_dns::rdata::{PTR, RData};
use simple_dns::{CLASS, Name, Packet, PacketFlag, QTYPE, RCODE, ResourceRecord, TYPE};

use super::connection::Connection;
use super::deployment::Deployment;
use super::names::{NameFault, Zone};

const PORT: u16 = 53;
/// The limit without EDNS (RFC 1035, section 4.2.1).
const DATAGRAM_BYTES_MAX: usize = 512;
/// The default of CoreDNS for Kubernetes. With Docker's 600 s, a correct client would outwait a run.
const TTL_SECONDS: u32 = 5;

struct NameServer {
    deployment: Rc<Deployment>,
    machine: Address,
}

/// Serves until the caller's machine goes down.
pub(super) async fn start(deployment: &Rc<Deployment>, machine: Address) {
    let rng = Node::current().rng();
    let server = Rc::new(NameServer { deployment: Rc::clone(deployment), machine });
    let address = (IpAddr::V4(NAME_SERVER), PORT);
    // A client's machine may boot a second kernel, and then has its server already.
    if let (Ok(socket), Ok(listener)) = (UdpSocket::bind(address).await, TcpListener::bind(address).await) {
        deployment.names.orders.borrow_mut().insert(machine, rng);
        drop(spawn(Rc::clone(&server).serve_datagrams(Rc::new(socket))));
        drop(spawn(server.serve_streams(listener)));
    }
}

/// The name of an address in `in-addr.arpa` (RFC 1035, section 3.5).
fn reverse_name(ip: IpAddr) -> String {
    format!("{}.in-addr.arpa", Vec::from_iter(ip.to_string().rsplit('.')).join("."))
}

impl NameServer {
    async fn serve_datagrams(self: Rc<Self>, socket: Rc<UdpSocket>) {
        let mut buffer = [0; DATAGRAM_BYTES_MAX];
        loop {
            // An error is that of an earlier answer, whose asker had left.
            let Ok((len, asker)) = socket.recv_from(&mut buffer).await else { continue };
            let server = Rc::clone(&self);
            let socket = Rc::clone(&socket);
            let query = buffer[..len].to_vec();
            drop(spawn(async move {
                socket.send_to(&server.answer(&query, DATAGRAM_BYTES_MAX).await?, asker).await
            }));
        }
    }

    async fn serve_streams(self: Rc<Self>, listener: TcpListener) {
        while let Ok((stream, _)) = listener.accept().await {
            drop(spawn(Rc::clone(&self).serve_stream(stream.into())));
        }
    }

    /// Each message follows its length (RFC 1035, section 4.2.2).
    async fn serve_stream(self: Rc<Self>, mut connection: Connection) -> io::Result<()> {
        loop {
            let len = connection.take(2).await?;
            let query = connection.take(u16::from_be_bytes([len[0], len[1]]).into()).await?;
            let answer = self.answer(&query, u16::MAX.into()).await?;
            connection.send(&[&(answer.len() as u16).to_be_bytes()[..], &answer].concat()).await?;
        }
    }

    async fn answer(&self, query: &[u8], bytes_max: usize) -> io::Result<Vec<u8>> {
        let Deployment { names, expander, control, lifecycle, .. } = &*self.deployment;
        names.last_queries.borrow_mut().insert(self.machine, control.now());
        let query = Packet::parse(query).map_err(io::Error::other)?;
        let mut zone = Some(names.zone(expander));
        let mut delay = Duration::ZERO;
        for (_, fault) in names.faults.borrow().get(&self.machine).into_iter().flatten() {
            match fault {
                NameFault::Slow(by) => delay += *by,
                NameFault::Failed => zone = None,
                NameFault::Stale(old) => zone = zone.and(Some(old.clone())),
            }
        }
        if !delay.is_zero() {
            // An answer that outlasted its fault would hold up a correct program during the final checks.
            let _ = timeout(delay, lifecycle.until(|| !names.is_slow(self.machine))).await;
        }
        let mut reply = Packet::new_reply(query.id());
        reply.set_flags(PacketFlag::RECURSION_AVAILABLE);
        if query.has_flags(PacketFlag::RECURSION_DESIRED) {
            reply.set_flags(PacketFlag::RECURSION_DESIRED);
        }
        reply.questions.clone_from(&query.questions);
        match (&query.questions[..], zone) {
            ([question], Some(zone)) => {
                match self.records(&question.qname.to_string(), question.qtype, &zone) {
                    Some(records) => {
                        let record =
                            |data| ResourceRecord::new(question.qname.clone(), CLASS::IN, TTL_SECONDS, data);
                        reply.answers = records.into_iter().map(record).collect();
                    }
                    // Docker forwards an unknown name. This is the answer of a host that is online.
                    None => *reply.rcode_mut() = RCODE::NameError,
                }
            }
            ([_], None) => *reply.rcode_mut() = RCODE::ServerFailure,
            _ => *reply.rcode_mut() = RCODE::FormatError,
        }
        loop {
            let bytes = reply.build_bytes_vec_compressed().map_err(io::Error::other)?;
            if bytes.len() <= bytes_max || reply.answers.pop().is_none() {
                return Ok(bytes);
            }
            reply.set_flags(PacketFlag::TRUNCATION);
        }
    }

    /// `None` if no machine has the name.
    fn records(&self, name: &str, kind: QTYPE, zone: &Zone) -> Option<Vec<RData<'_>>> {
        let Deployment { names, expander, .. } = &*self.deployment;
        if kind == TYPE::PTR.into() {
            let (machine, _) = zone.iter().find(|(_, ip)| reverse_name(**ip).eq_ignore_ascii_case(name))?;
            return Some(vec![RData::PTR(PTR(Name::new_unchecked(names.host_name(*machine))))]);
        }
        let found = Vec::from_iter(zone.iter().filter(|(machine, _)| names.has_name(**machine, name)));
        if found.is_empty() {
            return None;
        }
        let mut records = Vec::new();
        for (&machine, &ip) in found {
            // A question of another type gets an empty answer.
            let (QTYPE::TYPE(TYPE::A) | QTYPE::ANY, IpAddr::V4(address)) = (kind, ip) else { continue };
            records.push(RData::A(address.into()));
            if ip == expander.address_of(machine) {
                self.deployment.note_answer(self.machine, machine);
            }
        }
        let orders = &mut self.deployment.names.orders.borrow_mut();
        records.shuffle(orders.entry(self.machine).or_insert_with(|| Node::current().rng()));
        Some(records)
    }
}
